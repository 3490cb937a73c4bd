/**
 * Turns the replication stream of one primary into units. It follows SELECT and MULTI, and leaves out what
 * changes no data.
 */
import { CALL_BYTES_MAX } from "../../../../protocol/limits.ts";
import { JobError } from "../../job.ts";
import { formsOf } from "./command-forms.ts";
import type { KeyFinder } from "./command-keys.ts";
import { CommandReader, type StreamCommand } from "./command-reader.ts";
import type { WriteFilter } from "./excluded-writes.ts";
import { filterItemsOf, isCopyToDatabase, type Unit, upper, type Words, type Write } from "./units.ts";

/** A place in a stream at which a reader can begin. */
export interface StreamPosition {
  readonly offset: number;
  /** The database that the stream has selected there. */
  readonly database: number;
}

/**
 * The target's limit in bytes admits a transaction on half a million small keys. Such a transaction stalls
 * the leaders for longer than a request may take, so each attempt would time out.
 */
export const ATOMIC_KEYS_MAX = 20_000;
/** In the stream, whose encoding is longer than the one that the target's limit counts. */
const ATOMIC_BYTES_MAX = 2 * CALL_BYTES_MAX;
const IGNORED = new Set(["PING", "REPLCONF", "PUBLISH", "SPUBLISH", "SCRIPT"]);
const SPECIAL = new Set(["FLUSHALL", "FUNCTION", "MOVE", "EVAL", "EVALSHA"]);
/** Commands whose first argument is not a key. */
const FIRST_KEY: ReadonlyMap<string, number> = new Map([
  ["EVAL", 3],
  ["EVALSHA", 3],
  ...["SWAPDB", "FLUSHDB", "FLUSHALL", "FUNCTION"].map((name) => [name, Number.POSITIVE_INFINITY] as const),
]);

export class UnitReader {
  /** The position after the units that `read` has returned. */
  position: StreamPosition;
  readonly #primary: number;
  readonly #findKeys: KeyFinder;
  readonly #filter: WriteFilter | undefined;
  readonly #commands: CommandReader;
  #database: number;
  #isInTransaction = false;
  /** The units of the current transaction. Those from `#openFrom` on may take more writes. */
  #units: (Unit & { kind: Unit["kind"]; readonly writes: Write[] })[] = [];
  #openFrom = 0;
  /**
   * The keys of those units. A key counts once for each write that names it, and a filter once for each item.
   */
  #keyCount = 0;

  constructor(primary: number, position: StreamPosition, findKeys: KeyFinder, filter?: WriteFilter) {
    this.position = position;
    this.#primary = primary;
    this.#findKeys = findKeys;
    this.#filter = filter;
    this.#commands = new CommandReader(position.offset);
    this.#database = position.database;
  }

  /**
   * Returns the units that `bytes` complete, and keeps `bytes`. Throws `JobError` if they are not commands.
   */
  read(bytes: Uint8Array, receivedMs: number): Unit[] {
    const complete: Unit[] = [];
    this.#commands.push(bytes);
    for (let command = this.#commands.next(); command !== undefined; command = this.#commands.next()) {
      this.#take(command, receivedMs);
      const isOversized =
        this.#keyCount > ATOMIC_KEYS_MAX ||
        (this.#isInTransaction && command.end - this.position.offset > ATOMIC_BYTES_MAX);
      // An oversized transaction cannot stay atomic, so it need not stay in memory. Its remaining commands
      // become units of their own.
      if (this.#isInTransaction && !isOversized) continue;
      // Without an open unit nothing is divided here, so the rest may still be atomic.
      this.#isInTransaction &&= this.#openFrom === this.#units.length;
      for (const [at, unit] of this.#units.splice(0).entries()) {
        const isOnlyFlush = unit.writes.length === 1 && unit.writes[0]!.name === "FLUSHDB";
        if (isOnlyFlush) unit.kind = "special";
        complete.push(isOversized && at >= this.#openFrom ? { ...unit, isOversized } : unit);
      }
      this.#openFrom = 0;
      this.#keyCount = 0;
      this.position = { offset: command.end, database: this.#database };
    }
    return complete;
  }

  #take({ args, start }: StreamCommand, receivedMs: number): void {
    const name = upper(args[0]);
    if (name === "MULTI" || name === "EXEC") this.#isInTransaction = name === "MULTI";
    else if (name === "SELECT") {
      if (!/^\d{1,9}$/.test(upper(args[1])))
        throw new JobError(
          "BAD_INPUT",
          `the replication stream selects no valid database at offset ${start}`,
        );
      this.#database = Number(upper(args[1]));
    } else if (!IGNORED.has(name)) {
      const forms = formsOf(name, args, receivedMs);
      for (const [piece, form] of (this.#filter ? forms.flatMap(this.#filter) : forms).entries())
        this.#add(form === args ? name : upper(form[0]), form, start + piece);
    }
  }

  #add(name: string, args: Words, id: number): void {
    const place = { primary: this.#primary, database: this.#database };
    // A flush that spares the excluded keys takes many steps.
    const isSpecial = SPECIAL.has(name) || (name === "FLUSHDB" && this.#filter !== undefined);
    const found = isSpecial || isCopyToDatabase(name, args) ? undefined : this.#findKeys(args);
    this.#keyCount += filterItemsOf({ name, args }) || found?.keys.length || 1;
    if (found === undefined) {
      const at = FIRST_KEY.get(name) ?? 1;
      this.#openFrom = this.#units.push({
        kind: "special",
        ...place,
        writes: [{ name, args, keys: args.slice(at, at + 1), id }],
      });
      return;
    }
    let unit = this.#units.findLast(
      ({ database }, at) => at >= this.#openFrom && database === place.database,
    );
    if (unit === undefined) {
      unit = { kind: "keys", ...place, writes: [] };
      this.#units.push(unit);
    }
    if (found.usesOthers) unit.kind = "exclusive";
    unit.writes.push({ name, args, keys: found.keys, id });
  }
}
