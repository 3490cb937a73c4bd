/**
 * Applies units to the target. The result is that of their order, and each is atomic if the target's limits
 * allow it.
 */
import { errorCodeOf } from "../../../../protocol/resp/single-command.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import { RdbError, TYPE_NAMES } from "../../../redis/rdb/value.ts";
import { askerOf } from "../../index-info.ts";
import { Refusal } from "../../items.ts";
import { type Job, JobError } from "../../job.ts";
import { isRejection, settled } from "../../retries.ts";
import { AppliedFilter, type AppliedRange, rangesOf } from "./applied-ranges.ts";
import { commandsOf, inBlocks } from "./blocks.ts";
import { possibleLoss, withFilterDefaults } from "./filter-defaults.ts";
import { possibleDifference } from "./hidden-changes.ts";
import { applyIndexCommand, dropIndexes, isIndexCommand } from "./index-commands.ts";
import { piecesOfCopy } from "./key-copies.ts";
import { lanesOf } from "./lanes.ts";
import { missingOptions } from "./missing-commands.ts";
import { possibleSettings } from "./series-defaults.ts";
import { SLOTS_MOVED, type Source } from "./source.ts";
import { type Database, expectDatabase, OVERSIZED, type Target } from "./target.ts";
import { ATOMIC_KEYS_MAX } from "./unit-reader.ts";
import {
  describeWrite,
  type Unit,
  unitOfValue,
  upper,
  type Write,
  weightOf,
  weightOfUnit,
  wordsOf,
} from "./units.ts";
import { isRestoring, piecesOfRestore } from "./value-commands.ts";

const SLOT_COMMANDS = ["RESTORE-ASKING", "CLUSTER", "TRIMSLOTS", "SFLUSH", "FLUSHSLOT"];
const START_AGAIN =
  "The import cannot get past this command; to start again, end it with --detach, and run FLUSHALL and FUNCTION FLUSH on the cluster. If the cluster has excluded keys of its own, delete the other keys instead of running FLUSHALL";
const CHANGE_PROGRAMS = `Change the programs that send it first, or it will end the next import too. ${START_AGAIN}`;
const TRANSFERS = ["RENAME", "COPY"];
const NAMED_KEYS_MAX = 20;

export class Applier {
  readonly #job: Job;
  readonly #target: Target;
  readonly #source: Source;
  readonly #applied: AppliedFilter;
  /** The keys that a warning has named, each with its database. */
  readonly #namedKeys = new Set<string>();

  constructor(job: Job, target: Target, source: Source, applied: readonly AppliedRange[]) {
    this.#job = job;
    this.#target = target;
    this.#source = source;
    this.#applied = new AppliedFilter(applied);
  }

  /** No block is in flight when this settles. */
  async apply(units: readonly Unit[]): Promise<void> {
    const independent: Unit[] = [];
    for (const whole of units) {
      const unit = this.#applied.remainderOf(whole);
      if (unit.writes.length === 0) continue;
      for (const write of unit.writes) this.#noteDoubts(write, unit.database);
      if (unit.kind === "keys") independent.push(unit);
      else {
        await this.#applyInLanes(independent.splice(0));
        if (unit.kind === "special") await this.#applySpecial(unit);
        else await this.#applyLane(await this.#databaseOf(unit), [unit]);
      }
    }
    await this.#applyInLanes(independent);
  }

  #noteDoubts(write: Write, database: number): void {
    const { doubts } = this.#target;
    const restoresStream = write.name === "RESTORE" && TYPE_NAMES.get(write.args[3]?.[0] ?? 0) === "stream";
    if (restoresStream || write.name === "XGROUP") doubts.add("groups");
    // The write may keep the deadline of a key of an excluded type, which the copy lacks.
    if (
      this.#job.exclusions?.hasTypes &&
      write.name === "SET" &&
      write.args.slice(3).map(upper).includes("KEEPTTL")
    )
      doubts.add("deadlines");
    const named = this.#namedKeys;
    if (named.size === NAMED_KEYS_MAX) return;
    const difference =
      possibleDifference(write) ??
      possibleLoss(write, this.#source.filterDefaults) ??
      (this.#source.hasSeriesDefaults ? undefined : possibleSettings(write));
    if (difference === undefined) return;
    const key = `${database} ${nameOfBytes(write.args[1]!)}`;
    if (named.has(key)) return;
    named.add(key);
    const reason = `${describeWrite(write, database)} ${difference}`;
    if (this.#job.omissions.accepts("altered")) this.#target.omit("altered", reason);
    else {
      doubts.add("hiddenChanges");
      this.#job.warn(`${reason}. The cut-over will compare all keys`);
    }
    if (named.size === NAMED_KEYS_MAX) this.#job.warn("further keys that may differ are not named");
  }

  async #applyInLanes(units: readonly Unit[]): Promise<void> {
    const lanes: (readonly [Database, Unit[]])[] = [];
    for (const own of Map.groupBy(units, ({ database }) => database).values()) {
      const database = await this.#databaseOf(own[0]!);
      for (const lane of lanesOf(own, database)) lanes.push([database, lane]);
    }
    await settled(lanes.map(([database, lane]) => this.#applyLane(database, lane)));
  }

  async #applyLane(database: Database, units: Iterable<Unit>): Promise<void> {
    for (const block of inBlocks(units, weightOfUnit)) await this.#applyBlock(database, block);
  }

  /**
   * If the target cannot take a block, this divides it between its units, then a unit between its writes, and
   * then the value of a RESTORE, RENAME or COPY.
   */
  async #applyBlock(database: Database, units: readonly Unit[], isDivided = false): Promise<void> {
    const error =
      !isDivided && units.some(({ isOversized }) => isOversized)
        ? `it has more than ${ATOMIC_KEYS_MAX} writes, or too many bytes`
        : await this.#tryBlock(database, units);
    if (error === undefined) return;
    if (units.length > 1) {
      for (const half of halvesOf(units)) await this.#applyBlock(database, half);
      return;
    }
    const [unit] = units as [Unit];
    const [first] = unit.writes as [Write];
    if (unit.writes.length === 1 && TRANSFERS.includes(first.name)) return this.#transfer(unit);
    if (!isDivided && first.id !== undefined)
      this.#job.warn(
        `dividing a transaction that begins with ${describeWrite(first, unit.database)}, because the cluster cannot apply it at once (${error}); the import continues with its parts`,
      );
    if (unit.writes.length === 1 && isRestoring(first.args)) return this.#restoreInPieces(database, unit);
    // The transaction is no longer atomic, so parts above the usual size would only delay other clients.
    for (const half of halvesOf(unit.writes))
      for (const writes of inBlocks(half, weightOf))
        await this.#applyBlock(database, [{ ...unit, writes }], true);
  }

  /** Returns the error if the target has not applied the block, but may accept its parts. */
  async #tryBlock(database: Database, units: readonly Unit[]): Promise<string | undefined> {
    const writes = units.flatMap((unit) => unit.writes);
    const [first] = units as [Unit];
    const flush = writes.find(({ name }) => name === "FLUSHDB");
    if (flush !== undefined) {
      this.#expectNoCluster(flush, first.database);
      await dropIndexes(askerOf(this.#job, database.client));
    }
    const { commands, origins } = commandsOf(writes, database);
    const key = writes[0]!.keys[0] ?? database.shardKeys[0]!;
    const isDivisible = units.length > 1;
    const outcome = await this.#target.apply({
      database,
      key,
      commands: commands.map((args) => withFilterDefaults(args, this.#source.filterDefaults)),
      applied: units.flatMap(rangesOf),
      isDivisible,
    });
    if (outcome.kind === "applied") {
      this.#count(writes);
      return undefined;
    }
    const { error, at } = outcome;
    const culprit = origins[at ?? 0]!;
    const hasParts =
      (at === undefined && writes.length > 1) ||
      isRestoring(culprit.args) ||
      TRANSFERS.includes(culprit.name);
    if (isDivisible || (hasParts && errorCodeOf(error) === undefined)) return error;
    throw await this.#refusalOf(culprit, first, error);
  }

  /** The pieces begin by deleting the key, so a later run can repeat them until the write is recorded. */
  async #restoreInPieces(database: Database, unit: Unit): Promise<void> {
    const [write] = unit.writes as [Write];
    const pieces = piecesOfRestore(write.args).map((args) => unitOfValue(unit.database, args));
    await applying(unit, () => this.#applyLane(database, pieces));
    await this.#record(unit);
  }

  /** Records a unit that no block has recorded. */
  async #record(unit: Unit): Promise<void> {
    await this.#target.save(rangesOf(unit));
    this.#count(unit.writes);
  }

  /** The progress of a snapshot counts its bytes instead. */
  #count(writes: readonly Write[]): void {
    if (writes[0]!.id !== undefined) this.#job.progress.advance(writes.length);
  }

  /**
   * All earlier writes are applied, and no later one has begun. So an action that is interrupted before its
   * record may be repeated.
   */
  async #applySpecial(unit: Unit): Promise<void> {
    const target = this.#target;
    const [write] = unit.writes as [Write];
    if (write.name === "MOVE" || write.name === "COPY") return this.#transfer(unit);
    if (write.name === "FUNCTION") await this.#changeFunctions(unit);
    else if (isIndexCommand(write.name)) {
      const ask = askerOf(this.#job, (await this.#databaseOf(unit)).client);
      const words = write.args.slice(1).map(nameOfBytes);
      if (write.name.includes("ALIAS")) target.aliases.add(words[0]!);
      await applyIndexCommand(ask, write.name, words, (reason) => target.omit("indexes", reason));
    } else if (write.name === "FLUSHDB" || write.name === "FLUSHALL") {
      this.#expectNoCluster(write, unit.database);
      const databases =
        write.name === "FLUSHALL" ? await target.existingDatabases() : [await this.#databaseOf(unit)];
      for (const database of databases) {
        await dropIndexes(askerOf(this.#job, database.client));
        await target.flush(database);
      }
    } else if (SLOT_COMMANDS.includes(write.name) && this.#source.isCluster)
      throw new JobError("UNAVAILABLE", `${SLOTS_MOVED}. ${START_AGAIN}`);
    else if (write.name.startsWith("EVAL"))
      throw cannotApply(
        write,
        unit.database,
        "the source must replicate the effects of scripts; set lua-replicate-commands to yes",
      );
    else {
      const exclude =
        write.keys.length === 0 ? "" : ", or leave its keys behind with --exclude or --exclude-type";
      const advice = `Before the next import, change the programs that send it${exclude}. ${START_AGAIN}`;
      throw cannotApply(write, unit.database, "Flotilla does not have this command", advice);
    }
    await this.#record(unit);
  }

  /**
   * Each primary of a Redis Cluster sends the same changes, so these must not fail if they are made already.
   */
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

  /**
   * MOVE, COPY to another database, and a RENAME or COPY that the target refuses. The source propagates them
   * only if they succeed. The write counts as applied with its last block, and the original key stays until
   * then.
   */
  async #transfer(unit: Unit): Promise<void> {
    const [write] = unit.writes as [Write];
    const { name, args } = write;
    const key = args[1]!;
    const [newKey, to] = destinationOf(write, unit.database);
    const database = await this.#databaseOf(unit);
    const destination = await this.#databaseOf({ ...unit, database: to });
    const info =
      name === "RENAME"
        ? await database.client
            .command<{ sourceKey: unknown; rules: object }>(["TS.INFO", key])
            .catch(() => undefined)
        : undefined;
    if (info !== undefined && (info.sourceKey !== null || Object.keys(info.rules).length > 0))
      this.#target.omit(
        "altered",
        `${describeWrite(write, unit.database)} is too large to keep the compaction rules; create them again`,
      );
    await applying(unit, async () => {
      for await (const pieces of piecesOfCopy(this.#job, this.#target, database, key, newKey))
        await this.#applyLane(
          destination,
          Iterator.from(pieces).map((piece) => unitOfValue(to, piece)),
        );
    });
    if (name === "COPY") await this.#record(unit);
    else
      await this.#applyBlock(database, [
        { ...unit, writes: [{ ...write, name: "DEL", args: wordsOf("DEL", key) }] },
      ]);
  }

  /** Names the options that the target lacks, if the source describes its own. */
  async #refusalOf(write: Write, { primary, database }: Unit, error: string): Promise<JobError> {
    if (error === OVERSIZED) return cannotApply(write, database, error, CHANGE_PROGRAMS);
    const reply = `the cluster replied ${error}`;
    if (error.includes("-cpu-ms"))
      return cannotApply(write, database, reply, "With a higher limit on the nodes, the import can continue");
    if (error.startsWith("OOM"))
      return cannotApply(write, database, reply, "With a higher size limit, the import can continue");
    if (!error.startsWith("ERR")) return cannotApply(write, database, reply);
    try {
      using link = await this.#source.connect(primary);
      const docs = await this.#target.run(wordsOf("COMMAND", "DOCS", write.name));
      const words = new Set(write.args.slice(1).map(upper));
      const missing = (await missingOptions(link, write.name, docs)).filter((option) => words.has(option));
      if (missing.length > 0)
        return cannotApply(
          write,
          database,
          `Flotilla does not have the option ${missing.join(" or ")}`,
          CHANGE_PROGRAMS,
        );
    } catch (failure) {
      if (!(failure instanceof JobError)) throw failure;
    }
    return cannotApply(
      write,
      database,
      reply,
      `If the command exceeds a limit or has an option that Flotilla lacks, change the programs that send it. ${START_AGAIN}`,
    );
  }

  #databaseOf({ database, writes }: Unit): Promise<Database> {
    expectDatabase(database, describeWrite(writes[0]!, database));
    return this.#target.database(database);
  }

  #expectNoCluster(flush: Write, database: number): void {
    if (this.#source.isCluster)
      throw cannotApply(flush, database, "it deletes only the keys of one primary of the Redis Cluster");
  }
}

function halvesOf<Item>(items: readonly Item[]): Item[][] {
  return [items.slice(0, items.length >> 1), items.slice(items.length >> 1)];
}

function destinationOf({ name, args }: Write, database: number): [key: Uint8Array, database: number] {
  if (name === "MOVE") return [args[1]!, Number(upper(args[2]))];
  const option = args.findLastIndex((word, at) => at > 2 && upper(word) === "DB");
  return [args[2]!, option < 0 ? database : Number(upper(args[option + 1]))];
}

/** Names the unit's write if `work` cannot read its value. */
async function applying({ writes: [write], database }: Unit, work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    if (!(error instanceof RdbError || error instanceof Refusal)) throw error;
    throw cannotApply(write!, database, error.message);
  }
}

function cannotApply(write: Write, database: number, cause: string, advice = START_AGAIN): JobError {
  return new JobError("BAD_INPUT", `cannot apply ${describeWrite(write, database)}: ${cause}. ${advice}`);
}
