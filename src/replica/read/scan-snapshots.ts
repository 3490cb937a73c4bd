import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { KeyspaceId, NodeId, ShardId } from "../../../protocol/ids.ts";
import type { ClientResponse, QueueStatus, Scan } from "../../../protocol/messages.ts";
import type { Clock, Random, Timer } from "../../env/env.ts";
import type { Snapshot } from "../../storage/engine.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import { WORK } from "../../time/kinds.ts";
import type { TimeBudget } from "../../time/time-budget.ts";
import type { ApplyBuffer } from "../state/apply-buffer.ts";
import type { EngineKeys } from "../state/engine-keys.ts";
import { continuationOf, readScanPage, SKIPPED_KEYS_PER_STEP } from "./scan-page.ts";

export interface ScanSnapshotDependencies {
  readonly buffer: Pick<ApplyBuffer, "reader">;
  readonly keys: EngineKeys;
  readonly clock: Clock;
  readonly time: Pick<TimeBudget, "charge" | "defer">;
  readonly random: Random;
  /** This node, where clients continue their scans. */
  readonly self: { readonly node: NodeId; readonly address: string };
  /** The maximum number of snapshots at the same time. */
  readonly max: number;
}

interface Leased {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
  readonly snapshot: Snapshot;
  /** The range of the keyspace in the half that was active. */
  readonly gte: Uint8Array;
  readonly lt: Uint8Array;
  /** The shard's log time when the snapshot was taken. Keys that had expired by then are not in it. */
  readonly logMs: number;
  readonly leaseMs: number;
  expiresMs: number;
}

const PAGE_US = 50;
/** How often expired leases are looked for. */
const CHECK_EVERY_MS = 250;
const IDS = 2 ** 32;

const GONE = errorResponse(
  "SNAPSHOT_GONE",
  "there is no such snapshot here: its lease has ended, or the node has restarted",
);
const DAMAGED = errorResponse(
  "SNAPSHOT_GONE",
  "the snapshot has data that is damaged on the node's disk; scan again, and run: flotilla doctor",
);

/**
 * Snapshots of shards that clients scan page by page. Each pins data in the engine. So it has a lease, which
 * every use renews: a client that does not return costs the node little.
 *
 * A snapshot belongs to the node that took it. It survives a change of leaders and ends with the process.
 */
export class ScanSnapshots {
  readonly #deps: ScanSnapshotDependencies;
  readonly #leased = new Map<number, Leased>();
  /** Makes ids differ from those of earlier processes, in all likelihood. */
  readonly #idBase: number;
  #last = 0;
  #timer: Timer | undefined;

  constructor(deps: ScanSnapshotDependencies) {
    this.#deps = deps;
    this.#idBase = deps.random.below(2 ** 20) * IDS;
  }

  get count(): number {
    return this.#leased.size;
  }

  /** The number of snapshots and its limit. */
  get queue(): QueueStatus {
    return { name: "keptSnapshots", unit: "requests", used: this.count, max: this.#deps.max };
  }

  /** Takes a snapshot of a shard's keyspace. `logMs`: the shard's log time. */
  open(shard: ShardId, keyspace: KeyspaceId | undefined, leaseMs: number, logMs: number): ClientResponse {
    const { buffer, keys, clock, self, max } = this.#deps;
    if (this.#leased.size >= max) {
      return errorResponse(
        "OVERLOADED",
        `this node keeps ${max} snapshots for scans already; try again later`,
      );
    }
    const [gte, lt] = keys.keyspaceSpan(shard, keyspace);
    this.#last = (this.#last + 1) % IDS;
    const id = this.#idBase + this.#last;
    const expiresMs = clock.nowMs() + leaseMs;
    const snapshot = buffer.reader().snapshot();
    this.#leased.set(id, { shard, keyspace, snapshot, gte, lt, logMs, leaseMs, expiresMs });
    this.#timer ??= clock.timer(CHECK_EVERY_MS, () => this.#closeExpired());
    return { kind: "snapshot", snapshot: id, ...self };
  }

  /** Answers with a page of a snapshot, within the time budget for reads. */
  scan(request: Scan, sink: ReplySink, requestId: number): void {
    const { time } = this.#deps;
    time.defer(WORK.reads, () => {
      const response = this.read(request);
      time.charge(PAGE_US);
      const rest = response.kind === "entries" ? continuationOf(request, response) : undefined;
      if (rest === undefined) sink.reply(requestId, response);
      else this.scan(rest, sink, requestId);
    });
  }

  /** Reads a page, which may be unfinished, and renews the lease of its snapshot. */
  read(request: Scan): ClientResponse {
    const leased = this.renew(request.snapshot!, request.shard, request.keyspace);
    if (leased === undefined) return GONE;
    const { gte, lt, snapshot, logMs } = leased;
    const as = { snapshot, now: logMs, deletedKeysMax: SKIPPED_KEYS_PER_STEP };
    return (
      unlessDamaged(() => readScanPage(this.#deps.buffer.reader(), gte, lt, request, as, NEVER_PAST)!) ??
      DAMAGED
    );
  }

  /**
   * Returns a snapshot that was opened for this shard and keyspace, and renews its lease. It covers the whole
   * engine.
   */
  renew(id: number, shard: ShardId | undefined, keyspace: KeyspaceId | undefined): Leased | undefined {
    const leased = this.#leased.get(id);
    if (leased === undefined || leased.shard !== shard || leased.keyspace !== keyspace) return undefined;
    leased.expiresMs = this.#deps.clock.nowMs() + leased.leaseMs;
    return leased;
  }

  /** Makes an existing snapshot end after `ms`, unless it is renewed. */
  shortenLease(id: number, ms: number): void {
    this.#leased.get(id)!.expiresMs = this.#deps.clock.nowMs() + ms;
  }

  /** Returns `false` if there is no such snapshot. */
  close(id: number): boolean {
    const leased = this.#leased.get(id);
    if (leased === undefined) return false;
    this.#leased.delete(id);
    leased.snapshot.release();
    return true;
  }

  closeAll(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const id of [...this.#leased.keys()]) this.close(id);
  }

  #closeExpired(): void {
    this.#timer = undefined;
    const nowMs = this.#deps.clock.nowMs();
    for (const [id, { expiresMs }] of this.#leased) if (expiresMs <= nowMs) this.close(id);
    if (this.#leased.size > 0)
      this.#timer = this.#deps.clock.timer(CHECK_EVERY_MS, () => this.#closeExpired());
  }
}

const NEVER_PAST = (): boolean => false;
