import { sizeOfStep } from "../../../../protocol/client/call-codec.ts";
import { type GroupMap, ONE_GROUP, SEVERAL_GROUPS } from "../cluster/group-map.ts";
import type { CommandContext } from "../context.ts";
import { ConflictTracker } from "./conflicts.ts";
import { GroupQueue } from "./group-queue.ts";
import type { PendingCommand } from "./pending-command.ts";
import { sendsPipelines } from "./plan.ts";
import type { ReplyQueue } from "./reply-queue.ts";

/**
 * How a command is sent:
 *
 * - `direct`: at once, in a request of its own.
 * - `lone`: like `direct`, for the connection's only command. Its keys need not be tracked until another
 *   command arrives.
 * - `queued`: through the queue of its Raft group, in a pipeline with its neighbors.
 * - `coordinated`: through the queue for the coordinator.
 */
export type Route = "lone" | "direct" | "queued" | "coordinated";

/** A connection reads no further command while this many bytes wait in its queues. */
const WAITING_BYTES_MAX = 2 * 1024 * 1024;

/**
 * Decides when the commands of one connection are sent, so that they take effect on each key in their order.
 * Requests in flight may overtake each other, for example when one of them is retried after a failover.
 * Sending one command at a time would be correct, but would cost a commit for each command.
 *
 * From feature level 3, a write to one Raft group goes through a `GroupQueue`, and so does a read that
 * depends on a queued write. Every other command is sent directly, once no pending command conflicts with it.
 * A connection's only pending command skips the queue if no more input is buffered, and its keys are tracked
 * only if a second command arrives.
 *
 * Steps across groups go through one more queue, for the coordinator. A command that may share a key with
 * such a step joins the same queue if `suitsCoordinator` accepts it, and otherwise waits for the step's
 * reply. Outside that queue, a read across groups is never in flight together with another read of the same
 * key.
 *
 * A script goes to the group of its declared keys, and from there to the coordinator if it uses keys of other
 * groups. While a script that may use such keys is pending, the connection sends nothing to other groups.
 *
 * After a split, new commands wait until the pending commands have finished in their old queue. That queue
 * may now hold keys of two groups. Each of its pipelines goes to the group of the first key, and that group's
 * leader executes only the steps before the first key of another group.
 */
export class Scheduler {
  /** Whether writes go through a `GroupQueue`. The value changes only while no command is pending. */
  usesQueues = false;
  readonly #client: Pick<CommandContext, "database" | "server">;
  readonly #replies: ReplyQueue;
  readonly #direct: ConflictTracker;
  readonly #queued: ConflictTracker;
  #coordinated: ConflictTracker | undefined;
  /**
   * The number of commands in the coordinator's queue that span groups. A single-group command may join that
   * queue only while the number is above 0. Otherwise single-group commands could follow one another to the
   * coordinator forever.
   */
  #spanning = 0;
  /** The pending reads that span groups and were sent without a queue. */
  #spanningReads: Set<PendingCommand> | undefined;
  /**
   * The number of pending scripts and EXECs that were sent to the group `#soleGroup`, but may also use keys
   * of other groups. Until they have replied, the connection sends nothing to any other group.
   */
  #mayLeave = 0;
  #soleGroup = 0;
  /**
   * The queues, indexed by group, followed by the coordinator's queue. A queue exists only while it has
   * commands.
   */
  readonly #queues: (GroupQueue | undefined)[] = [];
  readonly #ready: GroupQueue[] = [];
  /**
   * The map from keys to groups by which the pending commands were routed. After a split, it is replaced only
   * once no command is pending.
   */
  #groups = ONE_GROUP;
  #waitingBytes = 0;
  /** A pending command that must run alone, such as BLPOP. All later commands wait for its reply. */
  #barrier: PendingCommand | undefined;
  #lone: PendingCommand | undefined;

  constructor(client: Pick<CommandContext, "database" | "server">, replies: ReplyQueue) {
    this.#client = client;
    this.#replies = replies;
    this.#direct = this.#newTracker("direct");
    this.#queued = this.#newTracker("queued");
  }

  get isFull(): boolean {
    return this.#waitingBytes > WAITING_BYTES_MAX;
  }

  get hasBarrier(): boolean {
    return this.#barrier !== undefined;
  }

  get hasPipeline(): boolean {
    return this.#ready.length > 0;
  }

  /**
   * Returns how to send the connection's next command, or `undefined` if it must wait. `isLast` is true if no
   * more input is buffered. Must not be called while `hasBarrier` is true.
   */
  routeOf(next: PendingCommand, groups: GroupMap, isLast: boolean): Route | undefined {
    const isAlone = this.#replies.isEmpty;
    if (isAlone) {
      this.usesQueues = sendsPipelines(this.#client);
      this.#groups = groups;
      if (isLast) return "lone";
    } else if (groups !== this.#groups) return undefined;
    if (this.#lone !== undefined) this.#adopt(this.#lone);
    switch (next.access) {
      case "none":
        return "direct";
      case "afterWrites":
        return this.#direct.hasWrites || this.#queued.hasWrites || this.#coordinated?.hasWrites
          ? undefined
          : "direct";
      case "barrier":
        return isAlone ? "direct" : undefined;
      default:
        if (this.#direct.conflictsWith(next) || this.#mayOvertakeWrite(next)) return undefined;
        if (next.plan === "coordinated" || this.#coordinated?.sharesKeyWith(next))
          return this.#mayJoinCoordinator(next) ? "coordinated" : undefined;
        if (this.#mayMeetInOtherGroup(next)) return undefined;
        if (next.writes && this.#canQueue(next)) return "queued";
        if (this.#mayOvertakeRead(next)) return undefined;
        if (!this.#queued.sharesKeyWith(next)) return "direct";
        return this.#canQueue(next) && !this.#direct.sharesKeyWith(next) ? "queued" : undefined;
    }
  }

  /** Tracks a command that was sent without a queue and has not replied yet. */
  track(pending: PendingCommand, route: Route): void {
    if (pending.access === "barrier") this.#barrier = pending;
    else if (route === "lone") this.#lone = pending;
    else if (pending.access !== "none" && pending.access !== "afterWrites") {
      this.#direct.add(pending);
      this.#confine(pending);
      if (!pending.writes && (pending.plan === "doubleRead" || pending.plan === "coordinated")) {
        this.#spanningReads ??= new Set();
        this.#spanningReads.add(pending);
      }
    }
  }

  enqueue(pending: PendingCommand, route: "queued" | "coordinated"): void {
    if (route === "queued") {
      this.#queued.add(pending);
      this.#confine(pending);
    } else {
      if (this.groupOf(pending) === SEVERAL_GROUPS) this.#spanning++;
      else pending.isGuest = true;
      pending.plan = "coordinated";
      this.#coordinated ??= this.#newTracker(route);
      this.#coordinated.add(pending);
    }
    const queues = this.#queues;
    const index = this.#queueIndexOf(pending);
    while (queues.length <= index) queues.push(undefined);
    if (queues[index] === undefined) {
      queues[index] = new GroupQueue(pending);
      this.#ready.push(queues[index]);
    } else queues[index].add(pending);
    pending.bytes = sizeOfStep(pending.step);
    this.#waitingBytes += pending.bytes;
  }

  /** Takes the next pipeline from a queue that is ready to send. */
  takePipeline(): readonly PendingCommand[] {
    const queue = this.#ready.pop()!;
    const groups = this.#client.server.cluster.groupsOf(this.#client.database);
    const pipeline = groups === this.#groups ? queue.take() : queue.takeAfterSplit(groups);
    for (const { bytes } of pipeline) this.#waitingBytes -= bytes;
    return pipeline;
  }

  /**
   * Requeues the rest of a pipeline of which the leader has executed only the first commands. Call it before
   * those first commands reply, or the queue could send later commands ahead of `rest`.
   */
  putBack(rest: readonly PendingCommand[]): void {
    for (const { bytes } of rest) this.#waitingBytes += bytes;
    this.#queues[this.#queueIndexOf(rest[0]!)]!.putBack(rest);
  }

  replied(pending: PendingCommand): void {
    if (pending.mayLeaveGroup && goesToGroups(pending)) this.#mayLeave--;
    if (pending === this.#lone) this.#lone = undefined;
    else if (pending === this.#barrier) this.#barrier = undefined;
    else if (pending.route === "direct") {
      this.#direct.remove(pending);
      this.#spanningReads?.delete(pending);
    } else if (pending.route !== undefined) {
      const index = this.#queueIndexOf(pending);
      if (pending.route === "coordinated" && pending.group === SEVERAL_GROUPS) this.#spanning--;
      (pending.route === "queued" ? this.#queued : this.#coordinated!).remove(pending);
      const queue = this.#queues[index]!;
      queue.replied();
      if (queue.isReady) this.#ready.push(queue);
      else if (queue.isEmpty) this.#queues[index] = undefined;
    }
  }

  /**
   * Starts to track the keys of `lone`, a command that was sent alone, because a second command has arrived
   * before the reply. A write is registered as its queue's pipeline in flight, so that later writes wait
   * behind it. The result of `takePipeline` is ignored, because `lone` was already sent.
   */
  #adopt(lone: PendingCommand): void {
    this.#lone = undefined;
    if (lone.writes && (lone.plan === "coordinated" || this.#canQueue(lone))) {
      this.enqueue(lone, lone.plan === "coordinated" ? "coordinated" : "queued");
      this.takePipeline();
    } else this.track(lone, "direct");
  }

  #confine(pending: PendingCommand): void {
    if (!pending.mayLeaveGroup) return;
    this.#mayLeave++;
    this.#soleGroup = this.groupOf(pending);
  }

  /**
   * Whether `next` must wait because of a script or EXEC that may use keys of several groups. Those keys are
   * not known in advance, so the script or EXEC is never in flight together with a command for another group.
   */
  #mayMeetInOtherGroup(next: PendingCommand): boolean {
    if (this.#mayLeave > 0) return this.groupOf(next) !== this.#soleGroup;
    if (!next.mayLeaveGroup) return false;
    const group = this.groupOf(next);
    return this.#replies.some((other) => goesToGroups(other) && this.groupOf(other) !== group);
  }

  #mayJoinCoordinator(next: PendingCommand): boolean {
    const isStep = next.plan === "coordinated" || (this.#spanning > 0 && suitsCoordinator(next));
    return isStep && !this.#queued.sharesKeyWith(next) && !this.#direct.sharesKeyWith(next);
  }

  #queueIndexOf({ route, group }: PendingCommand): number {
    return route === "coordinated" ? this.#groups.count : group!;
  }

  #newTracker(route: NonNullable<PendingCommand["route"]>): ConflictTracker {
    const replies = this.#replies;
    return new ConflictTracker(route, { some: replies.some.bind(replies), groupOf: this.groupOf.bind(this) });
  }

  /**
   * Whether `next` writes a key that a directly sent write in flight may also write. `next` must then wait.
   * Otherwise the earlier write could be retried, and take effect after `next`.
   */
  #mayOvertakeWrite(next: PendingCommand): boolean {
    const mayBeRetried = next.writes && this.#client.database?.mode !== "quorum";
    return mayBeRetried && this.#direct.hasWrites && this.#direct.sharesKeyWith(next);
  }

  #mayOvertakeRead(next: PendingCommand): boolean {
    const spans = next.plan === "doubleRead" || (this.#spanningReads?.size ?? 0) > 0;
    return spans && this.#direct.sharesKeyWith(next);
  }

  #canQueue(pending: PendingCommand): boolean {
    const isStep = pending.plan === "step" || pending.plan === "native";
    return this.usesQueues && isStep && this.groupOf(pending) !== SEVERAL_GROUPS;
  }

  groupOf(pending: PendingCommand): number {
    pending.group ??= pending.groupIn(this.#groups);
    return pending.group;
  }
}

function goesToGroups({ route }: PendingCommand): boolean {
  return route === "direct" || route === "queued";
}

/**
 * Whether a single-group command may go through the coordinator, whose size limits are lower
 * than a group's. For example, LRANGE and RENAME do not qualify, because they may read whole collections.
 */
function suitsCoordinator({ plan, command, keys, homeKey, writes }: PendingCommand): boolean {
  if (plan === "local" || plan === "parts") return false;
  return command.translate !== undefined || homeKey !== undefined || (writes && keys === undefined);
}
