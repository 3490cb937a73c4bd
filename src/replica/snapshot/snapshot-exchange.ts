import {
  type GroupId,
  type LogIndex,
  logIndex,
  type NodeId,
  SYSTEM_GROUP,
  type Term,
} from "../../../protocol/ids.ts";
import type { GroupMessage, SnapshotAck, SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import type { PeerLinks } from "../../../protocol/peer/peer-network.ts";
import type { Clock, Log } from "../../env/env.ts";
import type { RaftStatus } from "../../raft/types.ts";
import type { StateMachine } from "../state/state-machine.ts";
import { CatchUp } from "./catch-up.ts";
import type { GroupSpace } from "./group-space.ts";
import type { SnapshotSizes } from "./snapshot-format.ts";
import type { SnapshotHead } from "./snapshot-head.ts";
import { SnapshotReceiver, type WholeSnapshot } from "./snapshot-receiver.ts";
import { type SenderDependencies, type SnapshotProgress, SnapshotSender } from "./snapshot-sender.ts";
import type { StreamBudget } from "./stream-budget.ts";

export interface ExchangeDependencies {
  readonly self: NodeId;
  readonly group: GroupId;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Pick<Log, "info" | "warn">;
  readonly machine: Pick<StateMachine, "checkDump">;
  readonly sizes: SnapshotSizes;
  readonly largeBytes: SenderDependencies["largeBytes"];
  /** `undefined` for the system group, which has no keys in the engine. */
  readonly space: GroupSpace | undefined;
  readonly budget: StreamBudget;
  /** Builds a snapshot's head: the state besides the keys, such as members and sessions. Can be costly. */
  readonly head: () => SnapshotHead;
  readonly send: (group: GroupId, message: GroupMessage) => void;
  readonly links: PeerLinks;
  /** See the constructor of `SnapshotReceiver`. */
  readonly wake: () => void;
  readonly isUntrusted?: SenderDependencies["isUntrusted"];
}

/** The status of another member of the group, as reported by the Raft core. */
type Replica = Pick<RaftStatus["replicas"][number], "node" | "active" | "state">;

/** The leader begins a new stream soon after each refusal, so `decline` refuses only this often. */
const DECLINE_MS = 5000;

export class SnapshotExchange {
  /** The last term in which a member needed a snapshot, and this replica's data was damaged or missing. */
  unreadableInTerm: Term | undefined;
  readonly #deps: ExchangeDependencies;
  readonly #receiver: SnapshotReceiver;
  #senders: SnapshotSender[] = [];
  /**
   * Members that need a snapshot and wait until `StreamBudget` allows another stream. None is listed twice.
   */
  #waiting: readonly NodeId[] = [];
  /** The members that are catching up after a snapshot. Allocated lazily, since most replicas send none. */
  #catchUps: Map<NodeId, CatchUp> | undefined;
  /**
   * The number of snapshot streams begun, which serves as the stream id. Ids repeat after a restart. This is
   * safe because streams are identified by id and term, and a restarted node never leads the same term again.
   */
  #begun = 0;
  #declinedMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ExchangeDependencies) {
    this.#deps = deps;
    this.#receiver = new SnapshotReceiver(
      deps.self,
      deps.space,
      (dump) => deps.machine.checkDump(dump),
      deps.wake,
    );
  }

  /**
   * Begins to send a snapshot to the node `to`. If this node already sends too many streams, `tick` begins
   * the stream later. Call this method only while the engine holds exactly the applied entries.
   *
   * An earlier stream to `to` is ended, because a receiver handles only one stream at a time.
   */
  begin(to: NodeId, term: Term): void {
    const { self, group, clock, space, sizes, budget, links, log, send } = this.#deps;
    for (const sender of this.#senders) if (sender.to === to) this.#end(sender);
    this.#waiting = this.#waiting.filter((node) => node !== to);
    // The snapshot of the system group is small, and the cluster may be unable to change without it.
    if (!budget.begin(group !== SYSTEM_GROUP)) {
      this.#waiting = [...this.#waiting, to];
      return;
    }
    const head = this.#deps.head();
    const sender = new SnapshotSender({
      self,
      to,
      term,
      head,
      space,
      sizes,
      budget,
      largeBytes: this.#deps.largeBytes,
      stream: ++this.#begun,
      send: (part) => send(group, part),
      isUntrusted: this.#deps.isUntrusted,
      isQueued: () => links.queuedBytes(to, group) > 0,
      roundTripMs: () => links.roundTripMs(to) ?? 0,
      nowMs: () => clock.nowMs(),
    });
    log.info("sends a snapshot", { group, to, index: head.index });
    this.#senders.push(sender);
    sender.fill();
  }

  /** Like `begin`, for a member that repeats its request until it has the whole snapshot. */
  offer(to: NodeId, term: Term): void {
    if (this.#deps.budget.hasRoom && !this.#senders.some((sender) => sender.to === to)) this.begin(to, term);
  }

  /**
   * Handles an acknowledgement. Returns the snapshot's index if the transfer is complete, "failed" if the
   * receiver refused it, and otherwise `undefined`.
   */
  acknowledged(ack: SnapshotAck): LogIndex | "failed" | undefined {
    const sender = this.#senders.find((candidate) => candidate.isAnsweredBy(ack));
    if (sender === undefined) return undefined;
    if (!ack.refused) sender.acknowledged(ack);
    if (!ack.refused && !sender.isDone) return undefined;
    this.#end(sender);
    if (ack.refused) return "failed";
    const { to: node, index } = sender;
    const { clock, sizes } = this.#deps;
    this.#catchUps ??= new Map();
    this.#catchUps.set(node, new CatchUp(index, sizes.giveUpMs, clock.nowMs()));
    return index;
  }

  /** Receives a part from a leader of the current term. Returns the snapshot when it is complete. */
  receive(part: SnapshotPart): WholeSnapshot | undefined {
    const { group, log, send } = this.#deps;
    const { ack, whole, fault } = this.#receiver.receive(part);
    if (fault !== undefined) {
      log.warn("refuses a snapshot", { group, from: part.from, part: part.part, reason: fault });
    }
    if (ack !== undefined) send(group, ack);
    return whole;
  }

  stopReceiving(): void {
    this.#receiver.forget();
  }

  /** Drops an incomplete stream from a leader before `term`, which frees its memory and disk space. */
  dropStreamBefore(term: Term): void {
    if ((this.#receiver.unfinishedTerm ?? term) < term) this.#receiver.forget();
  }

  /** See `SnapshotReceiver.takeFinished`. */
  takeFinished(): SnapshotPart | undefined {
    return this.#receiver.takeFinished();
  }

  /** See `SnapshotReceiver.isBusy`. */
  get isBusy(): boolean {
    return this.#receiver.isBusy;
  }

  refuse(part: SnapshotPart): void {
    this.#deps.send(this.#deps.group, this.#receiver.refuse(part));
  }

  /**
   * Drops a part of a snapshot that this replica cannot take for some time. A stream without any answer would
   * use up the leader's `StreamBudget` until it times out, and so hold up the snapshots of other groups.
   */
  decline(part: SnapshotPart): void {
    const nowMs = this.#deps.clock.nowMs();
    if (nowMs - this.#declinedMs < DECLINE_MS) return;
    this.#declinedMs = nowMs;
    this.refuse(part);
  }

  /**
   * Continues the running snapshot streams, and starts waiting ones. Returns the members to which sending has
   * failed.
   *
   * Call it only while the engine holds exactly the applied entries, because a new stream takes its snapshot
   * of the engine during this call.
   */
  tick(term: Term, replicas: readonly Replica[]): readonly NodeId[] {
    // A removed member does not respond. Its stream would use up the node's budget until it times out.
    for (const sender of this.#senders)
      if (!replicas.some(({ node }) => node === sender.to)) this.#end(sender);
    if (this.#senders.some(({ hasMetDamage }) => hasMetDamage)) this.unreadableInTerm = term;
    const givenUp = this.#senders.filter((sender) => !sender.tick());
    for (const sender of givenUp) this.#end(sender);
    const failed = givenUp.map(({ to }) => to);
    if (this.#waiting.length === 0 || !this.#deps.budget.hasRoom) return failed;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const to of waiting) {
      const replica = replicas.find(({ node }) => node === to);
      // The node was removed, or has caught up without a snapshot.
      if (replica?.state !== "snapshot") continue;
      // Only a few streams may run at once, so do not waste one on an unreachable member. The Raft core asks
      // for a snapshot again once the member is back.
      if (replica.active) this.begin(to, term);
      else failed.push(to);
    }
    return failed;
  }

  connected(node: NodeId): void {
    for (const sender of this.#senders) if (sender.to === node) sender.resend();
  }

  /** Ends all streams. To be called when this replica loses its leadership. */
  stopSending(): void {
    this.#waiting = [];
    for (const sender of [...this.#senders]) this.#end(sender);
  }

  get progress(): SnapshotProgress[] {
    return this.#senders.map(({ progress }) => progress);
  }

  /** Whether streams are in progress or waiting, so that `tick` must be called. */
  get isSending(): boolean {
    return this.#senders.length > 0 || this.#waiting.length > 0;
  }

  /**
   * Returns the oldest log index that the receivers of snapshots need, or `undefined` if there are none. A
   * member needs the entries after its snapshot to catch up, and would need another snapshot without them.
   * `replicas` holds the other members, and is empty on a follower.
   */
  oldestNeeded(
    replicas: readonly { readonly node: NodeId; readonly matchIndex: LogIndex }[],
    appliedIndex: LogIndex,
  ): LogIndex | undefined {
    const needed = this.#senders.map(({ index }) => index);
    for (const [node, catchUp] of this.#catchUps ?? []) {
      const replica = replicas.find((each) => each.node === node);
      if (replica && catchUp.update(replica.matchIndex, appliedIndex, this.#deps.clock.nowMs()))
        needed.push(catchUp.index);
      else this.#catchUps!.delete(node);
    }
    return needed.length === 0 ? undefined : logIndex(Math.min(...needed));
  }

  /**
   * Whether a member is receiving a snapshot or catching up after one. The leader balancer then leaves the
   * leadership here, because a new leader might have to send the snapshot again.
   */
  get hasLaggingReceiver(): boolean {
    return this.#senders.length > 0 || this.#catchUps?.values().some(({ isLagging }) => isLagging) === true;
  }

  #end(sender: SnapshotSender): void {
    sender.close();
    this.#senders = this.#senders.filter((other) => other !== sender);
    this.#deps.budget.end();
  }
}
