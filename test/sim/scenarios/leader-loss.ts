import { type GroupId, groupId, nodeId, shardId } from "../../../protocol/ids.ts";
import type { GroupLogStatus } from "../../../protocol/messages.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { StateChecks } from "../checks/state-checks.ts";
import type { SimulatedFaults } from "../faults/faults.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { LinkState, MemoryNetwork } from "../world/network.ts";

export interface LeaderLossOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: MemoryNetwork;
  /** Three machines, all of which hold the only shard. */
  readonly machines: readonly SimulatedMachine[];
  /** All faults end at this time. */
  readonly untilMs: number;
  readonly hasLeases: boolean;
  readonly faults: () => Pick<SimulatedFaults, "end" | "bringUp">;
  readonly checks: Pick<StateChecks, "commitOf" | "answeredRead">;
  /** Called with each event, for the trace. */
  readonly trace: (event: string) => void;
  readonly fail: (problem: string) => void;
}

const SHARD = shardId(0);
const GROUP: GroupId = groupId(SHARD + 1);
const KEY = utf8("k");
/** How often the leader gets a read. */
const READ_MS = 5;
/** How far clocks drift apart: almost as far as leases allow. */
const DRIFT = 0.098;
/** By then a leader without followers must have stepped down, even by the slowest clock. */
const NOTICED_MS = 750;
/** By then a follower without a leader must have asked for votes, by an accurate clock. */
const ASKED_MS = 1100;
/** Longest duration of one step. */
const STEP_MS = 2800;
const REST_MS_MAX = 400;

/** The roles of the three nodes in one step. */
interface Roles {
  readonly leader: SimulatedMachine;
  readonly term: number;
  /** The followers: `witness` usually stays connected to the leader, `rival` does not. */
  readonly witness: SimulatedMachine;
  readonly rival: SimulatedMachine;
}

/**
 * Leaders lose their leadership, or must keep it, in the most difficult ways. A leader is cut off while its
 * clock is slow and the others' clocks are fast. It is cut off while it transfers its leadership. A follower
 * that does not hear the leader asks for the vote of one that does, or that has just restarted. All the while
 * the leader gets lease reads, and none may be stale.
 *
 * Few other faults happen in these runs, so more can be checked: no node is elected while a majority hears
 * the leader, a leader without followers steps down, and a follower without a leader asks for votes in time.
 */
export class LeaderLoss {
  readonly #options: LeaderLossOptions;
  /** By node: when it last asked for votes. */
  readonly #campaignedAtMs = new Map<string, number>();
  /** The last term whose leader sent `TimeoutNow`. */
  #lastTransfer = 0;
  #onTransfer: (() => void) | undefined;

  constructor(options: LeaderLossOptions) {
    this.#options = options;
  }

  /** Called for each Raft message before it is sent. */
  onMessage(group: GroupId, message: GroupMessage): void {
    if (group !== GROUP) return;
    if (message.kind === "vote") this.#campaignedAtMs.set(message.from, this.#options.clock.nowMs());
    if (message.kind !== "timeoutNow") return;
    this.#lastTransfer = message.term;
    this.#onTransfer?.();
  }

  start(): void {
    this.#run();
  }

  async #run(): Promise<void> {
    const { random, clock, untilMs, machines } = this.#options;
    const steps = [this.#cutOff, this.#transfer, this.#restartWitness, this.#cutOffRival, this.#returnLate];
    for (;;) {
      await this.#sleep(100 + random.float() * REST_MS_MAX);
      if (clock.nowMs() + STEP_MS > untilMs) return;
      const step = steps[random.below(steps.length)]!;
      const log = machines.map((machine) => this.#log(machine));
      const leader = log.findIndex((one) => one?.role === "leader");
      const isCalm = log.every((one) => one !== undefined && one.leader === log[leader]?.node);
      if (leader < 0 || !isCalm) continue;
      const others = machines.filter((_, number) => number !== leader);
      const first = random.below(2);
      const [witness, rival] = [others[first]!, others[1 - first]!];
      // So that the leader has a lease.
      this.#read(machines[leader]!);
      await this.#sleep(60 + random.float() * 60);
      await step({ leader: machines[leader]!, term: log[leader]!.term, witness, rival });
      for (const machine of machines) machine.drift(1);
    }
  }

  /** The leader is cut off from both followers. */
  readonly #cutOff = async ({ leader, witness, rival, term }: Roles): Promise<void> => {
    const { hasLeases, trace } = this.#options;
    trace(`${leader.name} is cut off while it leads`);
    if (hasLeases) {
      leader.drift(1 - DRIFT);
      for (const other of [witness, rival]) other.drift(1 + DRIFT);
    }
    const { process } = leader;
    this.#links([leader], [witness, rival], "stalled");
    await this.#readFor(leader, NOTICED_MS);
    const log = this.#log(leader);
    const mayWait = excuses(leader, witness) || excuses(leader, rival);
    if (!mayWait && leader.process === process && log?.role === "leader" && log.term === term)
      this.#options.fail(
        `${leader.name} still leads in term ${term} after hearing no follower for ${NOTICED_MS} ms`,
      );
    this.#links([leader], [witness, rival], "open");
  };

  /** The leader transfers its leadership, and receives nothing from then on. */
  readonly #transfer = async ({ leader, witness, rival }: Roles): Promise<void> => {
    const { network, trace } = this.#options;
    const set = (to: LinkState): void => {
      for (const other of [witness, rival]) network.setLink(other.name, leader.name, to);
    };
    this.#onTransfer = () => {
      trace(`${leader.name} transfers its leadership, and receives nothing`);
      set("stalled");
      this.#onTransfer = undefined;
    };
    leader.execute(
      { kind: "transferLeader", to: this.#log(rival)!.node, shard: SHARD, forwarded: false },
      "redirect",
    );
    await this.#readFor(leader, NOTICED_MS);
    this.#onTransfer = undefined;
    set("open");
  };

  /**
   * The rival does not hear the leader. The witness does, but has restarted by the time the rival asks for
   * its vote.
   */
  readonly #restartWitness = async ({ leader, witness, rival }: Roles): Promise<void> => {
    const { random, faults, trace } = this.#options;
    this.#links([rival], [leader], "stalled");
    await this.#readFor(leader, 400 + random.float() * 500);
    trace(`${witness.name} restarts, and ${leader.name} is cut off`);
    this.#links([witness], [leader], "stalled");
    faults().end(witness);
    faults().bringUp(witness);
    await this.#readFor(leader, NOTICED_MS);
    this.#links([witness, rival], [leader], "open");
  };

  /** The rival does not hear the leader, but the witness does: the leader must keep its leadership. */
  readonly #cutOffRival = async ({ leader, witness, rival, term }: Roles): Promise<void> => {
    const { trace, fail } = this.#options;
    trace(`${rival.name} does not hear ${leader.name}, but ${witness.name} does`);
    const processes = [leader, witness].map(({ process }) => process);
    this.#links([rival], [leader], "stalled");
    await this.#readFor(leader, 2 * ASKED_MS);
    const log = this.#log(leader);
    const isSame = [leader, witness].every(({ process }, number) => process === processes[number]);
    if (
      isSame &&
      this.#lastTransfer < term &&
      log !== undefined &&
      (log.term !== term || log.role !== "leader")
    )
      fail(`${leader.name}, which ${witness.name} heard all the time, lost its leadership in term ${term}`);
    this.#links([rival], [leader], "open");
  };

  /**
   * The rival returns just when the leader is cut off. Its log is too short to be elected, but it asks for
   * votes all the same.
   */
  readonly #returnLate = async ({ leader, witness, rival }: Roles): Promise<void> => {
    const { clock, random, trace, fail } = this.#options;
    this.#links([rival], [leader, witness], "stalled");
    await this.#sleep(400 + random.float() * 600);
    trace(`${rival.name} returns as ${leader.name} is cut off`);
    this.#links([rival], [witness], "open");
    this.#links([leader], [witness, rival], "stalled");
    const fromMs = clock.nowMs();
    const { process } = witness;
    await this.#sleep(ASKED_MS);
    const log = this.#log(witness);
    const hasAsked = (this.#campaignedAtMs.get(witness.name) ?? 0) >= fromMs;
    const follows = log?.leader !== undefined && log.leader !== this.#log(leader)?.node;
    if (
      witness.process === process &&
      log !== undefined &&
      !hasAsked &&
      !follows &&
      !excuses(witness, leader)
    )
      fail(`${witness.name} has heard no leader for ${ASKED_MS} ms, and has not asked for votes`);
    this.#links([leader], [witness, rival], "open");
  };

  /** Sends lease reads to `machine` all the time. */
  async #readFor(machine: SimulatedMachine, durationMs: number): Promise<void> {
    const { clock } = this.#options;
    const endMs = clock.nowMs() + durationMs;
    while (clock.nowMs() < endMs) {
      this.#read(machine);
      await this.#sleep(READ_MS);
    }
  }

  #read(machine: SimulatedMachine): void {
    const { checks } = this.#options;
    const committed = checks.commitOf(SHARD);
    machine.execute({ kind: "get", key: KEY, consistency: "lease" }, "redirect").then((answer) => {
      if (typeof answer !== "string" && answer.kind !== "error")
        checks.answeredRead(machine, SHARD, committed);
    });
  }

  #links(some: readonly SimulatedMachine[], others: readonly SimulatedMachine[], state: LinkState): void {
    for (const { name } of some) this.#options.network.setLinks(name, others, state);
  }

  #log(machine: SimulatedMachine): GroupLogStatus | undefined {
    return machine.describe(SHARD, 0);
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}

/** Whether `machine` may keep waiting for `silent`, because that node has announced a pause. */
function excuses(machine: SimulatedMachine, silent: SimulatedMachine): boolean {
  return machine.components?.host.time.pauses.excuses(nodeId(silent.name)) === true;
}
