/** Every type of key: how to create one that the command samples accept, and how to read it. */

import {
  isModuleType,
  KEY_TYPES,
  keyTypeNamed,
  type ModuleType,
  type KeyType as StoredType,
} from "../../protocol/key-types.ts";
import { withoutTimes } from "../support/server/random/replies.ts";
import type { RespClient, Word } from "../support/server/resp-client.ts";
import { MODULE_SAMPLES } from "./module-samples.ts";

type Commands = readonly (readonly Word[])[];

interface TypeCommands {
  create(key: Word, element: Word): Commands;
  /** The first reply contains the element, unless the type stores only a hash of it. */
  read(key: Word): Commands;
}

const readSortedSet = (key: Word): Commands => [["ZRANGE", key, "0", "-1", "WITHSCORES"]];

/** Hashes and sets have one element, so that no reply depends on their order or on a random choice. */
const TYPES = {
  string: { create: (key, element) => [["SET", key, element]], read: (key) => [["GET", key]] },
  hash: { create: (key, element) => [["HSET", key, "7", element]], read: (key) => [["HGETALL", key]] },
  list: {
    create: (key, element) => [["RPUSH", key, element, "9"]],
    read: (key) => [["LRANGE", key, "0", "-1"]],
  },
  set: { create: (key, element) => [["SADD", key, element]], read: (key) => [["SMEMBERS", key]] },
  zset: { create: (key, element) => [["ZADD", key, "7", element]], read: readSortedSet },
  stream: {
    create: (key, element) => [
      ["XADD", key, "7-0", "7", element],
      ["XGROUP", "CREATE", key, "group", "0"],
      ["XREADGROUP", "GROUP", "group", "consumer", "STREAMS", key, ">"],
      ["XADD", key, "8-0", "7", "9"],
    ],
    read: (key) => [
      ["XRANGE", key, "-", "+"],
      ["XINFO", "STREAM", key, "FULL"],
    ],
  },
  json: {
    create: (key, element) => [
      ["JSON.SET", key, "$", JSON.stringify({ 7: String(element), number: 7, flag: true, list: [7, 9] })],
    ],
    read: (key) => [["JSON.GET", key]],
  },
  ...MODULE_SAMPLES,
  hyperloglog: { create: (key, element) => [["PFADD", key, element]], read: (key) => [["PFCOUNT", key]] },
} as const satisfies Record<StoredType | "hyperloglog", TypeCommands>;

export type KeyType = keyof typeof TYPES;

/** Whether redis-server has the type only with a module, which the tests do not install. */
export const needsModule = (type: KeyType): type is ModuleType =>
  type !== "hyperloglog" && isModuleType(type);

/** The collections that redis-server has without modules. */
export const COLLECTION_TYPES = KEY_TYPES.filter((type) => type !== "string" && !needsModule(type));

/** The commands that replace a key. */
export function createKey(type: KeyType, key: Word, element: Word): Commands {
  return type === "string"
    ? TYPES.string.create(key, element)
    : [["DEL", key], ...TYPES[type].create(key, element)];
}

/** The commands that read all of a key. They fail on a key of another type. */
export function readKey(type: KeyType, key: Word): Commands {
  return TYPES[type].read(key);
}

/** The type and the contents of each key, in a form that is the same on every server. */
export async function contentsOf(connection: RespClient, keys: readonly Word[]): Promise<string[]> {
  const types = await connection.pipeline(keys.map((key) => ["TYPE", key]));
  const reads = types.flatMap((type, i) =>
    type === "+none" ? [] : readKey(keyTypeNamed(type.slice(1))!, keys[i]!),
  );
  const replies = await connection.pipeline(reads);
  return [
    ...types,
    ...replies.map((reply, i) =>
      /^(HGETALL|SMEMBERS)$/.test(reads[i]![0] as string)
        ? reply.split("\r\n").sort().join()
        : withoutClock(reply),
    ),
  ];
}

/** Hides the parts of a reply about a stream that depend on the clock. */
export function withoutClock(reply: string): string {
  return withoutTimes(`${reply}\r\n`);
}
