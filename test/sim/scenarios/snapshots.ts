import type { GroupId, NodeId, ShardId } from "../../../protocol/ids.ts";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import type { GroupMessage, SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedFaults } from "../faults/faults.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { LinkState, MemoryNetwork } from "../world/network.ts";

export interface InterruptedSnapshotsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: MemoryNetwork;
  readonly machines: readonly SimulatedMachine[];
  readonly shards: number;
  /** All faults end at this time. */
  readonly untilMs: number;
  /** How long a leader keeps up a snapshot stream that makes no progress. */
  readonly giveUpMs: number;
  readonly faults: Pick<SimulatedFaults, "end">;
  /** Called with each event, for the trace. */
  readonly trace: (event: string) => void;
}

/** How often a condition is checked. */
const LOOK_MS = 25;
/** Longest time for which a node is cut off so that the others compact the entries that it lacks. */
const BEHIND_MS_MAX = 3500;
/**
 * Longest wait for a stream to reach the part at which it is interrupted, and for its receiver to catch up
 * afterwards.
 */
const STREAM_MS_MAX = 1500;
/** Most interruptions hit one of the first parts, since many streams are short. */
const EARLY_PARTS = 6;
const PARTS_MAX = 16;
/** A leader with a longer timeout does not abandon a stream within a run. */
const PATIENT_MS = 5000;
/** Longest time until the next node is cut off. */
const REST_MS_MAX = 300;

/** A stream that is interrupted once it reaches a part. */
interface Awaited {
  readonly to: string;
  readonly part: number;
  readonly reached: (from: NodeId | undefined) => void;
}

/**
 * Causes snapshot streams, and interrupts them. One node after the other is cut off until the leader's log no
 * longer reaches back to what the node lacks, and is then reconnected. When its stream reaches a chosen part,
 * messages are lost, or the sender or the receiver crashes or is cut off, or the leader transfers its
 * leadership. So streams resume after a disconnect, and new streams follow abandoned ones, from the same
 * leader or another. Their content differs, because clients write and delete all the time.
 */
export class InterruptedSnapshots {
  readonly #options: InterruptedSnapshotsOptions;
  #awaited: Awaited | undefined;
  /** By group, sender and receiver: the last part sent. */
  readonly #sent = new Map<string, Pick<SnapshotPart, "term" | "stream" | "part">>();

  constructor(options: InterruptedSnapshotsOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { random } = this.#options;
    while (!this.#isOver) {
      await this.#sleep(random.float() * REST_MS_MAX);
      const shard = shardId(random.below(this.#options.shards));
      const behind = this.#chooseFollower(shard);
      if (behind === undefined || this.#isOver) continue;
      if (random.below(3) === 0) this.#putBoundaryKeys();
      await this.#breakStreamTo(behind, shard);
    }
  }

  /** Writes the shortest and the longest legal key, so that snapshots have to carry them. */
  #putBoundaryKeys(): void {
    const value = new Uint8Array(0);
    for (const key of [new Uint8Array(0), new Uint8Array(KEY_BYTES_MAX)]) {
      const put = { kind: "put", stamp: NO_SESSION, key, value, condition: "always" } as const;
      // Only the leader accepts the put. The small forwarding queues of a simulated node would refuse it.
      for (const machine of this.#options.machines) machine.execute(put, "redirect");
    }
  }

  /** Called for each Raft message before it is sent. */
  onMessage(group: GroupId, message: GroupMessage): void {
    if (message.kind !== "snapshotPart") return;
    this.#noteResumption(group, message);
    const awaited = this.#awaited;
    if (awaited === undefined || message.to !== awaited.to || message.part < awaited.part) return;
    this.#awaited = undefined;
    awaited.reached(message.from);
  }

  /** Records in the trace that a stream resumed: it repeats a part that was sent before. */
  #noteResumption(group: GroupId, { from, to, term, stream, part }: SnapshotPart): void {
    const key = `${group} ${from} ${to}`;
    const known = this.#sent.get(key);
    const isKnown = known?.term === term && known.stream === stream;
    if (isKnown && part <= known.part) {
      this.#options.trace(`${from} resumes its snapshot to ${to} at part ${part}`);
    }
    this.#sent.set(key, { term, stream, part });
  }

  get #isOver(): boolean {
    return this.#options.clock.nowMs() >= this.#options.untilMs;
  }

  async #breakStreamTo(behind: SimulatedMachine, shard: ShardId): Promise<void> {
    const { random, trace } = this.#options;
    trace(`${behind.name} is cut off until it needs a snapshot`);
    // Bytes on a stalled link arrive later, and may be all that the node needs.
    this.#link(behind, random.below(4) === 0 ? "stalled" : "refused");
    await this.#until(() => this.#needsSnapshot(behind, shard), BEHIND_MS_MAX);
    if (random.below(2) === 0) this.#lose(random.float() * STREAM_MS_MAX);
    const part = 1 + random.below(random.below(3) > 0 ? EARLY_PARTS : PARTS_MAX);
    const sender = await this.#streamReaches(behind, part);
    if (sender !== undefined && !this.#isOver) {
      // Sometimes the resumed stream, or the one that follows, is interrupted as well.
      await this.#interrupt(sender, behind);
      while (random.below(2) === 0 && !this.#isOver) {
        const next = await this.#streamReaches(behind, 1 + random.below(EARLY_PARTS));
        if (next === undefined) break;
        await this.#interrupt(next, behind);
      }
    }
    await this.#until(() => !this.#needsSnapshot(behind, shard), STREAM_MS_MAX);
  }

  /**
   * Reconnects a node, and waits until a snapshot stream to it reaches a part. Resolves to the stream's
   * sender.
   */
  #streamReaches(behind: SimulatedMachine, part: number): Promise<SimulatedMachine | undefined> {
    const { machines, clock } = this.#options;
    const { promise, resolve } = Promise.withResolvers<NodeId | undefined>();
    const awaited: Awaited = { to: behind.name, part, reached: resolve };
    this.#awaited = awaited;
    this.#link(behind, "open");
    clock.timer(STREAM_MS_MAX, () => {
      if (this.#awaited === awaited) this.#awaited = undefined;
      resolve(undefined);
    });
    return promise.then((from) => machines.find(({ name }) => name === from));
  }

  async #interrupt(sender: SimulatedMachine, receiver: SimulatedMachine): Promise<void> {
    const { random, network, faults, giveUpMs, trace } = this.#options;
    const interruption = INTERRUPTIONS[random.below(INTERRUPTIONS.length)]!;
    trace(`${sender.name} streams to ${receiver.name}: ${interruption}`);
    const briefMs = random.float() * 600;
    // Long enough for the others to elect a leader, and for that leader to commit something.
    const longMs = 1200 + random.float() * 1500;
    if (interruption === "parts are lost") this.#lose(briefMs);
    else if (interruption === "the connection breaks") {
      network.breakConnections(sender.name, receiver.name, random.below(2) === 0 ? "both" : "one");
    } else if (interruption === "the receiver is cut off") await this.#away(receiver, briefMs);
    // Otherwise the leader abandons the stream and starts another. Leaders with long timeouts send late parts
    // instead.
    else if (interruption === "the stream is abandoned")
      await this.#away(receiver, giveUpMs > PATIENT_MS ? longMs : giveUpMs + briefMs);
    else if (interruption === "the sender is cut off") await this.#away(sender, longMs);
    else if (interruption === "the sender crashes") faults.end(sender);
    else if (interruption === "the receiver crashes") faults.end(receiver);
    else {
      const others = this.#options.machines.filter((machine) => machine !== sender && machine !== receiver);
      const to = nodeId(others[random.below(others.length)]!.name);
      sender.execute({ kind: "transferLeader", to, shard: undefined, forwarded: false }, "redirect");
    }
  }

  async #away(machine: SimulatedMachine, durationMs: number): Promise<void> {
    this.#link(machine, "stalled");
    await this.#until(() => false, durationMs);
    this.#link(machine, "open");
  }

  /** Loses some of the Raft messages for a while. */
  #lose(durationMs: number): void {
    const { network, random, clock } = this.#options;
    // So few that leaders keep their leadership.
    const percent = 3 + random.below(20);
    if (this.#isOver) return;
    network.lossPercent = percent;
    clock.timer(durationMs, () => {
      if (!this.#isOver) network.lossPercent = 0;
    });
  }

  /** A follower of a shard that has a leader and a majority without this follower. */
  #chooseFollower(shard: ShardId): SimulatedMachine | undefined {
    const { machines, random } = this.#options;
    const leader = this.#leaderOf(shard);
    const holders = machines.filter((machine) => machine.describe(shard, 0) !== undefined);
    const followers = holders.filter((machine) => machine !== leader);
    if (leader === undefined || followers.length < 2) return undefined;
    return followers[random.below(followers.length)];
  }

  #leaderOf(shard: ShardId): SimulatedMachine | undefined {
    return this.#options.machines.find((machine) => machine.describe(shard, 0)?.role === "leader");
  }

  /** Whether the leader's log no longer has entries that the follower lacks. */
  #needsSnapshot(behind: SimulatedMachine, shard: ShardId): boolean {
    const leader = this.#leaderOf(shard)?.describe(shard, 0);
    const follower = behind.describe(shard, 0);
    return leader !== undefined && follower !== undefined && leader.firstIndex > follower.lastIndex + 1;
  }

  /** Sets the links between a machine and all others. `SimulatedFaults.heal` reopens them at the end. */
  #link(machine: SimulatedMachine, state: LinkState): void {
    if (this.#isOver) return;
    this.#options.network.setLinks(machine.name, this.#options.machines, state);
  }

  /** Waits until `condition` holds, for at most `limitMs`, and not beyond the end of the faults. */
  async #until(condition: () => boolean, limitMs: number): Promise<void> {
    const deadlineMs = this.#options.clock.nowMs() + limitMs;
    while (!this.#isOver && this.#options.clock.nowMs() < deadlineMs && !condition()) {
      await this.#sleep(LOOK_MS);
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}

/**
 * How a stream is interrupted. Most streams are abandoned: only then is half of a stream left on a running
 * receiver.
 */
const INTERRUPTIONS = [
  "parts are lost",
  "the connection breaks",
  "the receiver is cut off",
  "the stream is abandoned",
  "the stream is abandoned",
  "the stream is abandoned",
  "the sender is cut off",
  "the sender crashes",
  "the receiver crashes",
  "the sender transfers its leadership",
] as const;
