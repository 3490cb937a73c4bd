/**
 * Random writes to collections that are ten times as large as the node's cache, and the restart after `kill
 * -9` under that load.
 */
import { join } from "node:path";
import { seededRandom } from "../../src/lib/prng.ts";
import { eventually } from "../../test/support/eventually.ts";
import { RespClient } from "../../test/support/server/resp-client.ts";
import { loadRedis, type Words } from "../compare/redis-load.ts";
import { type Sample, spreadOf } from "../compare/report.ts";
import {
  type BenchNode,
  fill,
  formatNumber,
  MIB,
  memberAt,
  type Part,
  startSmallNode,
  tableOf,
} from "./bench-node.ts";
import { payloadsOf } from "./payloads.ts";

const ELEMENT_BYTES = 600;
const SECONDS = 2;
const ROUNDS = 5;
const WARM_UP_ROUNDS = 3;

export const measureUncached: Part = async (share, tell, checkout) => {
  await using ours = await startSmallNode();
  await using baseline = checkout === undefined ? undefined : await startSmallNode(checkout);
  const sides = Object.entries({ ours, ...(baseline && { baseline }) });
  const cacheMib = Number(/blockCacheMiB=(\d+)/.exec((baseline ?? ours).process.lines.join())![1]);
  const size = Math.round((share * 10 * cacheMib * MIB) / ELEMENT_BYTES);
  // A sorted set stores each member twice.
  const sizes = { hash: size, zset: Math.ceil(size / 2) };
  const payloadAt = payloadsOf(ELEMENT_BYTES);
  tell("filling");
  for (const type of ["hash", "zset"] as const)
    await Promise.all(sides.map(([, node]) => fill(node, type, type, sizes[type], payloadAt)));

  const random = seededRandom(1);
  const index = (): number => random.below(size);
  const writes = {
    HSET: (): Words => ["HSET", "hash", memberAt(index()), payloadAt(index())],
    ZADD: (): Words => ["ZADD", "zset", String(index()), payloadAt(random.below(sizes.zset))],
  };
  const seconds = SECONDS * Math.min(1, 10 * share);
  const load = (node: BenchNode, write: () => Words, duration: number): Promise<Sample> =>
    loadRedis(node.servers, node.process.port, duration, () => [write()]);
  const figures = new Map<string, number[]>();
  const record = (name: string, value: number) => figures.set(name, [...(figures.get(name) ?? []), value]);
  const inTurns = (round: number) => (round % 2 === 0 ? sides : sides.toReversed());

  for (const [command, write] of Object.entries(writes)) {
    for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
      tell(command);
      for (const [side, node] of inTurns(round)) {
        const { opsPerSecond, cpuMicros } = await load(node, write, seconds);
        if (round < 0) continue;
        record(`${command}, requests a second: ${side}`, opsPerSecond);
        record(`${command}, CPU us: ${side}`, cpuMicros!);
      }
    }
  }
  const mixed = (): Words => (random.below(2) === 0 ? writes.HSET() : writes.ZADD());
  for (let round = 0; round < ROUNDS; round++) {
    tell("restarts");
    for (const [side, node] of inTurns(round)) {
      // The length of the replay depends on the time since the last flush, so each round has a different
      // duration.
      const duration = seconds * (1 + round / 3);
      const killed = Bun.sleep(duration * 1000).then(() => node.process.kill());
      await load(node, mixed, 2 * duration).catch(() => killed);
      const startMs = performance.now();
      await node.process.start(node === baseline ? join(checkout!, "src/bin/node.ts") : undefined);
      using client = await RespClient.connect(node.process.port);
      await eventually("a write succeeds", async () => (await client.call(...mixed())).startsWith(":"));
      record(`restart until the first write, ms: ${side}`, performance.now() - startMs);
    }
  }
  const rows = [...figures.keys()].sort().map((name) => {
    const { median, min, max } = spreadOf(figures.get(name)!);
    return [name, median, min, max] as const;
  });
  return `${tableOf(["what", "median", "min", "max"], rows)}
The hash has ${formatNumber(size)} elements of ${ELEMENT_BYTES} bytes, and the sorted set half as many. The block cache has ${cacheMib} MiB.`;
};
