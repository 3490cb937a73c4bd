/** Redis clients that use each node of a cluster whose nodes may run different versions. */
import { expect } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { RespClient } from "../support/server/resp-client.ts";

type Step = readonly [command: readonly string[], reply: string];

const MOVE = "return redis.call('incrby', KEYS[2], redis.call('getdel', KEYS[1]))";
/** A follower fetches a reply of this length in parts. */
const LONG = "x".repeat(300_000);

const bulk = (text: string): string => `$${text.length}\r\n${text}`;
const list = (...items: string[]): string => [`*${items.length}`, ...items].join("\r\n");

/** Expects the index `notes` over `note:`. The names of all keys contain `name`, which must be new. */
export async function exerciseRedis(ports: readonly number[], shards: number, name: string): Promise<void> {
  for (const [at, port] of ports.entries()) {
    using redis = await RespClient.connect(port);
    await runSteps(redis, shards, `${name}${at}`);
    for (const other of ports.filter((each) => each !== port))
      await reachOtherNode(redis, other, `${name}${at}x${other}`);
  }
}

/** Sends the same commands as one pipeline, and one by one. */
async function runSteps(redis: RespClient, shards: number, name: string): Promise<void> {
  const pipelined = stepsOf(shards, `${name}piped`);
  expect(await redis.pipeline(pipelined.map(([command]) => command))).toEqual(
    pipelined.map(([, reply]) => reply),
  );
  for (const [command, reply] of stepsOf(shards, name))
    expect(await redis.call(...command), command[0]).toBe(reply);

  await redis.call("HSET", `note:${name}`, "text", name, "n", "7");
  await eventually(
    "the note is found",
    async () =>
      (await redis.call("FT.SEARCH", "notes", name, "NOCONTENT")) === list(":1", bulk(`note:${name}`)),
  );
  // Only grammar 2, which a task must name for 0.9.0, divides by zero in this way.
  expect(
    await redis.call("FT.AGGREGATE", "notes", name, "LOAD", "1", "@n", "APPLY", "@n/0", "AS", "x"),
  ).toEndWith(bulk("inf"));
}

function stepsOf(shards: number, name: string): Step[] {
  const keys = keyOfEachShard(shards, `${name}:`);
  // The first and the last shard are in different groups.
  const [a, b] = [keys[0]!, keys.at(-1)!];
  const [hash, long] = [`{${a}}hash`, `{${a}}long`];
  return [
    [["SET", a, "1", "EX", "1000"], "+OK"],
    [["INCR", a], ":2"],
    [["GET", a], bulk("2")],
    [["HSET", hash, "f", "v"], ":1"],
    [["INCR", hash], "-WRONGTYPE Operation against a key holding the wrong kind of value"],
    [["SET", long, LONG], "+OK"],
    [["GET", long], bulk(LONG)],
    [["GETDEL", long], bulk(LONG)],
    [["MULTI"], "+OK"],
    [["INCR", a], "+QUEUED"],
    [["HGETALL", hash], "+QUEUED"],
    [["EXEC"], list(":3", list(bulk("f"), bulk("v")))],
    [["MSET", a, "10", b, "20"], "+OK"],
    [["WATCH", a, b], "+OK"],
    [["MULTI"], "+OK"],
    [["DECR", a], "+QUEUED"],
    [["INCR", b], "+QUEUED"],
    [["EXEC"], list(":9", ":21")],
    [["MGET", a, b], list(bulk("9"), bulk("21"))],
    [["EVAL", MOVE, "2", a, b], ":30"],
    [["EVAL_RO", "return redis.call('get', KEYS[1])", "1", b], bulk("30")],
    [["RENAME", b, a], "+OK"],
    [["DEL", a, b, hash], ":2"],
  ];
}

/** A subscriber, a blocked client and a script's caller on the other node see what `redis` does. */
async function reachOtherNode(redis: RespClient, port: number, name: string): Promise<void> {
  using other = await RespClient.connect(port);
  const sha = (await redis.call("SCRIPT", "LOAD", `return '${name}'`)).split("\r\n")[1]!;
  expect(await other.call("EVALSHA", sha, "0")).toBe(bulk(name));

  const popped = other.call("BLPOP", name, "0");
  await redis.call("RPUSH", name, "job");
  expect(await popped).toBe(list(bulk(name), bulk("job")));

  await other.call("SUBSCRIBE", name);
  expect(await redis.call("PUBLISH", name, "first")).toBe(":1");
  await redis.call("EVAL", "redis.call('incr', KEYS[1]) redis.call('publish', KEYS[1], 'second')", "1", name);
  for (const message of ["first", "second"])
    expect(await other.next()).toBe(list(bulk("message"), bulk(name), bulk(message)));
}
