import { ByteWriter } from "../../../protocol/cbor.ts";
import { encodeObject } from "../../../protocol/cbor-object.ts";
import {
  type HoldGroup,
  type KeepMoment,
  MOMENT_LEASE_MS,
  MOMENT_PAGE,
  type MomentGroup,
  type ReadMoment,
} from "../../../protocol/client/moment-requests.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { NodeId, ShardId } from "../../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse } from "../../../protocol/messages.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import type { Clock, Log, Timer } from "../../env/env.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { FrozenSpace } from "../../replica/snapshot/frozen-space.ts";
import type { ReceiptsDump } from "../../replica/state/open-receipts.ts";
import type { Permissions } from "../../security/permissions.ts";
import { damageOf } from "../../storage/storage-error.ts";
import { WORK } from "../../time/kinds.ts";
import type { TimeBudget } from "../../time/time-budget.ts";
import { confirmLeadership, NO_LEADER } from "./leadership.ts";
import { readableKeys } from "./readable-keys.ts";

export interface KeptMomentsDependencies {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "nowMs" | "timer" | "endOfTurn">;
  readonly time: Pick<TimeBudget, "charge" | "defer">;
  readonly log: Log;
  readonly host: Pick<ReplicaHost, "replicaOf" | "handover">;
  /** The longest time for which a moment holds the writes of a group. */
  readonly holdMsMax: number;
}

export interface KeptGroup {
  readonly replica: Replica;
  readonly head: MomentGroup;
  readonly space: FrozenSpace;
  readonly receipts: ReceiptsDump;
}

interface Kept {
  readonly user: string;
  readonly groups: KeptGroup[];
  /** Each function lets the writes of one group continue. */
  readonly holds: (() => void)[];
  lease: Timer;
  isReading: boolean;
}

type Reply = (response: ClientResponse) => void;

/**
 * Each pins tables and memtables. The limit is per user, so that exports cannot keep a backup from starting.
 */
const MOMENTS_PER_USER_MAX = 8;
const POLL_MS = 1;
const SLICE_US = 50;

const DONE: ClientResponse = { kind: "boolean", value: true };
export const GONE = errorResponse(
  "SNAPSHOT_GONE",
  "there is no such snapshot here: its lease has ended, or the node has restarted",
);
const TOO_MANY = errorResponse(
  "OVERLOADED",
  `this node keeps snapshots for ${MOMENTS_PER_USER_MAX} exports or backups of this user already`,
);
const BUSY = errorResponse("OVERLOADED", "an earlier read of this snapshot is still running");
const SPLITTING = errorResponse("UNAVAILABLE", "a Raft group is splitting; try again");
const CHANGED = errorResponse(
  "UNAVAILABLE",
  "a Raft group has changed while the snapshots were taken; if the nodes are slow, raise --request-timeout-ms on them",
);
const LOCKED = errorResponse(
  "UNAVAILABLE",
  "a transaction across groups has not finished; flotilla doctor shows what it waits for",
);

/**
 * This node's part of each moment: the snapshots of the groups that it led when the moment was fixed. They
 * outlast a change of leader, and end with their lease or with the process.
 */
export class KeptMoments {
  readonly #deps: KeptMomentsDependencies;
  readonly #moments = new Map<number, Kept>();

  constructor(deps: KeptMomentsDependencies) {
    this.#deps = deps;
  }

  get count(): number {
    return this.#moments.size;
  }

  /** Call this method only on the leader. */
  hold(replica: Replica, request: HoldGroup, reply: Reply): void {
    const { clock, holdMsMax } = this.#deps;
    const { moment: id, user } = request;
    const ofUser = [...this.#moments].filter(([other, kept]) => other !== id && kept.user === user);
    const refusal = ofUser.length >= MOMENTS_PER_USER_MAX ? TOO_MANY : this.#faultOf(replica, request);
    if (refusal !== undefined) reply(refusal);
    else if (id === undefined) confirmLeadership(clock, replica, (error) => reply(error ?? DONE));
    else {
      const kept = this.#moments.get(id) ?? this.#begin(id, user);
      const { lastIndex, release } = replica.holdWrites();
      kept.holds.push(release);
      // Entries that cannot commit, as on a full disk, do not change the group.
      const giveUpMs = clock.nowMs() + holdMsMax / 2;
      const poll = (): void => {
        if (this.#moments.get(id) !== kept) reply(CHANGED);
        else if (replica.appliedIndex < lastIndex && clock.nowMs() < giveUpMs) clock.timer(POLL_MS, poll);
        else reply(this.#faultOf(replica, request) ?? this.#takeSnapshot(kept, replica));
      };
      clock.endOfTurn(poll);
    }
  }

  keep({ action, moment: id }: KeepMoment, reply: Reply): void {
    const kept = this.#moments.get(id);
    if (action === "release") {
      this.#close(id);
      reply(DONE);
    } else if (kept === undefined) reply(action === "confirm" ? CHANGED : GONE);
    else if (action === "confirm") void this.#confirm(id, kept).then(reply);
    else {
      // Before the confirmation, a longer lease would hold the writes for longer.
      if (kept.holds.length === 0) this.#renew(id, kept);
      reply(DONE);
    }
  }

  groupOf(id: number, shard: ShardId): KeptGroup | undefined {
    return this.#moments.get(id)?.groups.find(({ head }) => hasShard(head.shards, shard));
  }

  /** Answers within the time budget for background work. */
  read(request: ReadMoment, permissions: Permissions | undefined, reply: Reply): void {
    const { host, log, time } = this.#deps;
    const kept = this.#moments.get(request.moment);
    const group = this.groupOf(request.moment, request.from.shard);
    if (kept === undefined || group === undefined || kept.isReading) {
      reply(group === undefined ? GONE : BUSY);
      return;
    }
    kept.isReading = true;
    // The request's bytes may point into the received frame.
    const from = { ...request.from, key: new Uint8Array(request.from.key) };
    const selection = { id: request.id, prefix: new Uint8Array(request.prefix), from };
    const reading = readableKeys(group.space, group.head.clockMs, selection, permissions);
    const runSlice = (): ClientResponse | undefined => {
      if (this.#moments.get(request.moment) !== kept) {
        reading.return(undefined as never);
        return GONE;
      }
      time.charge(SLICE_US);
      try {
        const step = reading.next();
        if (!step.done) return undefined;
        const writer = new ByteWriter(step.value.rows.length + 1024);
        MOMENT_PAGE.encode(writer, step.value);
        return { kind: "value", value: writer.view(), ageMs: 0 };
      } catch (error) {
        // After GONE, the client asks for a new moment, in which the next leader has a part.
        const mayRetry = damageOf(error) !== undefined && host.handover.hasSuccessor(group.replica);
        return mayRetry ? GONE : failureResponse(error, log);
      }
    };
    const schedule = (): void =>
      time.defer(WORK.background, () => {
        const response = runSlice();
        kept.isReading = response === undefined;
        if (response === undefined) schedule();
        else reply(response);
      });
    schedule();
  }

  closeAll(): void {
    for (const id of [...this.#moments.keys()]) this.#close(id);
  }

  /** Until its confirmation, a moment has only a short lease, which also limits the hold. */
  #begin(id: number, user: string): Kept {
    const lease = this.#deps.clock.timer(this.#deps.holdMsMax, () => this.#close(id));
    const kept: Kept = { user, groups: [], holds: [], lease, isReading: false };
    this.#moments.set(id, kept);
    return kept;
  }

  #faultOf(replica: Replica, { shard, end }: Pick<HoldGroup, "shard" | "end">): ErrorResponse | undefined {
    if (this.#deps.host.replicaOf(shard) !== replica || !replica.isLeader) return NO_LEADER;
    return replica.shards.first === shard && replica.shards.end === end ? undefined : SPLITTING;
  }

  #takeSnapshot(kept: Kept, replica: Replica): ClientResponse {
    const { shards, appliedIndex: index, logTimeMs } = replica;
    const { revision, receipts } = replica.machine!.data;
    const head = { node: this.#deps.self, shards, index, logTimeMs, revision, ...replica.currentTime() };
    kept.groups.push({ replica, head, space: replica.space!.freeze(), receipts: receipts.dump() });
    return { kind: "value", value: new Uint8Array(encodeObject(head)), ageMs: 0 };
  }

  /**
   * Only this check makes the snapshots one moment. The hold and the pause of the coordinator merely let it
   * succeed under load, so they may end at any time.
   */
  async #confirm(id: number, kept: Kept): Promise<ClientResponse> {
    const checks = kept.groups.map((group) => {
      const { promise, resolve } = Promise.withResolvers<ErrorResponse | undefined>();
      const fault = this.#changeOf(group);
      if (fault !== undefined) return fault;
      confirmLeadership(this.#deps.clock, group.replica, (error) => resolve(error ?? this.#changeOf(group)));
      return promise;
    });
    const fault = (await Promise.all(checks)).find((error) => error !== undefined);
    if (fault !== undefined || this.#moments.get(id) !== kept) return fault ?? CHANGED;
    for (const release of kept.holds.splice(0)) release();
    this.#renew(id, kept);
    return DONE;
  }

  /** A locked key may belong to a transaction that is acknowledged, or that another group has applied. */
  #changeOf({ replica, head: { shards, revision } }: KeptGroup): ErrorResponse | undefined {
    const fault = this.#faultOf(replica, { shard: shards.first, end: shards.end });
    if (fault !== undefined) return fault;
    const { data, locks } = replica.machine!;
    if (data.revision !== revision) return CHANGED;
    return locks.isEmpty ? undefined : LOCKED;
  }

  #renew(id: number, kept: Kept): void {
    kept.lease.cancel();
    kept.lease = this.#deps.clock.timer(MOMENT_LEASE_MS, () => this.#close(id));
  }

  #close(id: number): void {
    const kept = this.#moments.get(id);
    if (kept === undefined) return;
    this.#moments.delete(id);
    kept.lease.cancel();
    for (const release of kept.holds) release();
    for (const { space } of kept.groups) space.release();
  }
}
