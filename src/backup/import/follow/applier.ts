/** Applies units to the target. The result is that of their order, and each is atomic if the target's limits allow it. */
import { CALL_BYTES_MAX, KEY_BYTES_MAX } from "../../../../protocol/limits.ts";
import { errorCodeOf, fitsRespLimits } from "../../../../protocol/resp/single-command.ts";
import { type Job, JobError } from "../../job.ts";
import { isRejection, settled } from "../../retries.ts";
import { AppliedFilter, type AppliedRange, rangesOf } from "./applied-ranges.ts";
import { restoring } from "./command-forms.ts";
import { lanesOf } from "./lanes.ts";
import { SLOTS_MOVED } from "./source.ts";
import { clearing, type Database, expectDatabase, type Target } from "./target.ts";
import {
  describeWrite,
  type Unit,
  upper,
  type Words,
  type Write,
  weightOf,
  weightOfUnit,
  wordsOf,
} from "./units.ts";

/** A node serves no other request during a block. */
const BLOCK_WEIGHT = 256 * 1024;
/** An MSET of this many small SETs stays within the limits of a command. */
const MERGED_SETS_MAX = Math.floor(CALL_BYTES_MAX / KEY_BYTES_MAX);
const SLOT_COMMANDS = ["RESTORE-ASKING", "CLUSTER", "TRIMSLOTS", "SFLUSH", "FLUSHSLOT"];
const START_AGAIN =
  "The import cannot get past this command; to start again, run FLUSHALL and FUNCTION FLUSH on the cluster";

export class Applier {
  readonly #job: Job;
  readonly #target: Target;
  readonly #isCluster: boolean;
  readonly #applied: AppliedFilter;

  constructor(job: Job, target: Target, isCluster: boolean, applied: readonly AppliedRange[]) {
    this.#job = job;
    this.#target = target;
    this.#isCluster = isCluster;
    this.#applied = new AppliedFilter(applied);
  }

  /** No block is in flight when this settles. */
  async apply(units: readonly Unit[]): Promise<void> {
    const independent: Unit[] = [];
    for (const whole of units) {
      const unit = this.#applied.remainderOf(whole);
      if (unit.writes.length === 0) continue;
      if (unit.kind === "keys") independent.push(unit);
      else {
        await this.#applyInLanes(independent.splice(0));
        if (unit.kind === "special") await this.#applySpecial(unit);
        else await this.#applyLane(await this.#databaseOf(unit), [unit]);
      }
    }
    await this.#applyInLanes(independent);
  }

  async #applyInLanes(units: readonly Unit[]): Promise<void> {
    const lanes: (readonly [Database, Unit[]])[] = [];
    for (const own of Map.groupBy(units, ({ database }) => database).values()) {
      const database = await this.#databaseOf(own[0]!);
      for (const lane of lanesOf(own, database)) lanes.push([database, lane]);
    }
    await settled(lanes.map(([database, lane]) => this.#applyLane(database, lane)));
  }

  async #applyLane(database: Database, units: readonly Unit[]): Promise<void> {
    for (const block of inBlocks(units, weightOfUnit)) await this.#applyBlock(database, block);
  }

  /** Divides a block that exceeds a limit of the target. */
  async #applyBlock(database: Database, units: readonly Unit[], isDivided = false): Promise<void> {
    const [first] = units as [Unit];
    const error =
      !isDivided && units.some(({ isOversized }) => isOversized)
        ? "it exceeds the size limit"
        : await this.#tryBlock(database, units);
    if (error === undefined) return;
    if (units.length > 1) {
      for (const half of halvesOf(units)) await this.#applyBlock(database, half);
      return;
    }
    const subject = describeWrite(first.writes[0]!, first.database);
    if (!isDivided) this.#job.warn(`dividing a transaction that begins with ${subject}: ${error}`);
    // The transaction is no longer atomic, so parts above the usual size would only delay other clients.
    for (const half of halvesOf(first.writes))
      for (const writes of inBlocks(half, weightOf))
        await this.#applyBlock(database, [{ ...first, writes }], true);
  }

  /** Returns the error if the target refuses the block, but may accept its parts. */
  async #tryBlock(database: Database, units: readonly Unit[]): Promise<string | undefined> {
    const writes = units.flatMap((unit) => unit.writes);
    const [first] = units as [Unit];
    const flush = writes.find(({ name }) => name === "FLUSHDB");
    if (flush !== undefined) this.#expectNoCluster(flush, first.database);
    const { commands, origins } = commandsOf(writes, database);
    const oversized = origins.find((_, at) => !fitsRespLimits(commands[at]!));
    if (oversized !== undefined)
      throw cannotApply(oversized, first.database, "the command or one of its values exceeds the size limit");
    const key = writes[0]!.keys[0] ?? database.shardKeys[0]!;
    const outcome = await this.#target.apply({ database, key, commands, applied: units.flatMap(rangesOf) });
    if (outcome.kind === "applied") return undefined;
    const { error, at } = outcome;
    const isDivisible = units.length > 1 || (writes.length > 1 && errorCodeOf(error) === undefined);
    if (at === undefined && isDivisible) return error;
    throw cannotApply(origins[at ?? 0]!, first.database, `the cluster replied ${error}`);
  }

  /** All earlier writes are applied, and no later one has begun. So an action that is interrupted before its record may be repeated. */
  async #applySpecial(unit: Unit): Promise<void> {
    const target = this.#target;
    const [write] = unit.writes as [Write];
    if (write.name === "MOVE" || write.name === "COPY") return this.#transfer(unit);
    if (write.name === "FUNCTION") await this.#changeFunctions(unit);
    else if (write.name === "FLUSHDB" || write.name === "FLUSHALL") {
      this.#expectNoCluster(write, unit.database);
      const databases =
        write.name === "FLUSHALL" ? await target.existingDatabases() : [await this.#databaseOf(unit)];
      for (const database of databases) await target.flush(database);
    } else if (SLOT_COMMANDS.includes(write.name) && this.#isCluster)
      throw new JobError("UNAVAILABLE", `${SLOTS_MOVED}. ${START_AGAIN}`);
    else if (write.name.startsWith("EVAL"))
      throw cannotApply(
        write,
        unit.database,
        "the source must replicate the effects of scripts; set lua-replicate-commands to yes",
      );
    else throw cannotApply(write, unit.database, "Flotilla does not have this command");
    await target.save(rangesOf(unit));
  }

  /** Each primary of a Redis Cluster sends the same changes, so these must not fail if they are made already. */
  async #changeFunctions({ writes: [write], database }: Unit): Promise<void> {
    const { args } = write!;
    const action = upper(args[1]);
    let command = args;
    if (action === "LOAD") command = wordsOf("FUNCTION", "LOAD", "REPLACE", args.at(-1)!);
    else if (action === "RESTORE" && upper(args[3]) !== "FLUSH")
      command = wordsOf(...args.slice(0, 3), "REPLACE");
    try {
      await this.#target.run(command);
    } catch (error) {
      if (!isRejection(error)) throw error;
      if (!error.message.includes("Library not found"))
        throw cannotApply(write!, database, `the cluster replied ${error.message}`);
    }
  }

  /** MOVE, and COPY to another database. The source propagates them only if they succeed. The write counts as applied with its last block. */
  async #transfer(unit: Unit): Promise<void> {
    const [write] = unit.writes as [Write];
    const { name, args } = write;
    const isMove = name === "MOVE";
    const key = args[1]!;
    const to = Number(upper(isMove ? args[2] : args[args.findLastIndex((word) => upper(word) === "DB") + 1]));
    const database = await this.#databaseOf(unit);
    let replies: readonly unknown[] | undefined;
    while (replies === undefined) {
      const commands = [wordsOf("DUMP", key), wordsOf("PEXPIRETIME", key)];
      const outcome = await this.#target.apply({ database, key, commands, applied: [] });
      if (outcome.kind === "refused")
        throw cannotApply(write, unit.database, `the cluster replied ${outcome.error}`);
      replies = outcome.replies;
    }
    const [payload, deadlineMs] = replies as [Uint8Array | null, number];
    if (payload === null) throw cannotApply(write, unit.database, "the key is missing from the copy");
    const copyKey = isMove ? key : args[2]!;
    const writes = restoring(copyKey, payload, Math.max(0, deadlineMs)).map((form) => ({
      name,
      args: form,
      keys: [copyKey],
      id: undefined,
    }));
    const copy = { ...unit, database: to, writes };
    await this.#applyBlock(await this.#databaseOf(copy), [copy]);
    if (isMove)
      await this.#applyBlock(database, [{ ...unit, writes: [{ ...write, args: wordsOf("DEL", key) }] }]);
    else await this.#target.save(rangesOf(unit));
  }

  #databaseOf({ database, writes }: Unit): Promise<Database> {
    expectDatabase(database, describeWrite(writes[0]!, database));
    return this.#target.database(database);
  }

  #expectNoCluster(flush: Write, database: number): void {
    if (this.#isCluster)
      throw cannotApply(flush, database, "it deletes only the keys of one primary of the Redis Cluster");
  }
}

/** `origins` has the write of each command. Consecutive plain SETs become one MSET, which takes both sides far less time. */
function commandsOf(writes: readonly Write[], database: Database): { commands: Words[]; origins: Write[] } {
  const commands: Words[] = [];
  const origins: Write[] = [];
  let strings: Uint8Array[] | undefined;
  for (const write of writes) {
    const { name, args } = write;
    // A command that may exceed a limit stays alone, so that an error names its key.
    const isPlainSet =
      name === "SET" && args.length === 3 && args[1]!.length + args[2]!.length <= KEY_BYTES_MAX;
    if (isPlainSet && strings !== undefined && strings.length < 2 * MERGED_SETS_MAX) {
      strings.push(args[1]!, args[2]!);
      continue;
    }
    strings = isPlainSet ? wordsOf("MSET", args[1]!, args[2]!) : undefined;
    for (const command of name === "FLUSHDB" ? database.shardKeys.map(clearing) : [strings ?? args]) {
      commands.push(command);
      origins.push(write);
    }
  }
  return { commands, origins };
}

/** Divides items into runs that each end as soon as they have the weight of a block. */
function* inBlocks<Item>(items: readonly Item[], weigh: (item: Item) => number): Generator<Item[], void> {
  for (let from = 0, end = 0; from < items.length; from = end) {
    for (let weight = 0; end < items.length && weight < BLOCK_WEIGHT; ) weight += weigh(items[end++]!);
    yield items.slice(from, end);
  }
}

function halvesOf<Item>(items: readonly Item[]): Item[][] {
  return [items.slice(0, items.length >> 1), items.slice(items.length >> 1)];
}

function cannotApply(write: Write, database: number, cause: string): JobError {
  return new JobError(
    "BAD_INPUT",
    `cannot apply ${describeWrite(write, database)}: ${cause}. ${START_AGAIN}`,
  );
}
