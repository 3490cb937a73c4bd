/** The node that a part of the benchmark measures, and the collections on it. */
import type { NodeProcess } from "../../test/support/node-process.ts";
import { type NodeOptions, type Nodes, startFlotilla } from "../harness/nodes.ts";
import { redisClient, type Words } from "../harness/servers.ts";
import { directoryBytes } from "../harness/usage.ts";

/** Returns its report. `share` multiplies the amount of data. `baseline` is another checkout. */
export type Part = (share: number, baseline?: string) => Promise<string>;

export const TYPES = ["list", "hash", "set", "zset", "stream"] as const;
export type CollectionType = (typeof TYPES)[number];

const RETRY_MS = 10;
const FILL_BATCH = 1000;
export const SMALL_MACHINE_MIB = 512;

export interface BenchNode extends AsyncDisposable {
  readonly servers: Nodes;
  readonly process: NodeProcess;
  /** Sends the commands in one pipeline. Rejects if one fails. */
  send(...commands: readonly Words[]): Promise<unknown[]>;
  diskBytes(): number;
}

export async function startNode(options?: NodeOptions): Promise<BenchNode> {
  const servers = await startFlotilla(1, options);
  const client = redisClient(servers.ports[0]!);
  // The node refuses writes while its compactions lag. That wait is part of the result.
  const send = (words: Words): Promise<unknown> =>
    client.send(words[0], words.slice(1)).catch((error: Error) => {
      if (!/^(LOADING|TIMEOUT this command has not run)/.test(error.message)) throw error;
      return Bun.sleep(RETRY_MS).then(() => send(words));
    });
  return {
    servers,
    process: servers.processes[0]!,
    send: (...commands) => Promise.all(commands.map(send)),
    diskBytes: () => directoryBytes(servers.directory, "space"),
    async [Symbol.asyncDispose]() {
      client.close();
      await servers[Symbol.asyncDispose]();
    },
  };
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
