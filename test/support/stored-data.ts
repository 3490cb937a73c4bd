import type { BytesReply, Client } from "../../src/client/client.ts";
import { nameOfBytes } from "../../src/lib/bytes.ts";
import { byModuleType } from "../generated/module-samples.ts";

const READERS = {
  list: (key: Uint8Array) => ["LRANGE", key, 0, -1],
  set: (key: Uint8Array) => ["SMEMBERS", key],
  hash: (key: Uint8Array) => ["HGETALL", key],
  zset: (key: Uint8Array) => ["ZRANGE", key, 0, -1, "WITHSCORES"],
  stream: (key: Uint8Array) => ["XINFO", "STREAM", key, "FULL", "COUNT", 0],
  json: (key: Uint8Array) => ["JSON.GET", key],
  ...byModuleType(() => (key: Uint8Array) => ["DUMP", key]),
};

/**
 * The keys of a keyspace in a form that `toEqual` compares. It uses none of the ways in which an export reads
 * collections.
 */
export async function storedData(client: Client): Promise<Map<string, unknown>> {
  const entries = await Array.fromAsync(client.scan({ withTypes: true }));
  const described = entries.map(async ({ key, type, value }) => {
    const content = plain(type === undefined ? value : await client.commandBytes(READERS[type](key)));
    if (type === "set" || type === "hash") (content as unknown[]).sort();
    return [nameOfBytes(key), { type, content, deadline: await client.expiresAt(key) }] as const;
  });
  return new Map(await Promise.all(described));
}

function plain(reply: BytesReply): unknown {
  if (reply instanceof Uint8Array) return nameOfBytes(reply);
  if (Array.isArray(reply)) return reply.map(plain);
  if (!(reply instanceof Map)) return reply;
  // These figures of a stream depend on its layout.
  return [...reply].filter(([name]) => !/^radix-tree/.test(String(plain(name)))).map(plain);
}
