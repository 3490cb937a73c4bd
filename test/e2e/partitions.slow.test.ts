/**
 * Leaders that are cut off while clients write. The clients reach every node, and must be served by the
 * majority without waiting for a timeout. `ROUNDS=5 bun test test/e2e/partitions.slow.test.ts` measures: the
 * tests print the median and the longest time.
 */
import { test } from "bun:test";
import { utf8 } from "../../src/lib/bytes.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { HANG_MS } from "../support/hang-limit.ts";
import { keyOfEachShard } from "../support/keys.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RawConnection } from "../support/raw-connection.ts";

const ROUNDS = Number(process.env.ROUNDS ?? 1);
const SHARDS = 4;
/**
 * No request times out during a test, so a request that waits for the old leader blocks its client and fails
 * the test.
 */
const REQUEST_TIMEOUT_MS = 4 * HANG_MS;
const FLAGS = ["--request-timeout-ms", String(REQUEST_TIMEOUT_MS)];

/** Increments a counter again and again. Knows which increment is the first that began after a given time. */
class Writer {
  readonly name: string;
  readonly #increment: () => Promise<bigint>;
  /** When each successful increment began and ended. */
  readonly #done: { readonly beganMs: number; readonly endedMs: number }[] = [];
  readonly errors: string[] = [];
  #isStopped = false;
  readonly #loop: Promise<void>;
  last = 0n;

  constructor(name: string, increment: () => Promise<bigint>) {
    this.name = name;
    this.#increment = increment;
    this.#loop = this.#run();
  }

  get count(): number {
    return this.#done.length;
  }

  /** How long after `sinceMs` the first increment ended that began later; `undefined`: none has. */
  servedAfter(sinceMs: number): number | undefined {
    const first = this.#done.find(({ beganMs }) => beganMs > sinceMs);
    return first === undefined ? undefined : first.endedMs - sinceMs;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#loop;
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const beganMs = performance.now();
      try {
        this.last = await this.#increment();
        this.#done.push({ beganMs, endedMs: performance.now() });
      } catch (error) {
        this.errors.push(`${Math.round(performance.now() - beganMs)} ms: ${(error as Error).message}`);
      }
    }
  }
}

/** Increments `key` through the Redis port of `node`. */
async function overRedis(node: NodeProcess, key: string): Promise<Writer> {
  const connection = await RawConnection.open(node.port);
  return new Writer(`Redis client of ${node.id}`, async () => {
    connection.send(utf8(`INCR ${key}\r\n`));
    const line = await connection.line();
    if (!line.startsWith(":")) throw new Error(line);
    return BigInt(line.slice(1));
  });
}

async function overLibrary(cluster: TestCluster, key: string): Promise<Writer> {
  const client = await cluster.connect({ requestTimeoutMs: REQUEST_TIMEOUT_MS });
  return new Writer("library client", () => client.increment(key));
}

const median = (numbers: readonly number[]): number =>
  [...numbers].sort((a, b) => a - b)[Math.floor(numbers.length / 2)]!;

for (const how of ["stall", "cut"] as const) {
  test(`clients write again without a timeout after a leader was cut off (${how})`, async () => {
    await withCluster({ shards: SHARDS, proxies: "links", flags: FLAGS }, async (cluster) => {
      const times = new Map<string, number[]>();
      for (let round = 0; round < ROUNDS; round++) {
        const { shards } = await cluster.untilServing();
        const { shard, leader: id } = shards[round % SHARDS]!;
        const leader = cluster.node(id!);
        const key = (name: string) => keyOfEachShard(SHARDS, `${name}:${round}:`)[shard]!;
        const writers = [
          await overLibrary(cluster, key("library")),
          ...(await Promise.all(cluster.others(leader).map((node) => overRedis(node, key(node.id))))),
        ];
        await eventually("all clients write", () => writers.every(({ count }) => count > 5));
        const cutMs = performance.now();
        cluster.isolate(leader, how);
        for (const writer of writers) {
          const served = await eventually(`${writer.name} writes`, () => writer.servedAfter(cutMs), {
            deadlineMs: 20_000,
          });
          const kind = writer.name.split(" ")[0]!;
          times.set(kind, [...(times.get(kind) ?? []), served]);
        }
        cluster.rejoin(leader);
        await Promise.all(writers.map((writer) => writer.stop()));
        for (const writer of writers) {
          for (const error of writer.errors) console.log(`${how}, ${writer.name}: ${error}`);
        }
        await cluster.untilCaughtUp(leader);
      }
      for (const [kind, all] of times) {
        const [middle, longest] = [median(all), Math.max(...all)].map(Math.round);
        console.log(`${how}, ${kind}: median ${middle} ms, longest ${longest} ms, of ${all.length}`);
      }
    });
  });
}
