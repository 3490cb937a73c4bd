/** The node that a part of the benchmark measures, and the collections on it. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { RedisClient } from "bun";
import { plainTable } from "../../src/cli/table.ts";
import type { NodeProcess } from "../../test/support/node-process.ts";
import { withMemory } from "../../test/support/programs.ts";
import { sendWithRetries, type Words } from "../compare/redis-load.ts";
import { type Servers, startFlotilla } from "../compare/servers.ts";

/** Returns its report. `share` multiplies the amount of data. `baseline` is another checkout. */
export type Part = (share: number, tell: (progress: string) => void, baseline?: string) => Promise<string>;
export type { Words };

export const MIB = 1024 * 1024;
export const TYPES = ["list", "hash", "set", "zset", "stream"] as const;
export type CollectionType = (typeof TYPES)[number];

const FILL_BATCH = 1000;
export const SMALL_MACHINE_MIB = 512;

export interface BenchNode extends AsyncDisposable {
  readonly servers: Servers;
  readonly process: NodeProcess;
  /** Sends the commands in one pipeline. Rejects if one fails. */
  send(...commands: readonly Words[]): Promise<unknown[]>;
  /** The CPU time of the main thread, which is exact enough to time a single pipeline. */
  mainThreadMicros(): number;
  diskBytes(): number;
}

export async function startNode(wrapper: readonly string[] = [], checkout?: string): Promise<BenchNode> {
  const servers = await startFlotilla(1, { wrapper, checkout });
  const node = servers.processes[0]!;
  const client = new RedisClient(`redis://${node.address}`, { autoReconnect: false });
  return {
    servers,
    process: node,
    send: (...commands) => Promise.all(commands.map((words) => sendWithRetries(client, words))),
    mainThreadMicros: () => Number.parseInt(readFileSync(`/proc/${node.pid}/schedstat`, "utf8"), 10) / 1000,
    diskBytes: () =>
      readdirSync(servers.directory, { recursive: true, encoding: "utf8" })
        .map((name) => statSync(join(servers.directory, name), { throwIfNoEntry: false })?.blocks ?? 0)
        .reduce((sum, blocks) => sum + 512 * blocks, 0),
    async [Symbol.asyncDispose]() {
      client.close();
      await servers[Symbol.asyncDispose]();
    },
  };
}

/** The node and its JavaScript heap size themselves as they do in a control group of `SMALL_MACHINE_MIB`. */
export async function startSmallNode(checkout?: string): Promise<BenchNode> {
  const node = await startNode(withMemory(SMALL_MACHINE_MIB * MIB), checkout);
  const output = node.process.lines.join("\n");
  if (output.includes(`memoryMiB=${SMALL_MACHINE_MIB} `)) return node;
  await node[Symbol.asyncDispose]();
  throw new Error(`the node did not size itself for ${SMALL_MACHINE_MIB} MiB:\n${output}`);
}

export const memberAt = (index: number): string => `member:${index}`;

/** Adds `size` elements. That of index i has the field `memberAt(i)`, the score i or the id `1-i`. */
export async function fill(
  node: BenchNode,
  type: CollectionType,
  key: string,
  size: number,
  elementAt = memberAt,
): Promise<void> {
  for (let from = 0; from < size; from += FILL_BATCH) {
    const indexes = Array.from({ length: Math.min(FILL_BATCH, size - from) }, (_, i) => from + i);
    const commands: Record<CollectionType, () => Words[]> = {
      list: () => [["RPUSH", key, ...indexes.map(elementAt)]],
      hash: () => [["HSET", key, ...indexes.flatMap((i) => [memberAt(i), elementAt(i)])]],
      set: () => [["SADD", key, ...indexes.map(elementAt)]],
      zset: () => [["ZADD", key, ...indexes.flatMap((i) => [String(i), elementAt(i)])]],
      stream: () => indexes.map((i) => ["XADD", key, `1-${i}`, "field", elementAt(i)]),
    };
    await node.send(...commands[type]());
  }
}

/** The command that returns all elements. */
export function readAll(type: CollectionType, key: string): Words {
  const commands: Record<CollectionType, Words> = {
    list: ["LRANGE", key, "0", "-1"],
    hash: ["HGETALL", key],
    set: ["SMEMBERS", key],
    zset: ["ZRANGE", key, "0", "-1"],
    stream: ["XRANGE", key, "-", "+"],
  };
  return commands[type];
}

/** A table whose first column is text and whose other columns are numbers. */
export function tableOf(head: readonly string[], rows: readonly (readonly [string, ...number[]])[]): string {
  const table = plainTable(head, {}, { right: [...head.keys()].slice(1) });
  for (const [name, ...numbers] of rows) table.push([name, ...numbers.map(formatNumber)]);
  return table.toString();
}

export function formatNumber(value: number): string {
  return value.toLocaleString("en-US", { maximumFractionDigits: value < 10 ? 2 : value < 100 ? 1 : 0 });
}
