import { bytes as formatBytes } from "../../health/figures.ts";
import { isDisputed } from "../../redis/rdb/listpack.ts";
import { RDB_TYPE } from "../../redis/rdb/value.ts";
import type { RdbVersion } from "../../redis/rdb/value-writer.ts";
import { inBlocks } from "../import/follow/blocks.ts";
import { piecesOfPages } from "../import/follow/key-copies.ts";
import { type Words, weightOf, wordsOf } from "../import/follow/units.ts";
import { commandsOfValue, restoring } from "../import/follow/value-commands.ts";
import { UNREAD_RECORDS } from "../import/large-collection.ts";
import { keyspaceOf } from "../import/redis/found-items.ts";
import { Refusal } from "../items.ts";
import { checkpoints, type Job } from "../job.ts";
import { BUSY_BYTES_MAX, databaseOf, keyOf, type MirrorBacklog, type Pending } from "./backlog.ts";
import { compareFound, comparisonOf, describeKey, refusalOf } from "./compare.ts";
import { standingsOf } from "./selection.ts";
import type { Sides } from "./sides.ts";
import { inBatches, sizesOf } from "./sizes.ts";
import { type Found, readSmall, SMALL_BYTES_MAX, type StoredKey, TOO_LARGE } from "./store.ts";

interface Copy {
  readonly pending: Pending;
  readonly key: Uint8Array;
  /** What the source had. */
  readonly found: Found;
}

type Read = (store: Sides["source"], keys: Words) => Promise<(Found | typeof TOO_LARGE)[]>;

/** A target serves no other client during a RESTORE, so a larger payload is written in pieces. */
const RESTORED_BYTES_MAX = 1024 * 1024;
/** A key whose copy differs this often is named as one that cannot be copied. */
const FAILURES_MAX = 3;
const NAMED_KEYS_MAX = 20;
/** Begins the ids of the omissions of keys. */
const KEY_ID = "key ";
const DEL = wordsOf("DEL")[0]!;

export class Copier {
  readonly #job: Job;
  readonly #sides: Sides;
  readonly #backlog: MirrorBacklog;
  /** The very large keys that a warning has named. */
  readonly #named = new Set<string>();

  constructor(job: Job, sides: Sides, backlog: MirrorBacklog) {
    this.#job = job;
    this.#sides = sides;
    this.#backlog = backlog;
  }

  /** The `Pending.name` of each key that cannot be copied at present. */
  get omittedNames(): string[] {
    return this.#job.omissions.heldIds
      .filter((id) => id.startsWith(KEY_ID))
      .map((id) => id.slice(KEY_ID.length));
  }

  /** Returns the keys that turn out to be large to the backlog. */
  async copySmall(taken: readonly Pending[]): Promise<void> {
    for (const all of Map.groupBy(
      taken,
      (pending) => `${databaseOf(pending)} ${pending.checksFirst}`,
    ).values()) {
      const database = databaseOf(all[0]!);
      const group = await this.#finishExcluded(all);
      if (group.length === 0) continue;
      await this.#measure(group);
      const { small = [], large = [] } = Object.groupBy(group, ({ bytes }) =>
        bytes > SMALL_BYTES_MAX ? "large" : "small",
      );
      for (const pending of large) this.#backlog.retry(pending);
      for (const batch of inBatches(small))
        await this.#copy(
          batch,
          (store, keys) => readSmall(store, database, keys, this.#job.env.clock),
          SMALL_BYTES_MAX,
        );
    }
  }

  async copyLarge(pending: Pending): Promise<void> {
    if ((await this.#finishExcluded([pending])).length === 0) return;
    await this.#measure([pending]);
    if (this.#backlog.putOff(pending)) return this.#warnOfDelay(pending);
    const read: Read = (store, keys) =>
      Promise.all(keys.map((key) => store.readLarge(databaseOf(pending), key)));
    await this.#copy([pending], read, Number.POSITIVE_INFINITY);
  }

  /** Returns the other keys. All must have the same database. */
  async #finishExcluded(group: readonly Pending[]): Promise<Pending[]> {
    const { source, target } = this.#sides;
    const standings = await standingsOf(this.#job, source, target, databaseOf(group[0]!), group.map(keyOf));
    const problem = `${target.name} has a key of this name with another type, and one of the types is excluded`;
    for (const [at, pending] of group.entries())
      if (standings[at] !== "included")
        this.#finish(pending, standings[at] === "blocked" ? problem : undefined);
    return group.filter((_, at) => standings[at] === "included");
  }

  /** The keys must agree in their database and in `checksFirst`. */
  async #measure(group: readonly Pending[]): Promise<void> {
    const { source, target } = this.#sides;
    const [first] = group as [Pending];
    const sizes = await sizesOf(
      first.checksFirst ? [source, target] : [source],
      databaseOf(first),
      group.map(keyOf),
    );
    for (const [at, pending] of group.entries())
      pending.bytes = Math.max(sizes.bytes[at]!, sizes.isRough ? pending.bytes : 0);
  }

  async #copy(batch: readonly Pending[], read: Read, bytesMax: number): Promise<void> {
    const database = databaseOf(batch[0]!);
    const keys = batch.map(keyOf);
    let copies: Copy[] = [];
    for (const [at, found] of (await read(this.#sides.source, keys)).entries()) {
      const pending = batch[at]!;
      if (found === TOO_LARGE) this.#retryAsLarge(pending);
      else {
        // The estimate of a store may be far too low.
        if (found === undefined) pending.bytes = 0;
        else if (!(found instanceof Refusal)) pending.bytes = Math.max(pending.bytes, found.bytes);
        if (pending.bytes > bytesMax) this.#backlog.retry(pending);
        else copies.push({ pending, key: keys[at]!, found });
      }
    }
    for (const { pending, key, found } of copies) {
      const id = `records ${pending.name}`;
      if (found !== undefined && "pages" in found && found.stream?.unreadRecords)
        this.#job.omissions.hold(id, "altered", { keyspace: keyspaceOf(database), key }, UNREAD_RECORDS);
      else this.#job.omissions.withdraw(id);
    }
    if (batch[0]!.checksFirst) {
      // This comparison omits the rules of a time series, so it is copied anyway, unless Redis would refuse
      // it.
      const isFromRedis = this.#sides.source.complete !== undefined;
      const { series = [], others = [] } = Object.groupBy(copies, ({ found }) =>
        !(found instanceof Refusal) && found?.isSeries && (isFromRedis || found.bytes <= RESTORED_BYTES_MAX)
          ? "series"
          : "others",
      );
      copies = [...series, ...(await this.#finishEqual(others, read)).map(([copy]) => copy)];
    }
    const errors = await this.#write(database, copies);
    const written: Copy[] = [];
    for (const [at, copy] of copies.entries()) {
      const { pending, found } = copy;
      const isRead = found !== undefined && !(found instanceof Refusal) && "pages" in found;
      // A key that is listed again will be checked then. Its pages may have come from different moments.
      if (this.#backlog.hasChanged(pending) && (errors[at] === undefined || isRead)) this.#finish(pending);
      else if (errors[at] === undefined) written.push(copy);
      else if (isRead) this.#fail(pending, errors[at]);
      else this.#finish(pending, errors[at]);
    }
    // Redis applies its own `stream-idmp-*` settings to a stream that has never had idempotent producers.
    for (const [{ pending }, problem] of await this.#finishEqual(written, read, true))
      this.#fail(pending, problem);
  }

  /** Another attempt may succeed, for example if the key has expired while it was read. */
  #fail(pending: Pending, problem: string): void {
    if (++pending.failures < FAILURES_MAX) this.#backlog.retry(pending);
    else this.#finish(pending, problem);
  }

  /** Compares the keys with the target. Returns those that differ, each with a description. */
  async #finishEqual(
    copies: readonly Copy[],
    read: Read,
    ignoresProducers = false,
  ): Promise<[Copy, string][]> {
    if (copies.length === 0) return [];
    const { source, target } = this.#sides;
    const stored = await read(
      target,
      copies.map(({ key }) => key),
    );
    const comparison = { ...comparisonOf(this.#job, source, target), ignoresProducers };
    const differing: [Copy, string][] = [];
    for (const [at, copy] of copies.entries()) {
      const other = stored[at];
      if (other === TOO_LARGE) this.#retryAsLarge(copy.pending);
      else {
        const aspect = await compareFound(copy.found, other, comparison);
        if (aspect === undefined) this.#finish(copy.pending);
        else
          differing.push([
            copy,
            aspect instanceof Refusal ? aspect.message : `the copy differs from the source in its ${aspect}`,
          ]);
      }
    }
    return differing;
  }

  /** Returns the reason for each key that cannot be copied. The target then lacks that key. */
  async #write(database: number, copies: readonly Copy[]): Promise<(string | undefined)[]> {
    const { writer } = this.#sides;
    const errors = copies.map(({ found }) => (found instanceof Refusal ? found.message : undefined));
    const commands = copies.map(({ key, found }) =>
      found instanceof Refusal ? undefined : singleCommandOf(key, found),
    );
    const singles = [...copies.keys()].filter((at) => commands[at] !== undefined);
    const refusals = await writer.write(
      database,
      singles.map((at) => ({ key: copies[at]!.key, commands: [commands[at]!] })),
    );
    const done = new Set(singles.filter((_, position) => refusals[position] === undefined));
    for (const [at, { key, found }] of copies.entries())
      if (!done.has(at) && found !== undefined && !(found instanceof Refusal))
        errors[at] = await this.#writePieces(database, key, found);
    const refused = copies.filter((_, at) => errors[at] !== undefined);
    await writer.write(
      database,
      refused.map(({ key }) => ({ key, commands: [[DEL, key]] })),
    );
    return errors;
  }

  async #writePieces(database: number, key: Uint8Array, stored: StoredKey): Promise<string | undefined> {
    const checkpoint = checkpoints(this.#job);
    try {
      for await (const pieces of piecesOf(key, stored, this.#sides.writer.payloadVersion)) {
        for (const commands of inBlocks(pieces, (args) => weightOf({ name: "", args }))) {
          const [error] = await this.#sides.writer.write(database, [{ key, commands }]);
          if (error !== undefined) return `${this.#sides.target.name} refused it: ${error}`;
          await checkpoint();
        }
      }
      return undefined;
    } catch (error) {
      return refusalOf(error).message;
    }
  }

  #retryAsLarge(pending: Pending): void {
    pending.bytes = Math.max(pending.bytes, SMALL_BYTES_MAX + 1);
    this.#backlog.retry(pending);
  }

  /** `problem`: why the key cannot be copied. */
  #finish(pending: Pending, problem?: string): void {
    this.#backlog.finish(pending);
    this.#job.progress.advance(1);
    const { omissions } = this.#job;
    const id = KEY_ID + pending.name;
    if (problem === undefined) omissions.withdraw(id);
    else
      omissions.hold(
        id,
        "skipped",
        { keyspace: keyspaceOf(databaseOf(pending)), key: keyOf(pending) },
        problem,
      );
  }

  #warnOfDelay(pending: Pending): void {
    if (this.#named.size === NAMED_KEYS_MAX || this.#named.has(pending.name)) return;
    this.#named.add(pending.name);
    this.#job.warn(
      `${describeKey(databaseOf(pending), keyOf(pending))} takes ${formatBytes(pending.bytes)}. A key above ${formatBytes(BUSY_BYTES_MAX)} is copied again only after it has stopped changing, or at the cut-over, and does not count toward the lag`,
    );
  }
}

/** The command that replaces the key at once; `undefined`: the key needs several commands. */
function singleCommandOf(key: Uint8Array, stored: StoredKey | undefined): Words | undefined {
  if (stored === undefined) return [DEL, key];
  const { payload, deadlineMs } = stored;
  if (payload === undefined || payload.length > RESTORED_BYTES_MAX || !("open" in stored)) return undefined;
  try {
    if (payload[0] === RDB_TYPE.string) return commandsOfValue(key, stored.open, deadlineMs).next().value!;
    const isStream =
      payload[0] === RDB_TYPE.streamWithCounters || payload[0] === RDB_TYPE.streamWithProducers;
    const value = isStream ? stored.open() : undefined;
    // RESTORE of such an entry can crash Redis.
    if (
      value?.type === "stream" &&
      Iterator.from(value.elements).some(({ fields }) => fields.some(isDisputed))
    )
      return undefined;
  } catch (error) {
    // The pieces meet the same error, and report it.
    return void refusalOf(error);
  }
  return restoring(key, payload, deadlineMs ?? 0);
}

async function* piecesOf(
  key: Uint8Array,
  stored: StoredKey,
  version: RdbVersion,
): AsyncGenerator<Iterable<Words>, void> {
  if ("open" in stored) {
    yield [[DEL, key]];
    return yield commandsOfValue(key, stored.open, stored.deadlineMs, version);
  }
  yield* piecesOfPages(key, stored.pages(), version);
  if (stored.deadlineMs !== undefined) yield [wordsOf("PEXPIREAT", key, stored.deadlineMs)];
}
