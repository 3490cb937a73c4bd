/** The cost of commands on a large collection, beside their cost on a small one. */
import { seededRandom } from "../../src/lib/prng.ts";
import { formatNumber, tableOf, tell } from "../harness/output.ts";
import type { Words } from "../harness/servers.ts";
import { median } from "../harness/statistics.ts";
import { mainThreadMicrosOf } from "../harness/usage.ts";
import {
  type BenchNode,
  type CollectionType,
  fill,
  memberAt,
  type Part,
  startNode,
  TYPES,
} from "./bench-node.ts";

const SMALL = 1000;
const LARGE = 1_000_000;
const PIPELINE = 50;
const ROUNDS = 200;
const WARM_UP_ROUNDS = 100;

export interface Operation {
  readonly name: string;
  readonly type: CollectionType;
  /** `index` is random, and below the size of the collection. */
  command(key: string, index: number): Words;
  /** Restores the size of the collection after a pipeline. It is not measured. */
  undo?(key: string, indexes: readonly number[], replies: readonly unknown[]): Words;
}

const newMember = (index: number): string => `${memberAt(index)}+`;
const read = (type: CollectionType, name: string, argumentAt: (index: number) => string): Operation => ({
  name: `${name}, random`,
  type,
  command: (key, index) => [name, key, argumentAt(index)],
});
const insert = (
  type: CollectionType,
  add: string,
  remove: string,
  argsAt: (index: number) => string[],
): Operation => ({
  name: `${add}, random insert`,
  type,
  command: (key, index) => [add, key, ...argsAt(index)],
  undo: (key, indexes) => [remove, key, ...indexes.map(newMember)],
});

const OPERATIONS: readonly Operation[] = [
  read("list", "LINDEX", String),
  read("hash", "HGET", memberAt),
  read("set", "SISMEMBER", memberAt),
  read("zset", "ZSCORE", memberAt),
  read("zset", "ZRANK", memberAt),
  { name: "XRANGE, random", type: "stream", command: (key, i) => ["XRANGE", key, `1-${i}`, `1-${i}`] },
  {
    name: "RPUSH",
    type: "list",
    command: (key, index) => ["RPUSH", key, memberAt(index)],
    undo: (key, { length }) => ["LPOP", key, String(length)],
  },
  {
    name: "LPOP",
    type: "list",
    command: (key) => ["LPOP", key],
    undo: (key, indexes) => ["RPUSH", key, ...indexes.map(memberAt)],
  },
  {
    name: "ZPOPMIN",
    type: "zset",
    command: (key) => ["ZPOPMIN", key],
    undo: (key, _, popped) => ["ZADD", key, ...popped.flat().map(String).reverse()],
  },
  {
    name: "XADD",
    type: "stream",
    command: (key, index) => ["XADD", key, "*", "field", memberAt(index)],
    undo: (key, _, ids) => ["XDEL", key, ...ids.map(String)],
  },
  insert("hash", "HSET", "HDEL", (index) => [newMember(index), memberAt(index)]),
  insert("set", "SADD", "SREM", (index) => [newMember(index)]),
  insert("zset", "ZADD", "ZREM", (index) => [`${index}.5`, newMember(index)]),
];

export const measureCosts: Part = async (share) => {
  await using node = await startNode();
  const sizes = [SMALL, Math.round(LARGE * share)] as const;
  for (const type of TYPES) {
    tell(`filling a ${type}`);
    for (const size of sizes) await fill(node, type, `${type}:${size}`, size);
  }
  const costs: [name: string, small: number, large: number][] = [];
  for (const operation of OPERATIONS) {
    tell(operation.name);
    costs.push([operation.name, ...(await costsOf(node, operation, sizes))]);
  }
  const deletions: [number[], number[]] = [[], []];
  for (const type of TYPES) {
    for (const [i, size] of sizes.entries()) {
      const before = mainThreadMicrosOf(node.process);
      await node.send(["DEL", `${type}:${size}`]);
      deletions[i]!.push(mainThreadMicrosOf(node.process) - before);
    }
  }
  costs.push(["DEL, median of the five types", median(deletions[0]), median(deletions[1])]);
  const table = tableOf(
    ["command", ...sizes.map((size) => `${formatNumber(size)} elements`), "ratio"],
    costs.map(([name, small, large]) => [name, small, large, large / small]),
  );
  return `${table}\nCPU time of the node's main thread per command, in microseconds. Except for DEL, in pipelines of ${PIPELINE}.`;
};

/** The sizes take turns, so that a disturbance affects both. */
export async function costsOf(
  node: BenchNode,
  { type, command, undo }: Operation,
  sizes: readonly [number, number],
): Promise<[number, number]> {
  const random = seededRandom(1);
  const micros: [number, number] = [0, 0];
  for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
    for (const [i, size] of sizes.entries()) {
      const key = `${type}:${size}`;
      const indexes = new Set<number>();
      while (indexes.size < PIPELINE) indexes.add(random.below(size));
      const before = mainThreadMicrosOf(node.process);
      const replies = await node.send(...[...indexes].map((index) => command(key, index)));
      if (round >= 0) micros[i]! += (mainThreadMicrosOf(node.process) - before) / (ROUNDS * PIPELINE);
      if (replies.includes(null)) throw new Error(`${command(key, 0)[0]} missed an element of ${key}`);
      if (undo !== undefined) await node.send(undo(key, [...indexes], replies));
    }
  }
  return micros;
}
