/**
 * A mirror keeps a copy of a live store: it copies all keys, and then copies each changed key again
 * (`docs/internals/decisions/moving-data.md#mirrors`). `mirror-import.ts` and `mirror-export.ts` are its two
 * directions. For example, a client of the source sends `LPUSH jobs 7`:
 *
 * 1. The `Feed` hears that `jobs` has changed, and lists the key in the `MirrorBacklog`.
 * 2. The next round takes the key. The `Copier` reads it with DUMP, and the `Writer` replaces it with
 *    RESTORE.
 * 3. The copier reads the key from the target, and compares the two. If the source has changed the key
 *    meanwhile, the backlog lists it again.
 *
 * A scan only lists keys in the same backlog, so each key is in at most one copy at a time.
 */
import { FlotillaError } from "../../client/errors.ts";
import { type Consent, type CutOver, QUIET_MS } from "../cut-over.ts";
import type { Source } from "../import/follow/source.ts";
import { isUnreachable } from "../import/redis/redis-link.ts";
import { type Job, JobError, waited } from "../job.ts";
import { ALL_KEYS, MirrorBacklog } from "./backlog.ts";
import { Copier } from "./copier.ts";
import { type CopiedLibraries, LibraryCopier } from "./library-copier.ts";
import { hasIncludedName, hasKeys } from "./selection.ts";
import type { OpenSides, Sides } from "./sides.ts";
import { extraKeys } from "./store.ts";

export interface MirrorOptions extends Consent {
  /** Finds the primaries of the Redis server. Their links end with the signal of `job`. */
  openServer(job: Job): Promise<Source>;
  /** Called once, when all keys are copied and checked. */
  caughtUp(): Promise<void>;
}

type Reporter = Pick<MirrorOptions, "caughtUp">;

export interface MirrorResult {
  /** The keys of the last scan. */
  keys: number;
  /** The changes that the feeds have reported, without expiry. */
  writes: number;
}

const BATCH_KEYS = 2000;
/** Two batches are in flight, so that one store works while the other one answers. */
const SMALL_LANES = 2;
/** With shorter rounds, each changed key would get a transaction of its own. */
const ROUND_MS = 100;
const WAIT_MS = 10;
const FEED_EVERY_MS = 100;
const VERIFY_EVERY_MS = 1000;
/** A scan waits while this many of its keys are unfinished. */
const SCANNED_KEYS_MAX = 3 * BATCH_KEYS;
/** Scans for the keys of a type, and the copies of those keys, take at most this share of the time. */
const TYPE_SCAN_SHARE = 1 / 10;
const RECONNECT_MS = 500;
const PATIENCE_MS = 5 * 60_000;

/**
 * Resolves when the cut-over is requested, the source is quiet, and each key has been compared since its last
 * change. After a lost connection or a gap in the feed, it opens the sides again, and scans both stores.
 */
export async function mirror(cutOver: CutOver, open: OpenSides, options: Reporter): Promise<MirrorResult> {
  const outer = cutOver.job;
  const copied: CopiedLibraries = {};
  let writes = 0;
  const { clock } = outer.env;
  let lostMs: number | undefined;
  for (let reported = ""; ; ) {
    const stop = new AbortController();
    const job = { ...outer, signal: AbortSignal.any([outer.signal, stop.signal]) };
    const backlog = new MirrorBacklog(() => clock.nowMs());
    let sides: Sides | undefined;
    try {
      using resources = new DisposableStack();
      sides = await open(job, backlog, resources);
      if (lostMs !== undefined) job.warn("connected again; checking all keys");
      reported = "";
      const keys = await new Attempt(job, sides, backlog, cutOver, options, copied).run(stop);
      return { keys, writes: writes + backlog.writes };
    } catch (error) {
      outer.signal.throwIfAborted();
      writes += backlog.writes;
      if (sides !== undefined) lostMs = clock.nowMs();
      if (
        !isLoss(error) ||
        lostMs === undefined ||
        cutOver.isRequested ||
        clock.nowMs() > lostMs + PATIENCE_MS
      )
        throw error;
      const problem = error.message.replace(/; (run the command|watch) again.*/, "");
      if (problem !== reported) outer.warn(`${problem}; trying again`);
      reported = problem;
    } finally {
      stop.abort(ended());
      outer.progress.end();
    }
    await waited(outer, RECONNECT_MS, outer.signal);
    outer.signal.throwIfAborted();
  }
}

/** Whether new connections and a scan can make up for the error. */
function isLoss(error: unknown): error is Error {
  return error instanceof FlotillaError
    ? error.retryable || ["COMPACTED", "NO_KEYSPACE"].includes(error.code)
    : isUnreachable(error);
}

function ended(): JobError {
  return new JobError("INTERRUPTED", "the mirror has ended");
}

/** The work of a mirror on one set of connections. */
class Attempt {
  readonly #job: Job;
  readonly #sides: Sides;
  readonly #backlog: MirrorBacklog;
  readonly #cutOver: CutOver;
  readonly #options: Reporter;
  readonly #copier: Copier;
  readonly #libraries: LibraryCopier;
  /** The entry of `MirrorBacklog.scans` that is running. */
  #scan: string | undefined;
  #scannedKeys = 0;
  #nextTypeScanMs = 0;
  /** When the running `Feed.catchUp` began, and when the last finished one did. */
  #askedMs: number | undefined;
  #heardMs = Number.NEGATIVE_INFINITY;
  #lastVerification: Promise<void> = Promise.resolve();

  constructor(
    job: Job,
    sides: Sides,
    backlog: MirrorBacklog,
    cutOver: CutOver,
    options: Reporter,
    copied: CopiedLibraries,
  ) {
    this.#options = options;
    this.#job = job;
    this.#sides = sides;
    this.#backlog = backlog;
    this.#cutOver = cutOver;
    this.#copier = new Copier(job, sides, backlog);
    this.#libraries = new LibraryCopier(sides, job.omissions, copied);
  }

  /** Returns the number of keys. `stop` aborts the job. No write is in flight when this settles. */
  async run(stop: AbortController): Promise<number> {
    const { source, target } = this.#sides;
    const isTargetEmpty = !(await hasKeys(this.#job, target));
    this.#scan = ALL_KEYS;
    const tasks = [
      this.#followUntilComplete(),
      this.#scanWhenNeeded(isTargetEmpty),
      ...Array.from({ length: SMALL_LANES }, () => this.#copySmallKeys()),
      this.#copyLargeKeys(),
      this.#repeat(FEED_EVERY_MS, () => this.#hearFeed()),
      this.#repeat(VERIFY_EVERY_MS, () => this.#verify()),
      ...[source, target].map((store) =>
        this.#repeat(VERIFY_EVERY_MS, async () => await store.keepAlive?.()),
      ),
    ];
    try {
      await Promise.race(tasks);
      return this.#scannedKeys;
    } finally {
      stop.abort(ended());
      await Promise.allSettled(tasks);
    }
  }

  get #lagMs(): number {
    const nowMs = this.#job.env.clock.nowMs();
    return Math.round(Math.max(this.#backlog.lagMs, nowMs - (this.#askedMs ?? nowMs)));
  }

  async #followUntilComplete(): Promise<void> {
    const cutOver = this.#cutOver;
    await this.#until(() => this.#scan !== ALL_KEYS);
    await this.#untilCopied();
    await this.#verify();
    await this.#sides.copyIndexes();
    const isFirst = !cutOver.hasCaughtUp;
    cutOver.hasCaughtUp = true;
    if (isFirst) await this.#options.caughtUp();
    else this.#job.warn("caught up again");
    await this.#until(() => cutOver.isRequested);
    await this.#complete();
  }

  async #complete(): Promise<void> {
    const [backlog, { clock }, { source }] = [this.#backlog, this.#job.env, this.#sides];
    const heard = (ms: number): Promise<void> => this.#until(() => this.#heardMs >= ms);
    await heard(clock.nowMs());
    await this.#verify();
    const { writes } = backlog;
    const quietMs = clock.nowMs() + QUIET_MS;
    const isQuiet = (): true => {
      if (backlog.writes === writes) return true;
      throw new JobError(
        "SOURCE_CHANGED",
        `${source.name} still takes writes, such as ${backlog.lastWrite()}; stop the programs that write, and run the command again`,
      );
    };
    backlog.isUrgent = true;
    const isDone = (): boolean => {
      this.#settleDoubt();
      return isQuiet() && this.#scan === undefined && backlog.scans.size === 0 && backlog.isEmpty;
    };
    await this.#until(isDone);
    await this.#sides.copyIndexes();
    await heard(Math.max(quietMs, clock.nowMs()));
    await this.#verify();
    // A key that is written in pieces must not be cut off.
    await this.#until(isDone);
    this.#job.omissions.expectAccepted();
  }

  /** A user who accepts what is unchecked keeps the cut-over short. */
  #settleDoubt(): void {
    const [backlog, { omissions }] = [this.#backlog, this.#job];
    if (backlog.doubt === undefined) return;
    if (omissions.accepts("unchecked")) omissions.hold("doubt", "unchecked", {}, backlog.doubt);
    else backlog.scans.set(ALL_KEYS, backlog.doubt);
    backlog.doubt = undefined;
  }

  async #scanWhenNeeded(isTargetEmpty: boolean): Promise<never> {
    const [backlog, { clock }] = [this.#backlog, this.#job.env];
    await this.#scanAll(isTargetEmpty);
    for (;;) {
      this.#scan = undefined;
      await this.#until(
        () =>
          backlog.scans.has(ALL_KEYS) ||
          (backlog.scans.size > 0 && (backlog.isUrgent || clock.nowMs() >= this.#nextTypeScanMs)),
      );
      const scan = backlog.scans.has(ALL_KEYS) ? ALL_KEYS : backlog.scans.keys().next().value!;
      if (scan === ALL_KEYS) this.#job.warn(`${backlog.scans.get(scan)}; checking all keys`);
      backlog.scans.delete(scan);
      this.#scan = scan;
      await (scan === ALL_KEYS ? this.#scanAll(false) : this.#scanType(scan));
    }
  }

  async #scanAll(isTargetEmpty: boolean): Promise<void> {
    const [backlog, { progress, env }, { source, target }] = [this.#backlog, this.#job, this.#sides];
    const startMs = env.clock.nowMs();
    const list = async (
      database: number,
      pages: AsyncIterable<readonly Uint8Array[]>,
      checksFirst: boolean,
    ): Promise<number> => {
      let count = 0;
      for await (const page of pages) {
        const keys = page.filter((key) => hasIncludedName(this.#job, key));
        count += keys.length;
        for (const key of keys) backlog.addScanned(database, key, checksFirst);
        await this.#until(() => backlog.scanned < SCANNED_KEYS_MAX);
      }
      return count;
    };
    progress.begin(
      isTargetEmpty ? "copying" : "checking",
      "keys",
      await source.estimateKeys(),
      () => this.#lagMs,
    );
    this.#scannedKeys = 0;
    // A flush may have deleted these, and no scan would find them.
    for (const name of this.#copier.omittedNames) backlog.addNamed(name);
    for (const database of await source.databases())
      this.#scannedKeys += await list(database, source.scan(database), !isTargetEmpty);
    // A copy that began before a flush of the source may still write its key.
    await this.#until(() => !backlog.hasTakenBy(startMs));
    for (const database of isTargetEmpty ? [] : await target.databases())
      await list(database, extraKeys(target, source, database), false);
    await this.#until(() => backlog.scanned === 0);
    progress.begin("following", "keys", undefined, () => this.#lagMs);
  }

  async #scanType(type: string): Promise<void> {
    const [backlog, { clock }, { source, feed, target }] = [this.#backlog, this.#job.env, this.#sides];
    const startMs = clock.nowMs();
    // A copy that has read an older state could replace a key after the feed has found it equal.
    await this.#until(() => !backlog.hasTakenBy(startMs));
    for (const database of await source.databases()) {
      for await (const keys of feed.keysOfType!(database, type, target)) {
        for (const key of keys) backlog.addChanged(database, key);
        await this.#until(() => keys.length === 0 || backlog.size < SCANNED_KEYS_MAX);
      }
    }
    await this.#untilCopied();
    this.#nextTypeScanMs = startMs + Math.max(ROUND_MS, (clock.nowMs() - startMs) / TYPE_SCAN_SHARE);
  }

  async #copySmallKeys(): Promise<never> {
    const [backlog, { clock }] = [this.#backlog, this.#job.env];
    for (;;) {
      const nextMs = clock.nowMs() + ROUND_MS;
      const taken = backlog.takeSmall(BATCH_KEYS);
      await this.#copier.copySmall(taken);
      if (taken.length === 0) await this.#pause(WAIT_MS);
      await this.#until(
        () => clock.nowMs() >= nextMs || backlog.isUrgent || (taken.length > 0 && backlog.size >= BATCH_KEYS),
      );
    }
  }

  async #copyLargeKeys(): Promise<never> {
    for (;;) {
      const pending = this.#backlog.takeLarge();
      await (pending === undefined ? this.#pause(WAIT_MS) : this.#copier.copyLarge(pending));
    }
  }

  async #hearFeed(): Promise<void> {
    const startMs = this.#job.env.clock.nowMs();
    this.#askedMs = startMs;
    await this.#sides.feed.catchUp(this.#cutOver.isRequested);
    this.#askedMs = undefined;
    this.#heardMs = startMs;
  }

  /** Verifies the target, and copies the function libraries. Calls take turns. */
  #verify(): Promise<void> {
    this.#lastVerification = this.#lastVerification.then(async () => {
      await this.#sides.writer.verify();
      if (await this.#libraries.copy()) this.#backlog.wrote(() => "a change of the functions");
    });
    return this.#lastVerification;
  }

  /** Resolves when the changes that are listed now are copied, except those of keys that are put off. */
  async #untilCopied(): Promise<void> {
    const { clock } = this.#job.env;
    const startMs = clock.nowMs();
    while (this.#backlog.lagMs > clock.nowMs() - startMs) await this.#pause(ROUND_MS / 2);
  }

  async #repeat(intervalMs: number, task: () => Promise<void>): Promise<never> {
    for (;;) {
      await task();
      await this.#pause(intervalMs);
    }
  }

  async #until(isMet: () => boolean): Promise<void> {
    this.#job.signal.throwIfAborted();
    while (!isMet()) await this.#pause(WAIT_MS);
  }

  async #pause(delayMs: number): Promise<void> {
    await waited(this.#job, delayMs, this.#job.signal);
    this.#job.signal.throwIfAborted();
  }
}
