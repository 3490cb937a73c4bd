/**
 * Random writes to collections that are ten times as large as the node's cache, and the restart after `kill
 * -9` under that load.
 */
import { seededRandom } from "../../src/lib/prng.ts";
import { eventually } from "../../test/support/eventually.ts";
import type { Sample } from "../harness/meter.ts";
import { type Cell, formatNumber, tableOf, tell } from "../harness/output.ts";
import { callRedis, type Words } from "../harness/servers.ts";
import { spreadOf } from "../harness/statistics.ts";
import { type Measured, takeTurns } from "../harness/turns.ts";
import { MIB } from "../harness/usage.ts";
import { payloadsOf } from "../load/payloads.ts";
import { loadRedis } from "../load/redis-load.ts";
import { type BenchNode, fill, memberAt, type Part, SMALL_MACHINE_MIB, startNode } from "./bench-node.ts";

const ELEMENT_BYTES = 600;
const SECONDS = 2;
const TURNS = { rounds: 5, warmUpRounds: 3 };
const SMALL = { machineMib: SMALL_MACHINE_MIB };

export const measureUncached: Part = async (share, checkout) => {
  await using ours = await startNode(SMALL);
  await using baseline = checkout === undefined ? undefined : await startNode({ ...SMALL, checkout });
  const sides = { ours, baseline };
  const cacheMib = Number(/blockCacheMiB=(\d+)/.exec((baseline ?? ours).process.lines.join())![1]);
  const size = Math.round((share * 10 * cacheMib * MIB) / ELEMENT_BYTES);
  // A sorted set stores each member twice.
  const sizes = { hash: size, zset: Math.ceil(size / 2) };
  const payloadAt = payloadsOf(ELEMENT_BYTES);
  tell("filling");
  for (const type of ["hash", "zset"] as const)
    await Promise.all([ours, baseline].map((node) => node && fill(node, type, type, sizes[type], payloadAt)));

  const random = seededRandom(1);
  const index = (): number => random.below(size);
  const writes = {
    HSET: (): Words => ["HSET", "hash", memberAt(index()), payloadAt(index())],
    ZADD: (): Words => ["ZADD", "zset", String(index()), payloadAt(random.below(sizes.zset))],
  };
  const seconds = SECONDS * Math.min(1, 10 * share);
  const load = (node: BenchNode, write: () => Words, duration: number): Promise<Sample> =>
    loadRedis(node.servers, { command: write, seconds: duration, ports: [node.process.port] });
  const rows: Cell[][] = [];
  const addRows = <Each>(name: string, { samples }: Measured<Each>, pick: (sample: Each) => number): void => {
    for (const [side, all] of Object.entries(samples))
      rows.push([`${name}: ${side}`, ...Object.values(spreadOf(all.map(pick)))]);
  };

  for (const [command, write] of Object.entries(writes)) {
    const measured = await takeTurns(command, sides, TURNS, (node) => load(node, write, seconds));
    addRows(`${command}, CPU us`, measured, ({ cpuMicros }) => cpuMicros!);
    addRows(`${command}, requests a second`, measured, ({ opsPerSecond }) => opsPerSecond);
  }
  const mixed = (): Words => (random.below(2) === 0 ? writes.HSET() : writes.ZADD());
  const restarts = await takeTurns("restarts", sides, { rounds: TURNS.rounds }, async (node, round) => {
    // The length of the replay depends on the time since the last flush, so each round has a different
    // duration.
    const duration = seconds * (1 + round / 3);
    const killed = Bun.sleep(duration * 1000).then(() => node.process.kill());
    await load(node, mixed, 2 * duration).catch(() => killed);
    await node.servers.start(node.process);
    await eventually("a write succeeds", () => callRedis(node.process.port, mixed()));
    return performance.now() - node.process.startedAtMs;
  });
  addRows("restart until the first write, ms", restarts, Number);
  return `${tableOf(["what", "median", "min", "max"], rows)}
The hash has ${formatNumber(size)} elements of ${ELEMENT_BYTES} bytes, and the sorted set half as many. The block cache has ${cacheMib} MiB.`;
};
