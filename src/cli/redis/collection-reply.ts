/**
 * `get` of a key that is no string, read with Redis commands: the first elements of a collection, a JSON
 * document, or the figures of another module type.
 */
import {
  type ChunkedType,
  type ElementType,
  isChunkedType,
  KEY_TYPE_ROWS,
  keyTypeNamed,
} from "../../../protocol/key-types.ts";
import { type BytesReply, replyAsJson } from "../../../protocol/resp/resp-reply.ts";
import type { Client, CommandArgument } from "../../client/client.ts";
import { fromUtf8, nameOfBytes } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import { type Reply, valueReply } from "../reply.ts";
import { documentText, rawBytes, replyText } from "./redis-reply.ts";

type Elements = BytesReply[] | Map<BytesReply, BytesReply>;

type CollectionReader = (client: Client, key: Uint8Array, limit: number) => Promise<Elements>;

const READERS: Readonly<Record<ElementType, CollectionReader>> = {
  list: (client, key, limit) => client.commandBytes(["LRANGE", key, 0, limit - 1]),
  hash: async (client, key, limit) => new Map(await scanItems(client, "HSCAN", key, limit)),
  set: async (client, key, limit) => (await scanItems(client, "SSCAN", key, limit)).map(([member]) => member),
  zset: (client, key, limit) => readPairs(client, ["ZRANGE", key, 0, limit - 1, "WITHSCORES"]),
  stream: (client, key, limit) => readPairs(client, ["XRANGE", key, "-", "+", "COUNT", limit]),
};

/** The elements are not from one moment if the key changes meanwhile. */
export async function collectionReply(client: Client, key: Uint8Array, limit: number): Promise<Reply> {
  const type = keyTypeNamed(await client.command<string>(["TYPE", key]));
  if (type === undefined || type === "string") return valueReply(await client.get(key));
  if (type === "json") return await documentReply(client, key);
  if (isChunkedType(type)) return await infoReply(client, key, type);
  const { noun, unit, lengthCommand } = KEY_TYPE_ROWS[type];
  const length = await client.command<number>([lengthCommand, key]);
  const elements = await READERS[type](client, key, Math.max(1, Math.min(limit, length)));
  const more = length > limit;
  // A JSON object would reorder members that look like numbers.
  const value = type === "hash" ? elements : [...elements];
  return {
    ok: true,
    isValue: true,
    notice: more ? `(${length - limit} more not shown: raise --limit)` : undefined,
    text: (look) =>
      `(${noun[0]} of ${counted(length, unit[0], unit[1])})\n${replyText(elements, look, type === "zset", Infinity)}`,
    json: () => ({ found: true, type, length, value: replyAsJson(value), more }),
    raw: () => rawBytes(elements),
  };
}

async function documentReply(client: Client, key: Uint8Array): Promise<Reply> {
  const json = await client.commandBytes<Uint8Array | null>(["JSON.GET", key]);
  if (json === null) return valueReply(undefined);
  return {
    ok: true,
    isValue: true,
    text: (look) => `(JSON document of ${counted(json.length, "byte")})\n${documentText(json, look)}`,
    // The value is a string, because most JSON parsers would round its large integers.
    json: () => ({ found: true, type: "json", value: fromUtf8(json) }),
    raw: () => json,
  };
}

async function infoReply(client: Client, key: Uint8Array, type: ChunkedType): Promise<Reply> {
  const { infoCommand, noun } = KEY_TYPE_ROWS[type];
  const info = await client.commandBytes([infoCommand, key]);
  return {
    ok: true,
    isValue: true,
    text: (look) => `(${noun[0]})\n${replyText(info, look, false)}`,
    json: () => ({ found: true, type, value: replyAsJson(info) }),
    raw: () => rawBytes(info),
  };
}

async function readPairs(client: Client, command: readonly CommandArgument[]): Promise<Elements> {
  return new Map(await client.commandBytes<[BytesReply, BytesReply][]>(command));
}

/** The first fields with their values, or the first members. A scan may return an item twice. */
async function scanItems(
  client: Client,
  command: "HSCAN" | "SSCAN",
  key: Uint8Array,
  limit: number,
): Promise<[name: Uint8Array, value: BytesReply][]> {
  const width = command === "HSCAN" ? 2 : 1;
  const found = new Map<string, [Uint8Array, BytesReply]>();
  let cursor = "0";
  do {
    const args = [command, key, cursor, "COUNT", limit - found.size];
    const [next, items] = await client.commandBytes<[Uint8Array, Uint8Array[]]>(args);
    for (let at = 0; at < items.length && found.size < limit; at += width)
      found.set(nameOfBytes(items[at]!), [items[at]!, items[at + width - 1]!]);
    cursor = fromUtf8(next);
  } while (cursor !== "0" && found.size < limit);
  return [...found.values()];
}
