import { type GroupId, nodeId, type ShardId, shardOfGroup } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { MemoryNetwork } from "../world/network.ts";

export interface IdleLearnersOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: MemoryNetwork;
  readonly machines: readonly SimulatedMachine[];
  readonly trace: (event: string) => void;
}

/**
 * Longest time between a learner's acknowledgement and the disconnect. The leader may have received it or
 * not.
 */
const BREAK_MS_MAX = 60;

/**
 * While there are no writes, the connection between a learner and its leader breaks just when the learner has
 * caught up, once in each group. No new entry will show the leader that the learner is still there, but the
 * learner must be promoted all the same.
 */
export class IdleLearners {
  readonly #options: IdleLearnersOptions;
  #isActive = false;
  /** The learners and groups that had their disconnect. */
  readonly #done = new Set<string>();

  constructor(options: IdleLearnersOptions) {
    this.#options = options;
  }

  begin(): void {
    this.#isActive = true;
  }

  end(): void {
    this.#isActive = false;
  }

  /** Called for each Raft message before it is sent. */
  onMessage(group: GroupId, message: GroupMessage): void {
    if (!this.#isActive || message.kind !== "appendReply" || !message.accepted) return;
    const { clock, random, network, machines, trace } = this.#options;
    const { from, to } = message;
    const name = `${from} ${group}`;
    if (this.#done.has(name)) return;
    const shard: ShardId | undefined = group === 0 ? undefined : shardOfGroup(group);
    const log = machines.find((machine) => nodeId(machine.name) === to)?.describe(shard, 0);
    if (log?.learners.includes(from) !== true || message.index < log.lastIndex) return;
    this.#done.add(name);
    clock.timer(random.float() * BREAK_MS_MAX, () => {
      trace(`${to} loses its connections with ${from}, which has caught up`);
      network.breakConnections(to, from, "both");
    });
  }
}
