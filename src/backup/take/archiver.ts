import { FlotillaError } from "../../client/errors.ts";
import { type Job, JobError, pause, waited } from "../../migration/job.ts";
import { isTransient } from "../../migration/moment.ts";
import { readLog } from "../../watch/log-reader.ts";
import { formatTime } from "../format/backups.ts";
import type { BlockFiles } from "../format/block-file.ts";
import { encodeCompletion } from "../format/blocks.ts";
import { readJson, updateJson } from "../format/json-file.ts";
import { ARCHIVE_FILE, type Archive, archiveSchema, chained, segmentName } from "../format/manifest.ts";
import type { ClusterSource } from "./cluster-source.ts";
import { PendingChanges } from "./pending-changes.ts";

export interface Pace {
  /** How often changes are written to the target. */
  readonly intervalMs: number;
  readonly pollMs?: number;
}

/** More pending changes are written before the interval has passed. */
const SEGMENT_BYTES = 16 * 1024 * 1024;
/** How often the catalog is read, and idle groups confirm that nothing has changed. */
const POLL_MS = 1000;
const CATCH_UP_MS = 3000;
const CATCH_UP_POLL_MS = 50;
const STALLED_MS = 30_000;
/** `reach` gives up after this long without progress. */
const PATIENCE_MS = 60_000;

/** Appends the cluster's changes to one backup, from its construction until it is stopped or fails. */
export class Archiver {
  /** What is durable. */
  archive: Archive;
  /** Why it has stopped by itself. */
  failure: Error | undefined;
  readonly #job: Job;
  readonly #source: ClusterSource;
  readonly #files: BlockFiles;
  readonly #pending: PendingChanges;
  readonly #stopped = new AbortController();
  readonly #running: Promise<unknown>;
  #history: string;
  /** Both the writes and the catalogs up to this time are pending or durable. */
  #untilMs: number;
  #catalog: { readonly version: number; readonly content: string } | undefined;
  /** The last of the steps that must not overlap. */
  #polling = Promise.resolve();
  #writing = Promise.resolve();

  /**
   * Takes the archive over: another process that follows it stops, and changes nothing from now on. `empty`:
   * the first state of a new archive. An existing one continues from its stored state.
   */
  static async start(
    job: Job,
    source: ClusterSource,
    files: BlockFiles,
    empty: Archive | undefined,
    pace: Pace,
  ): Promise<Archiver> {
    const writer = source.runner.drawToken();
    const archive = await updateJson(files.store, ARCHIVE_FILE, archiveSchema, (stored) => {
      const from = stored ?? empty;
      if (from === undefined) throw replaced(files);
      return { ...from, writer };
    });
    return new Archiver(job, source, files, archive, pace);
  }

  private constructor(
    job: Job,
    source: ClusterSource,
    files: BlockFiles,
    archive: Archive,
    { intervalMs, pollMs = Math.min(POLL_MS, intervalMs) }: Pace,
  ) {
    this.#job = job;
    this.#source = source;
    this.#files = files;
    this.archive = archive;
    this.#history = archive.history;
    this.#untilMs = archive.untilMs;
    this.#pending = new PendingChanges(archive.positions, archive.untilMs);
    const tasks = [
      this.#readLogs(pollMs),
      this.#repeat(pollMs, () => this.#pollCatalog()),
      this.#repeat(intervalMs, () => this.#write()),
      this.#warnOfStalls(),
    ];
    this.#running = Promise.all(tasks.map((task) => task.catch((error: Error) => this.#fail(error))));
  }

  /** Resolves when the durable archive is complete up to the log time `untilMs`. */
  async reach(untilMs: number): Promise<void> {
    const { env, signal, warn } = this.#job;
    let [seenMs, giveUpMs] = [-1, 0];
    for (
      let warnAtMs = env.clock.nowMs() + CATCH_UP_MS;
      this.archive.untilMs < untilMs;
      await pause(env.clock, CATCH_UP_POLL_MS)
    ) {
      signal.throwIfAborted();
      if (this.#untilMs > seenMs) [seenMs, giveUpMs] = [this.#untilMs, env.clock.nowMs() + PATIENCE_MS];
      if (this.hasGap || env.clock.nowMs() >= giveUpMs) {
        const cause = this.hasGap
          ? "the nodes no longer have the changes since its start (see --history-ms and --history-mib)"
          : "a group does not respond or has locked keys (see flotilla doctor)";
        throw new FlotillaError(
          "UNAVAILABLE",
          `cannot bring the groups in the backup to the same time: ${cause}`,
          "notDone",
        );
      }
      if (this.failure !== undefined) throw this.failure;
      if (this.#untilMs >= untilMs) return await this.#write();
      if (env.clock.nowMs() < warnAtMs) continue;
      warnAtMs = Number.POSITIVE_INFINITY;
      warn(`waiting until the changes of all groups have reached ${formatTime(untilMs)}`);
    }
  }

  /** Whether it has stopped because the logs no longer reach back far enough. */
  get hasGap(): boolean {
    return this.failure instanceof FlotillaError && this.failure.code === "COMPACTED";
  }

  /** Waits a few seconds at most for the changes up to `untilMs`, writes what it has, and stops. */
  async stop(untilMs: number): Promise<void> {
    const { clock } = this.#job.env;
    const giveUpMs = clock.nowMs() + CATCH_UP_MS;
    const { signal } = this.#stopped;
    while (!signal.aborted && this.#pending.completeMs < untilMs && clock.nowMs() < giveUpMs)
      await pause(clock, CATCH_UP_POLL_MS);
    this.#stopped.abort();
    await this.#running;
    try {
      if (clock.nowMs() < giveUpMs) await this.#pollCatalog();
    } catch (error) {
      this.#fail(error as Error);
    }
    await this.#write().catch((error: Error) => this.#fail(error));
  }

  #fail(error: Error): void {
    this.failure ??= error;
    this.#stopped.abort();
  }

  async #readLogs(waitMs: number): Promise<void> {
    const { history, positions } = this.archive;
    const start = {
      history,
      positions: positions.map(({ shards, index }) => ({ shards, index, offset: 0 })),
    };
    for await (const page of readLog(this.#source.feed(waitMs), start, this.#stopped.signal)) {
      this.#history = page.history;
      this.#pending.addPage(page);
      if (this.#pending.byteLength >= SEGMENT_BYTES) await this.#write();
    }
  }

  #pollCatalog(): Promise<void> {
    this.#polling = this.#polling.then(async () => {
      // A catalog that is read after the writes up to some time has all changes up to that time.
      const { completeMs } = this.#pending;
      try {
        const found = await this.#source.changedCatalog(this.#catalog?.version);
        if (found !== undefined) {
          const content = JSON.stringify({ ...found.catalog, timeMs: 0 });
          if (content !== this.#catalog?.content)
            this.#pending.add({ kind: "catalog", catalog: found.catalog });
          this.#catalog = { version: found.version, content };
        }
        this.#untilMs = completeMs;
      } catch (error) {
        if (!isTransient(error)) throw error;
      }
    });
    return this.#polling;
  }

  /** After a failure, all later calls fail too: the changes that were taken are lost. */
  #write(): Promise<void> {
    this.#writing = this.#writing.then(async () => {
      const { store } = this.#files;
      const { lastMs, commitMs } = this.#pending;
      const { blocks, positions } = this.#pending.take();
      let archive = { ...this.archive, history: this.#history, positions, untilMs: this.#untilMs };
      if (commitMs > (archive.commitMs ?? 0)) archive = { ...archive, commitMs };
      if (blocks.length === 0 && archive.untilMs === this.archive.untilMs) return;
      const requireOwn = (stored: Archive | undefined): void => {
        if (stored?.writer !== archive.writer) throw replaced(this.#files);
      };
      // One file without changes completes the last ones, so that they stay usable if the next file is lost.
      if (blocks.length > 0 || (this.archive.untilMs < lastMs && lastMs <= archive.untilMs)) {
        const segments = archive.segments + 1;
        const { bytes, checksum } = await this.#files.writeIf(
          segmentName(segments),
          [...blocks, encodeCompletion(archive.untilMs)],
          async () => requireOwn(await readJson(store, ARCHIVE_FILE, archiveSchema)),
        );
        archive = {
          ...archive,
          segments,
          bytes: archive.bytes + bytes,
          checksum: chained(archive.checksum, checksum),
        };
      }
      this.archive = await updateJson(store, ARCHIVE_FILE, archiveSchema, (stored) => {
        requireOwn(stored);
        return archive;
      });
    });
    return this.#writing;
  }

  #warnOfStalls(): Promise<void> {
    let [seenMs, isStalled] = [this.#untilMs, false];
    return this.#repeat(STALLED_MS, () => {
      if (isStalled !== (this.#untilMs === seenMs)) {
        isStalled = !isStalled;
        const since = seenMs === 0 ? "" : ` after ${formatTime(seenMs)}`;
        this.#job.warn(
          isStalled
            ? `warning: cannot read all changes${since}; still trying`
            : "following the changes again",
        );
      }
      seenMs = this.#untilMs;
    });
  }

  async #repeat(everyMs: number, step: () => Promise<void> | void): Promise<void> {
    const { signal } = this.#stopped;
    while (await waited(this.#job, everyMs, signal)) await step();
  }
}

function replaced({ store }: BlockFiles): JobError {
  return new JobError("REPLACED", `another process has taken over or deleted ${store.location}`);
}
