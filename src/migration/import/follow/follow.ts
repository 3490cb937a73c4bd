/**
 * `flotilla import --follow`: attaches to Redis as a replica, loads its snapshot, and applies its stream of
 * writes until the cut-over. `docs/internals/decisions/moving-data.md#following-redis` explains the design.
 * For example, a client of the source sends `INCR n`:
 *
 * 1. `RedisReplica` receives the command at offset 700, and appends it to its `Spool`.
 * 2. `Follower` takes it into the next round, which begins at offset 650. `UnitReader` makes it a unit with
 *    the id 700.
 * 3. `Applier` puts it into the lane of its shard, and `Target` sends `MULTI`, `IMPORTMARK n SET ...`, `INCR
 *    n`, `EXEC`. The new mark says that everything before 650 is applied, and so is 700.
 * 4. If the import is killed, the next run reads the marks of all shards, asks for the stream from 650, and
 *    skips 700.
 */
import { LEVEL_10 } from "../../../../protocol/feature-level.ts";
import { quoteKey } from "../../../../protocol/quote-key.ts";
import type { Client } from "../../../client/cluster-client.ts";
import type { FileHandle } from "../../../env/env.ts";
import { formatAddress } from "../../../lib/address.ts";
import { CutOver, expectPermission } from "../../cut-over.ts";
import { askerOf } from "../../index-info.ts";
import type { OmissionKind } from "../../items.ts";
import { type Job, JobError } from "../../job.ts";
import { expectNoExport } from "../../mirror/export-mark.ts";
import type { MirrorOptions } from "../../mirror/mirror.ts";
import { mirrorImport, type Start } from "../../mirror/mirror-import.ts";
import { retrying } from "../../retries.ts";
import { createIndex } from "../create-index.ts";
import { isUnreachable } from "../redis/redis-link.ts";
import { openTemporaryFile } from "../redis/temporary-file.ts";
import { Applier } from "./applier.ts";
import { type CommandInfo, type KeyFinder, keyFinderOf, sourceKeyFinderOf } from "./command-keys.ts";
import { correctConsumerGroups, readConsumerGroups, type StreamGroups } from "./consumer-groups.ts";
import { compareCopy, compareIndexes, compareLibraries, correctDeadlines } from "./copy-checks.ts";
import { type WriteFilter, writeFilterOf } from "./excluded-writes.ts";
import { CHANGED_DEFAULTS, encodeFilterDefaults } from "./filter-defaults.ts";
import { Follower } from "./follower.ts";
import { dropIndexes, isIndexCommand } from "./index-commands.ts";
import type { CopyState, FoundCopy, Mark, Position } from "./marks.ts";
import { BacklogLost, RedisReplica, ReplicationRefused } from "./replica.ts";
import { checkSnapshot, loadSnapshot, streamDatabaseOf } from "./snapshot.ts";
import { SLOTS_MOVED, type Source } from "./source.ts";
import { DATABASE_DROPPED, databaseDropped, notEmpty, Target } from "./target.ts";
import { upper, wordsOf } from "./units.ts";

export interface FollowOptions extends MirrorOptions {
  /**
   * The cluster refuses the writes of other clients until the import ends. Otherwise the cut-over compares
   * all keys. A mirror always refuses them.
   */
  readonly isReadOnly: boolean;
  readonly temporaryDirectory: string;
}

export interface FollowResult {
  /** The keys of the snapshots and the writes of the streams that this run has applied. */
  keys: number;
  writes: number;
  /** The source has refused replication, so the counts are those of `MirrorResult`. */
  readonly isMirrored?: true;
}

const EARLIER_WARNINGS = "an earlier run has warned of this; its output has the details";
const EARLIER_DOUBT = "an earlier run has warned that the copy may differ from the source";
const WRONG_DEADLINES = "keys of the copy may expire late, or never";
const WRONG_GROUPS = "consumer groups of the copy may lack idle consumers, delivery counts and their lag";
const CAUGHT_UP_MS = 1000;
/** After this time, an interrupted load counts as abandoned, and the cluster may be in other use. */
const ABANDONED_MS = 10 * 60_000;

/**
 * Resolves when the copy is complete. Once it has caught up, Ctrl-C completes it. Otherwise the job's signal
 * ends the run. A source that refuses replication is mirrored instead.
 */
export async function followRedis(outer: Job, client: Client, options: FollowOptions): Promise<FollowResult> {
  // Older nodes lack IMPORTMARK LIST.
  if (
    outer.exclusions !== undefined &&
    ((await retrying(outer, () => client.topology())).featureLevel ?? 0) < LEVEL_10.level
  )
    throw new JobError("UNSUPPORTED_VERSION", "--follow can exclude keys only after all nodes are upgraded", {
      outcome: "notDone",
    });
  const outcome = await replicate(outer, client, options);
  if (typeof outcome === "object") return outcome;
  return { ...(await mirrorImport(outer, client, outcome, options)), isMirrored: true };
}

/** Returns how a mirror must start if the source refuses replication. */
async function replicate(outer: Job, client: Client, options: FollowOptions): Promise<FollowResult | Start> {
  const result = { keys: 0, writes: 0 };
  for (let loss: BacklogLost | undefined; ; ) {
    using run = new Run(outer, client, options, result);
    try {
      return (await run.follow(loss)) ?? result;
    } catch (error) {
      if (!(error instanceof BacklogLost) || outer.signal.aborted) throw error;
      loss = error;
    }
  }
}

/** Ends an unfinished import without its source, and keeps the copy as it is. `false`: there is none. */
export async function detach(job: Job, client: Client): Promise<boolean> {
  const target = new Target(job, client);
  const found = await target.takeOver();
  if (typeof found === "object" && found.state.phase === "loading")
    job.warn("the copy holds only a part of the snapshot");
  if (typeof found === "object" && found.state.phase === "mirroring")
    job.warn("the copy was not completed, so its keys may come from different moments");
  if (found === "broken") job.warn("the import marks are incomplete, so the copy may lack keys");
  if (!(await target.hasAllDatabases())) job.warn(`${DATABASE_DROPPED}, so its keys are missing`);
  if (target.omitted.size > 0 || target.doubts.has("hiddenChanges")) job.warn(EARLIER_DOUBT);
  if (target.doubts.has("deadlines")) job.warn(WRONG_DEADLINES);
  await target.release();
  return found !== "none";
}

/** One attachment to the source. */
class Run {
  readonly #cutOver: CutOver;
  readonly #job: Job;
  readonly #client: Client;
  readonly #options: FollowOptions;
  readonly #result: FollowResult;
  readonly #target: Target;
  readonly #replicas: RedisReplica[] = [];
  /** The results of `checkSnapshot`. */
  readonly #omitted: (readonly [reason: string, kind: OmissionKind])[] = [];
  #haveDefaultsChanged = false;
  /** Whether the user has allowed the import to empty the cluster. Otherwise existing indexes stay. */
  #mayEmpty = false;

  constructor(outer: Job, client: Client, options: FollowOptions, result: FollowResult) {
    this.#cutOver = new CutOver(outer);
    this.#job = this.#cutOver.job;
    this.#client = client;
    this.#options = options;
    this.#result = result;
    this.#target = new Target(this.#job, client);
  }

  /** `loss`: why the previous run has ended. Returns how a mirror must start if the source needs one. */
  async follow(loss: BacklogLost | undefined): Promise<Start | undefined> {
    const target = this.#target;
    const source = await this.#options.openServer(this.#job);
    await expectNoExport(source);
    const earlier = await target.peek();
    if (earlier?.phase === "mirroring" && earlier.source === source.name) return "continue";
    // A mistyped address must not stop the import of the right source.
    const isOtherCopy = loss === undefined && (await isOtherCopyOf(earlier, source));
    if (isOtherCopy)
      await this.#expectPermission(
        `the cluster holds an unfinished import of another server, or ${source.name} has restarted since`,
      );
    // The keys that only one of the runs excludes would be missing, or would stay as they were.
    const hasOtherKeys =
      earlier?.phase === "following" && earlier.exclusions !== this.#job.exclusions?.fingerprint;
    if (hasOtherKeys && !isOtherCopy)
      await this.#expectPermission("the unfinished import has other values of --exclude or --exclude-type");
    const startsAgain = isOtherCopy || hasOtherKeys;
    const marked = await target.takeOver();
    const found = (await target.hasAllDatabases()) ? marked : "broken";
    if (typeof found === "object" && found.state.phase === "complete") {
      const time = new Date(found.state.savedMs).toISOString();
      this.#job.warn(`an earlier run completed the copy at ${time}; comparing it with the source`);
      this.#repeatOmissions();
      await compareCopy(this.#job, this.#client, source);
      this.#job.omissions.expectAccepted();
      return void (await target.release());
    }
    if (source.isCluster)
      this.#job.warn(
        `${source.name} belongs to a Redis Cluster; following ${source.primaries.map(formatAddress).join(", ")}`,
      );
    const continues =
      typeof found === "object" &&
      found.state.phase === "following" &&
      found.state.layout === source.layout &&
      loss === undefined &&
      !startsAgain;
    const applier = new Applier(this.#job, target, source, continues ? found.applied : []);
    if (continues) await this.#continue(source, found);
    else {
      const wasEmpty = await target.isEmpty();
      if (!wasEmpty && !startsAgain) await this.#expectConsent(source, found, loss);
      // A new snapshot makes up for the omissions of the former copy.
      for (const id of this.#job.omissions.heldIds) this.#job.omissions.withdraw(id);
      const files = await this.#receive(source);
      if (files === undefined) return wasEmpty && !startsAgain ? "empty" : "replace";
      // A snapshot may take minutes to arrive, and clients may have written meanwhile.
      if (wasEmpty && !startsAgain && !(await target.isEmpty()))
        await this.#expectConsent(source, found, loss);
      await this.#load(source, files, applier);
    }
    await this.#applyStreams(source, applier);
    if (await source.haveSlotsMoved())
      throw new JobError("UNAVAILABLE", `${SLOTS_MOVED}; run the command again`);
    if (!(await target.hasAllDatabases())) throw databaseDropped();
    this.#job.omissions.expectAccepted();
    await target.complete();
    return void (await target.release());
  }

  [Symbol.dispose](): void {
    this.#cutOver[Symbol.dispose]();
    for (const replica of this.#replicas) replica.close();
  }

  #repeatOmissions(): void {
    for (const kind of this.#target.omitted) this.#job.omissions.hold(kind, kind, {}, EARLIER_WARNINGS);
  }

  async #attach(source: Source, from: readonly Position[] | undefined): Promise<void> {
    const job = this.#job;
    const openFile = () => openTemporaryFile(job, this.#options.temporaryDirectory);
    const attempts = await Promise.allSettled(
      source.primaries.map((_, primary) =>
        RedisReplica.attach({ job, openFile, connect: () => source.connect(primary) }, from?.[primary]),
      ),
    );
    for (const attempt of attempts) if (attempt.status === "fulfilled") this.#replicas.push(attempt.value);
    for (const attempt of attempts) if (attempt.status === "rejected") throw attempt.reason;
  }

  async #continue(source: Source, { state, applied }: Mark): Promise<void> {
    // After a failover, the new primary may reach the position, and still lack writes that the copy has
    // beyond it.
    for (const [primary, { replicationId }] of state.positions.entries()) {
      const { id, forkOffset } = (await source.facts(primary)).replication;
      if (id !== replicationId && applied.some(([own, , lastId]) => own === primary && lastId >= forkOffset))
        throw new BacklogLost(formatAddress(source.primaries[primary]!));
    }
    await this.#attach(source, state.positions);
    this.#target.state = state;
    this.#target.isReadOnly ||= this.#options.isReadOnly;
    // An interrupted run may have made only some of the marks read-only.
    if (this.#target.isReadOnly) await this.#target.saveEverywhere();
    this.#job.warn("continuing the import");
    if (this.#target.doubts.has("hiddenChanges")) this.#job.warn(EARLIER_DOUBT);
    this.#repeatOmissions();
  }

  /** Returns if the import may empty the target. */
  async #expectConsent(source: Source, found: FoundCopy, loss: BacklogLost | undefined): Promise<void> {
    if (found === "none") throw notEmpty();
    let reason = loss?.message ?? "a part of the copy was deleted";
    if (found !== "broken" && found.state.phase === "loading") {
      reason = "the previous import ended before it had loaded its snapshot";
      const isRecent = this.#job.env.clock.wallMs() - found.state.savedMs < ABANDONED_MS;
      if (isRecent && found.state.positions[0]!.replicationId === (await source.facts(0)).replication.id)
        return this.#job.warn(`${reason}; loading a new one`);
    } else if (found !== "broken" && found.state.layout !== source.layout) reason = SLOTS_MOVED;
    await this.#expectPermission(reason);
  }

  async #expectPermission(reason: string): Promise<void> {
    await expectPermission(this.#options, reason);
    this.#mayEmpty = true;
  }

  /** Returns the checked snapshot of each primary, or `undefined` if a mirror must take over. */
  async #receive(source: Source): Promise<FileHandle[] | undefined> {
    const [job, replicas] = [this.#job, this.#replicas];
    job.progress.begin("receiving", "bytes");
    try {
      await this.#attach(source, undefined);
    } catch (error) {
      if (!(error instanceof ReplicationRefused) || (await source.facts(0)).isFlotilla) throw error;
      job.warn(
        `${source.name} refuses replication (${error.reply}), so the import follows its keyspace notifications`,
      );
      return undefined;
    }
    const files = await Promise.all(replicas.map(({ snapshot }) => snapshot!));
    for (const [primary, file] of files.entries())
      this.#omitted.push(...(await checkSnapshot(job, file, formatAddress(source.primaries[primary]!))));
    // The stream does not tell the type of a key that it deletes or replaces.
    const key = job.exclusions?.hasTypes ? await this.#target.findKey("ofExcludedType") : undefined;
    if (key !== undefined)
      throw new JobError(
        "NOT_EMPTY",
        `the cluster's key ${quoteKey(key)} has an excluded type, but a write of the source could replace it; exclude such keys by name too, with --exclude`,
        { outcome: "notDone" },
      );
    return files;
  }

  async #load(source: Source, files: readonly FileHandle[], applier: Applier): Promise<void> {
    const [job, target, replicas] = [this.#job, this.#target, this.#replicas];
    const positions = replicas.map(({ replicationId, firstOffset }, primary) => ({
      replicationId,
      offset: firstOffset,
      database: streamDatabaseOf(files[primary]!),
    }));
    const state = {
      copy: job.env.random.below(2 ** 32),
      layout: source.layout,
      savedMs: 0,
      filterDefaults: encodeFilterDefaults(source.filterDefaults),
      exclusions: job.exclusions?.fingerprint,
      positions,
    };
    target.isReadOnly ||= this.#options.isReadOnly;
    const indexes = await source.indexes(job);
    if (this.#mayEmpty)
      for (const { client } of await target.existingDatabases()) await dropIndexes(askerOf(job, client));
    await target.begin({ ...state, phase: "loading" });
    for (const [reason, kind] of this.#omitted) target.omit(kind, reason);
    this.#result.keys = 0;
    for (const [primary, file] of files.entries()) {
      this.#result.keys += await loadSnapshot(job, file, applier);
      replicas[primary]!.closeSnapshot();
    }
    const ask = askerOf(job, (await target.database(0)).client);
    const refuse = (reason: string): void => target.omit("indexes", reason);
    for (const index of indexes) {
      if (index.kind === "refused") refuse(index.reason);
      else await createIndex(ask, index, false, refuse);
    }
    target.state = { ...state, phase: "following" };
    await target.save();
  }

  /** Returns when the target has all writes that the source had at Ctrl-C. */
  async #applyStreams(source: Source, applier: Applier): Promise<void> {
    const [job, replicas] = [this.#job, this.#replicas];
    await this.#checkFilterDefaults(source);
    const findKeys = keyFinderOf(await this.#target.run<CommandInfo[]>(wordsOf("COMMAND")));
    const follower = new Follower({
      job,
      source,
      target: this.#target,
      applier,
      replicas,
      findKeys,
      filter: await this.#filterOf(source, findKeys),
    });
    const { doubts, aliases } = this.#target;
    // Redis 6.2 propagates times to live, which are outdated by the time that they take to arrive.
    if (!(await source.facts(0)).hasExactDeadlines) doubts.add("deadlines");
    const showProgress = (): void =>
      job.progress.begin("following", "writes", undefined, () => follower.lagMs);
    const checkDeadlines = (): Promise<void> =>
      this.#check("unchecked", WRONG_DEADLINES, () => correctDeadlines(job, this.#client, source, applier));
    showProgress();
    for (const replica of replicas) replica.acknowledge(replica.firstOffset);
    // At the cut-over, the expiry of a key with a wrong deadline would look like the write of a client.
    if (doubts.has("deadlines")) {
      await follower.catchUp();
      await checkDeadlines();
      showProgress();
    }
    for (
      let startMs = Number.NEGATIVE_INFINITY;
      job.env.clock.nowMs() - startMs > CAUGHT_UP_MS;
      await follower.catchUp()
    )
      startMs = job.env.clock.nowMs();
    job.signal.throwIfAborted();
    this.#cutOver.hasCaughtUp = true;
    await this.#options.caughtUp();
    while (!this.#cutOver.isRequested) await follower.round();
    const expectQuiet = async (): Promise<void> => {
      if (!(await follower.isSourceQuiet()))
        throw new JobError("UNAVAILABLE", `${source.name} still takes writes; stop the programs that write`);
    };
    try {
      if ((await source.facts(0)).isStale)
        throw new JobError("UNAVAILABLE", `${source.name} is a replica without a primary`);
      await follower.catchUp();
      await expectQuiet();
      await compareIndexes(job, this.#client, source, aliases);
      if (doubts.has("groups")) {
        let streams: readonly StreamGroups[] = [];
        await this.#check("unchecked", WRONG_GROUPS, async () => {
          streams = await readConsumerGroups(job, source);
        });
        await expectQuiet();
        await correctConsumerGroups(job, this.#target, applier, streams);
      }
      if (doubts.has("deadlines")) await checkDeadlines();
      if (doubts.has("foreignWrites")) await compareCopy(job, this.#client, source);
      else if (doubts.has("hiddenChanges"))
        await this.#check("altered", "the source may have changes that it has not propagated", () =>
          compareCopy(job, this.#client, source),
        );
      else await compareLibraries(job, this.#client, source);
      if (doubts.values().some((doubt) => doubt !== "groups")) await expectQuiet();
      await this.#checkFilterDefaults(source);
    } catch (cause) {
      if (!isUnreachable(cause)) throw cause;
      const advice = "Run the command again, or keep the copy as it is with --detach";
      throw new JobError(cause.code, `cannot complete the copy: ${cause.message}. ${advice}`, { cause });
    }
    this.#result.writes = follower.writes;
  }

  /** `check` reads all keys, so it is skipped if the user accepts the omission that it could rule out. */
  async #check(kind: OmissionKind, risk: string, check: () => Promise<void>): Promise<void> {
    const { omissions, signal } = this.#job;
    if (omissions.accepts(kind)) return omissions.hold(risk, kind, {}, risk);
    try {
      await check();
      omissions.withdraw(risk);
    } catch (error) {
      if (!(error instanceof JobError) || signal.aborted) throw error;
      omissions.hold(risk, kind, {}, `${risk}, and the check has failed: ${error.message}`);
    }
  }

  async #filterOf(source: Source, findKeys: KeyFinder): Promise<WriteFilter | undefined> {
    const { exclusions } = this.#job;
    if (exclusions === undefined) return undefined;
    using link = await source.connect(0);
    const findOtherKeys = await sourceKeyFinderOf(link);
    // The source may describe the name of an index as a key.
    return writeFilterOf(exclusions, (args) =>
      isIndexCommand(upper(args[0])) ? [] : (findKeys(args)?.keys ?? findOtherKeys(args)),
    );
  }

  /** Compares the settings at the start of the copy, at the start of this run, and on each primary now. */
  async #checkFilterDefaults(source: Source): Promise<void> {
    if (this.#haveDefaultsChanged) return;
    const current = await Promise.all(
      source.primaries.map((_, primary) => source.currentFilterDefaults(primary)),
    );
    const used = encodeFilterDefaults(source.filterDefaults);
    const first = this.#target.state!.filterDefaults ?? used;
    this.#haveDefaultsChanged = [first, ...current.map(encodeFilterDefaults)].some((other) => other !== used);
    if (!this.#haveDefaultsChanged) return;
    this.#target.omit("altered", CHANGED_DEFAULTS);
    await this.#target.save();
  }
}

async function isOtherCopyOf(state: CopyState | undefined, source: Source): Promise<boolean> {
  if (state === undefined || state.phase === "complete") return false;
  const { id, formerId } = (await source.facts(0)).replication;
  return !state.positions.some(({ replicationId }) => replicationId === id || replicationId === formerId);
}
