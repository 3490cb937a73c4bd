/**
 * The scrub looks for damage in data that no client reads. A _pass_ verifies the checksums of the files that
 * were in use when it began: the segments of the Raft log, and the tables and manifests of both engines. The
 * background thread reads them in short steps (`src/storage/scrub-job.ts`), and this file limits their rate.
 *
 * A pass holds no file, so it never delays the release of disk space. A step therefore fails if a compaction
 * has deleted its table, or the log has reused its segment. Damage counts only if a second read finds it too,
 * and the file is still in use after that read.
 *
 * A damaged manifest is written again from memory. All other damage goes to the `DamageRecord`. After the
 * files, a pass compares the replicas of some shards (`comparison.ts`).
 */
import type { ScrubStatus } from "../../../protocol/client/scrub-status.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import type { Env, Timer } from "../../env/env.ts";
import { SEGMENT_MAGIC, segmentNumber } from "../../replica/log/log-segment.ts";
import type { LogStore } from "../../replica/log/log-store.ts";
import type { DurableEngine } from "../../storage/engine.ts";
import type { StoredFile } from "../../storage/files/stored-file.ts";
import { SCRUB_JOB, type ScrubArgument } from "../../storage/scrub-job.ts";
import { damageOf } from "../../storage/storage-error.ts";
import type { DamageRecord, StoreName } from "./damage-record.ts";
import { readScrubState, type ScrubPosition, type ScrubState, writeScrubState } from "./scrub-state.ts";

/** `disputed`: the replicas differ, and no majority agrees. `incomplete`: a replica has taken no part. */
export type Outcome = "compared" | "disputed" | "incomplete";

/** An operator waits for a requested pass, so it reads faster. After a restart, it counts as scheduled. */
export type PassKind = "scheduled" | "requested";

export interface ComparedShards {
  /** The shards that this node must compare now, in ascending order. */
  readonly shards: readonly ShardId[];
  compare(shard: ShardId, kind: PassKind, isCancelled: () => boolean): Promise<Outcome>;
}

export interface ScrubberDependencies {
  readonly env: Pick<Env, "fs" | "log" | "clock" | "background">;
  /** The node's data directory. */
  readonly directory: string;
  readonly damage: DamageRecord;
  readonly logStore: Pick<LogStore, "segments">;
  readonly engine: DurableEngine;
  readonly comparison: ComparedShards;
  /** From the end of a pass to the beginning of the next one. With 0, only `begin` starts a pass. */
  readonly intervalMs: number;
  readonly bytesPerSecond: Readonly<Record<PassKind, number>>;
}

/** The log comes first, because its segments are replaced soonest. */
export const STORES: readonly StoreName[] = ["raft-log", "engine", "quorum"];
const STAGES: readonly ScrubPosition["stage"][] = [...STORES, "replicas"];
const NO_RESULTS = { damagedFiles: 0, uncheckedFiles: 0, comparedShards: 0, disputedShards: [] };
/** A node that has never completed a pass waits this long after its start, so that it catches up first. */
const FIRST_PASS_MS = 3_600_000;
/** Timers cannot wait for more than 24 days. */
const TIMER_MS_MAX = 86_400_000;
/** Each step opens its file again, so it reads as much as the rate allows in a second, up to this size. */
const STEP_BYTES_MAX = 4 * 1024 * 1024;
const SECOND_READ_MS = 100;
/** Saving the position blocks the event loop for two syncs. */
const SAVE_MS = 60_000;

interface Pass {
  readonly kind: PassKind;
  position: ScrubPosition;
  readonly progress: { checkedBytes: number; totalBytes: number; shardsLeft?: number };
}

interface Target {
  readonly store: StoreName;
  /** `undefined` for the Raft log. */
  readonly engine: DurableEngine | undefined;
  readonly file: StoredFile;
}

export class Scrubber {
  readonly #deps: ScrubberDependencies;
  #leaderless: Promise<DurableEngine | undefined> | undefined;
  #last: ScrubState["last"];
  /** The work for any other pass ends at its next step. */
  #pass: Pass | undefined;
  #timer: Timer | undefined;
  #savedMs = 0;

  constructor(deps: ScrubberDependencies) {
    this.#deps = deps;
  }

  /** Includes the engine of leaderless keyspaces in later passes. */
  addLeaderless(engine: Promise<DurableEngine | undefined>): void {
    this.#leaderless = engine;
  }

  /** Continues an interrupted pass, or schedules the next one. */
  start(): void {
    const { env, directory, intervalMs } = this.#deps;
    const { last, position } = readScrubState(env, directory);
    this.#last = last;
    if (position !== undefined && intervalMs > 0) void this.#run(position, "scheduled");
    else this.#schedule();
  }

  /** Begins a pass now, in place of a running one. Returns its number. */
  begin(kind: PassKind = "requested"): number {
    const number = ((this.#pass?.position ?? this.#last)?.number ?? 0) + 1;
    void this.#run({ number, stage: STAGES[0]!, next: 0, ...NO_RESULTS }, kind);
    this.#save();
    return number;
  }

  /** Forgets the damage of log segments that are gone. */
  maintain(): void {
    const { damage, logStore } = this.#deps;
    for (const { store, file } of damage.stored.findings) {
      const number = store === "raft-log" ? segmentNumber(file) : undefined;
      if (number !== undefined && number < logStore.segments[0]!.number) damage.resolve("raft-log", file);
    }
  }

  stop(): void {
    this.#timer?.cancel();
    if (this.#pass !== undefined) this.#save();
    this.#pass = undefined;
  }

  get status(): ScrubStatus {
    const pass = this.#pass;
    return {
      intervalMs: this.#deps.intervalMs,
      ...(this.#last && { last: this.#last }),
      ...(pass && { running: { number: pass.position.number, ...pass.progress } }),
    };
  }

  #schedule(): void {
    const { env, intervalMs } = this.#deps;
    if (intervalMs === 0) return;
    const wait = (delayMs: number): void => {
      if (delayMs <= TIMER_MS_MAX) this.#timer = env.clock.timer(delayMs, () => void this.begin("scheduled"));
      else this.#timer = env.clock.timer(TIMER_MS_MAX, () => wait(delayMs - TIMER_MS_MAX));
    };
    const dueMs =
      this.#last === undefined ? FIRST_PASS_MS : this.#last.endedMs + intervalMs - env.clock.wallMs();
    // The wall clock may have been set back.
    wait(Math.max(0, Math.min(dueMs, intervalMs)));
  }

  async #run(position: ScrubPosition, kind: PassKind): Promise<void> {
    const { clock, log } = this.#deps.env;
    const pass: Pass = { kind, position, progress: { checkedBytes: 0, totalBytes: 0 } };
    const { progress } = pass;
    this.#timer?.cancel();
    this.#pass = pass;
    const targets = await this.#targets();
    for (const { file } of targets) progress.totalBytes += file.bytes;
    for (const target of targets) {
      const checkedBytes = progress.checkedBytes + target.file.bytes;
      if (this.#moveTo(pass, target.store, target.file.number)) await this.#check(pass, target);
      progress.checkedBytes = checkedBytes;
    }
    await this.#compare(pass);
    if (this.#pass !== pass) return;
    const { stage: _stage, next: _next, ...results } = pass.position;
    this.#last = { ...results, endedMs: Math.round(clock.wallMs()) };
    this.#pass = undefined;
    this.#save();
    log.info("completed a scrub", { bytes: progress.totalBytes, comparedShards: results.comparedShards });
    this.#schedule();
  }

  /** Returns `false` if the pass was beyond that position before a restart, or has ended. */
  #moveTo(pass: Pass, stage: ScrubPosition["stage"], next: number): boolean {
    const { position } = pass;
    const order = STAGES.indexOf(stage) - STAGES.indexOf(position.stage) || next - position.next;
    if (this.#pass !== pass || order < 0) return false;
    pass.position = { ...position, stage, next };
    if (this.#deps.env.clock.nowMs() - this.#savedMs >= SAVE_MS) this.#save();
    return true;
  }

  async #compare(pass: Pass): Promise<void> {
    const { comparison } = this.#deps;
    const { shards } = comparison;
    for (const [done, shard] of shards.entries()) {
      pass.progress.shardsLeft = shards.length - done;
      if (!this.#moveTo(pass, "replicas", shard)) continue;
      const outcome = await comparison.compare(shard, pass.kind, () => this.#pass !== pass);
      const { comparedShards, disputedShards } = pass.position;
      if (outcome === "compared") pass.position = { ...pass.position, comparedShards: comparedShards + 1 };
      else if (outcome === "disputed")
        pass.position = { ...pass.position, disputedShards: [...disputedShards, shard] };
    }
  }

  async #targets(): Promise<Target[]> {
    // The node ends if this engine cannot be opened.
    const quorum = await this.#leaderless?.catch(() => undefined);
    const engines = { "raft-log": undefined, engine: this.#deps.engine, quorum };
    return STORES.flatMap((store) =>
      this.#filesOf(store, engines[store])
        .toSorted((a, b) => a.number - b.number)
        .map((file) => ({ store, engine: engines[store], file })),
    );
  }

  #filesOf(store: StoreName, engine: DurableEngine | undefined): readonly StoredFile[] {
    if (store !== "raft-log") return engine?.files() ?? [];
    return this.#deps.logStore.segments.map(({ path, number, durable }) => ({
      kind: "records",
      magic: SEGMENT_MAGIC,
      path,
      number,
      bytes: durable,
    }));
  }

  async #check(pass: Pass, target: Target): Promise<void> {
    const { env } = this.#deps;
    const bytesPerSecond = this.#deps.bytesPerSecond[pass.kind];
    const { store, engine, file } = target;
    const bytesMax = Math.min(bytesPerSecond, STEP_BYTES_MAX);
    let from = 0;
    let hasFailed = false;
    while (from < file.bytes && this.#pass === pass) {
      const beganMs = env.clock.nowMs();
      try {
        const argument: ScrubArgument = { file, from, bytesMax };
        const bytes = ((await env.background.run(SCRUB_JOB, argument)) as number) - from;
        from += bytes;
        pass.progress.checkedBytes += bytes;
        hasFailed = false;
        await this.#sleep(pass, beganMs + (1000 * bytes) / bytesPerSecond - env.clock.nowMs());
      } catch (error) {
        const isInUse = this.#filesOf(store, engine).some(({ path }) => path === file.path);
        if (!isInUse || this.#pass !== pass) return;
        if (hasFailed) return this.#report(pass, target, error);
        hasFailed = true;
        await this.#sleep(pass, SECOND_READ_MS);
      }
    }
  }

  async #report(pass: Pass, { store, engine, file }: Target, error: unknown): Promise<void> {
    const { damage, env } = this.#deps;
    const found = damageOf(error);
    if (found === undefined) {
      env.log.warn("the scrub cannot check a file", { path: file.path, error });
      pass.position = { ...pass.position, uncheckedFiles: pass.position.uncheckedFiles + 1 };
      return;
    }
    pass.position = { ...pass.position, damagedFiles: pass.position.damagedFiles + 1 };
    if (engine === undefined || file.kind === "table") damage.found(store, found);
    else {
      env.log.warn("found damage in a manifest, and writes a new one", { path: file.path, what: found.what });
      await engine.replaceManifest();
    }
  }

  /** Never resolves if `begin` or `stop` is called meanwhile. */
  async #sleep(pass: Pass, delayMs: number): Promise<void> {
    if (delayMs <= 0 || this.#pass !== pass) return;
    await new Promise<void>((resolve) => {
      this.#timer = this.#deps.env.clock.timer(delayMs, resolve);
    });
  }

  #save(): void {
    const { env, directory } = this.#deps;
    this.#savedMs = env.clock.nowMs();
    writeScrubState(env, directory, { last: this.#last, position: this.#pass?.position });
  }
}
