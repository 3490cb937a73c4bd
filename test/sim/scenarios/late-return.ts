import { nodeId, shardId } from "../../../protocol/ids.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { MemoryNetwork } from "../world/network.ts";

export interface LateReturnOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: MemoryNetwork;
  readonly founders: readonly SimulatedMachine[];
  readonly shards: number;
  /** When all faults end. */
  readonly untilMs: number;
  readonly trace: (event: string) => void;
}

/** The clients write for this long before the node is cut off. */
const WRITES_MS = 3_000;
/** Long enough for the other replicas to forget deletions. */
const FORGET_MS = 3_500;
const POLL_MS = 200;

/**
 * A node is cut off until other nodes have taken over its shards and forgotten the deletions that it missed.
 * Then it reaches all nodes except the leader of the system group. So its shards add it again before it
 * learns that they had removed it.
 */
export async function returnLate(options: LateReturnOptions): Promise<void> {
  const { clock, founders, network, random, shards, trace, untilMs } = options;
  /** Never resolves once the faults have ended. */
  const pause = (ms: number): Promise<void> =>
    new Promise((resolve) => {
      if (clock.nowMs() + ms < untilMs) clock.timer(ms, resolve);
    });
  const absent = founders[random.below(founders.length)]!;
  const others = founders.filter((machine) => machine !== absent);
  const hasVote = (machine: SimulatedMachine): boolean =>
    Array.from({ length: shards }, (_, shard) => machine.describe(shardId(shard), 0)).some(
      (log) => log !== undefined && [...log.voters, ...log.outgoing].includes(nodeId(absent.name)),
    );

  await pause(WRITES_MS);
  trace(`${absent.name} is cut off until it is replaced`);
  network.setLinks(absent.name, others, "refused");
  while (others.some(hasVote)) await pause(POLL_MS);
  await pause(FORGET_MS);
  if (random.below(2) === 0) {
    absent.end("killed");
    absent.boot();
  }
  trace(`${absent.name} reaches all nodes except the leader of the system group`);
  const followers = others.filter((machine) => machine.describe(undefined, 0)?.role !== "leader");
  network.setLinks(absent.name, followers, "open");
}
