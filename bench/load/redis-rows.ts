/** The Redis commands that suites measure, and the data that each needs. */

import { counted } from "../../src/lib/counted.ts";
import { KEY_PREFIX } from "../harness/credentials.ts";
import type { Row } from "../harness/harness.ts";
import { callRedis, type Servers, type Words } from "../harness/servers.ts";
import { ANY_KEY, ANY_NUMBER, fillRedis, loadRedis, numbered, REDIS_CLIENTS } from "./redis-load.ts";

interface Definition {
  /** `key` ends with a placeholder for its number. */
  readonly command: (key: string) => Words;
  /** Creates a key beforehand. */
  readonly fill?: (key: string) => Words;
  readonly isRead?: boolean;
  /** What the command does to a collection. Such a command uses a single key by default. */
  readonly collection?: "grows" | "shrinks" | "stays";
  /** Text in the reply to the first call. It is checked because a missing key or path is no error. */
  readonly firstReply?: string;
}

export const VALUE = "x".repeat(100);
const KEYS = 100_000;
const ELEMENTS = Array<string>(1000).fill(VALUE);
/** A list gets this many elements for each second of pops. A faster store ends its turn early. */
const POPS_PER_SECOND = 40_000;
/** A turn with a fixed number of requests ends early only if it takes this many times its nominal length. */
const FIXED_TURN_STRETCH = 50;
const FIELDS = Array.from({ length: 20 }, (_, i) => [`field:${i}`, VALUE]).flat();
/** 1 KB, with the counter at its end, so that a path must skip all other members. */
const DOCUMENT = JSON.stringify({
  user: { id: 4711, name: "Ada Lovelace", email: "ada@example.com", roles: ["admin", "author"] },
  orders: Array.from({ length: 12 }, (_, i) => ({
    id: 1000 + i,
    item: `product number ${i}`,
    price: 19.95,
    count: 2,
    isPaid: true,
  })),
  visits: 0,
});
/** Counts ARGV[1] requests of a client in a window of ARGV[2] milliseconds, as rate limiters do. */
const RATE_LIMIT = `
redis.call('set', KEYS[1], 0, 'PX', ARGV[2], 'NX')
local used = redis.call('incrby', KEYS[1], ARGV[1])
return {used, redis.call('pttl', KEYS[1])}`;

/** A command whose first argument is the key. */
function on(name: string, ...args: readonly string[]): (key: string) => Words {
  return (key) => [name, key, ...args];
}

const set = on("SET", VALUE);
const setDocument = on("JSON.SET", "$", DOCUMENT);
const setFields = on("HSET", ...FIELDS.slice(0, 20));
/** Uses the name of the key as a field, so that `keys` is the size of the hash. */
const setInOneHash = (key: string): Words => ["HSET", `${KEY_PREFIX}large-hash`, key, VALUE];
const pushElements = on("RPUSH", ...ELEMENTS);

const COMMANDS = {
  SET: { command: set },
  "SET EX": { command: on("SET", VALUE, "EX", "3600") },
  GET: { command: on("GET"), fill: set, isRead: true },
  INCR: { command: on("INCR") },
  "MSET of 10 keys": { command: (key) => ["MSET", ...Array(10).fill([key, VALUE]).flat()] },
  "MGET of 10 keys": { command: (key) => ["MGET", ...Array(10).fill(key)], fill: set, isRead: true },
  "rate limit": { command: (key) => ["EVALSHA", Bun.SHA1.hash(RATE_LIMIT, "hex"), "1", key, "1", "60000"] },
  LPUSH: { command: on("LPUSH", VALUE), collection: "grows" },
  LPOP: { command: on("LPOP"), collection: "shrinks" },
  BRPOP: { command: on("BRPOP", "1"), collection: "shrinks" },
  SADD: { command: on("SADD", `member:${ANY_NUMBER}`), collection: "grows" },
  HSET: { command: on("HSET", `field:${ANY_NUMBER}`, VALUE), collection: "grows" },
  ZADD: { command: on("ZADD", ANY_NUMBER, `member:${ANY_NUMBER}`), collection: "grows" },
  XADD: { command: on("XADD", "*", "field", VALUE), collection: "grows" },
  "LRANGE 100": { command: on("LRANGE", "0", "99"), fill: pushElements, isRead: true, collection: "stays" },
  HGETALL: { command: on("HGETALL"), fill: on("HSET", ...FIELDS), isRead: true, firstReply: "field:19" },
  "JSON.SET": { command: setDocument },
  "JSON.NUMINCRBY": { command: on("JSON.NUMINCRBY", "$.visits", "1"), fill: setDocument, firstReply: "1" },
  "JSON.GET": {
    command: on("JSON.GET", "$.orders[6].item"),
    fill: setDocument,
    isRead: true,
    firstReply: "number 6",
  },
  "BF.ADD": { command: on("BF.ADD", `item:${ANY_NUMBER}`) },
  HGET: { command: on("HGET", "field:2"), fill: setFields, isRead: true },
  "HSET of a field": { command: on("HSET", "field:2", VALUE), fill: setFields, firstReply: "0" },
  "HSET in one large hash": { command: setInOneHash, fill: setInOneHash, firstReply: "0" },
} satisfies Record<string, Definition>;

export interface RedisCase {
  readonly name: keyof typeof COMMANDS;
  readonly keys?: number;
  readonly clients?: number;
  readonly pipeline?: number;
  /** The most requests that each client sends in a second. */
  readonly perSecond?: number;
  /** A fixed number of requests for each second of a turn, so that collections grow alike in all stores. */
  readonly requestsPerSecond?: number;
  /** Whether the clients connect to a follower or replica, instead of the leader. */
  readonly isOnFollower?: boolean;
  readonly except?: readonly string[];
}

export function redisRow(given: RedisCase): Row {
  const { command, fill, isRead = false, collection, firstReply }: Definition = COMMANDS[given.name];
  const { name, keys = collection ? 1 : KEYS, clients = REDIS_CLIENTS, pipeline = 1, except = [] } = given;
  const prefix = `${KEY_PREFIX}${Object.keys(COMMANDS).indexOf(name)}${keys === 1 ? "-hot" : ""}:`;
  const lastKey = numbered(prefix, keys - 1);
  const call = async (servers: Servers, words: Words): Promise<unknown> =>
    callRedis((await servers.leader()).port, words, servers.access);
  return {
    what: nameOf(given),
    except,
    async prepare(servers) {
      if (name === "rate limit") await call(servers, ["SCRIPT", "LOAD", RATE_LIMIT]);
      if (fill === undefined || (await call(servers, ["EXISTS", lastKey]))) return;
      await fillRedis(servers, keys, (index) => fill(numbered(prefix, index)));
      const reply = JSON.stringify(await call(servers, command(lastKey)));
      if (!reply.includes(firstReply ?? VALUE)) throw new Error(`${name} returned ${reply}`);
    },
    async measure(servers, seconds) {
      // A single collection starts each turn in the same state, or the faster store would get a larger one.
      if (collection && !isRead && keys === 1) await call(servers, ["DEL", lastKey]);
      const pops = collection === "shrinks" ? POPS_PER_SECOND * seconds : undefined;
      if (pops) await fillRedis(servers, Math.ceil(pops / ELEMENTS.length) + 1, () => pushElements(lastKey));
      const requests = given.requestsPerSecond && given.requestsPerSecond * seconds;
      const leader = await servers.leader();
      const { port } = given.isOnFollower ? servers.processes.find((each) => each !== leader)! : leader;
      const load = {
        keys,
        clients,
        pipeline,
        isRead,
        ports: [port],
        seconds: requests ? seconds * FIXED_TURN_STRETCH : seconds,
        operationsMax: requests ?? pops,
        perSecond: given.perSecond,
      };
      return loadRedis(servers, { ...load, command: command(prefix + ANY_KEY) });
    },
  };
}

function nameOf({ name, keys, clients = REDIS_CLIENTS, pipeline, isOnFollower }: RedisCase): string {
  return [
    keys === undefined ? name : `${name} on ${counted(keys, "key")}`,
    counted(clients, "client"),
    ...(pipeline ? [`pipeline ${pipeline}`] : []),
    ...(isOnFollower ? ["through a follower"] : []),
  ].join(", ");
}
