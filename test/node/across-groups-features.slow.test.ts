/** Permissions, events, expiry and size limits apply to a step across groups as to a step in one group. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const GROUPS = 4;
const MIB = 1024 * 1024;
const [A, B, C, D] = keyPerShard(GROUPS) as [string, string, string, string];
/** Runs the commands of its arguments, which name undeclared keys. */
const RUN = `local reply
  for _, command in ipairs(ARGV) do
    local words = {}
    for word in command:gmatch('%S+') do table.insert(words, word) end
    reply = redis.call(unpack(words))
  end
  return reply`;
const script = (...commands: string[]) => ["EVAL", RUN, "0", ...commands];
const bulk = (item: string) => `$${item.length}\r\n${item}`;

let nodes: MemoryNode[];
let client: RespClient;
const others: RespClient[] = [];

beforeAll(async () => {
  nodes = await startMemoryNodes(3, {
    shards: GROUPS,
    groups: GROUPS,
    // One event loop runs all three nodes, and the largest commands keep it busy for seconds on a busy
    // machine.
    timings: { tickMs: 50, requestTimeoutMs: 60_000 },
    secrets: () => ["s".repeat(32)],
  });
  client = await RespClient.connect(nodes[0]!.port);
});
beforeEach(async () => expect(await client.call("FLUSHDB")).toBe("+OK"));
afterEach(() => {
  for (const other of others.splice(0)) other.raw.close();
});
afterAll(async () => {
  client.raw.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

async function connect(index: number, ...commands: string[]): Promise<RespClient> {
  const other = await RespClient.connect(nodes[index]!.port);
  others.push(other);
  for (const command of commands) expect(await other.call(...command.split(" "))).not.toStartWith("-");
  return other;
}

/** The messages of a subscriber as `channel payload`, up to the payload `end`. */
async function messagesUntilEnd(subscriber: RespClient): Promise<string[]> {
  const messages: string[] = [];
  for (;;) {
    const [channel, , payload] = (await subscriber.next()).split("\r\n").slice(-3);
    if (payload === "end") return messages;
    messages.push(`${channel!.split(":").at(-1)} ${payload}`);
  }
}

const blockedClients = (count: number, asker: RespClient) =>
  eventually(`${count} blocked clients`, async () =>
    (await asker.call("INFO", "clients")).includes(`blocked_clients:${count}`),
  );

test.each([0, 1, 2])("a limited user on node %d reaches no foreign key of another group", async (index) => {
  const rules = ["reset", "on", "nopass", "+@all", "-append", `~${A}`, `~${B}`, `%R~${C}`, "&own"];
  await connect(index, `ACL SETUSER limited ${rules.join(" ")}`);
  await client.call("MSET", C, "readable", D, "secret");
  const limited = await connect(index, "AUTH limited any");
  const both = [`SET ${A} 1`, `SET ${B} 1`];
  expect(await limited.call(...script(...both, `GET ${C}`))).toBe(bulk("readable"));
  for (const last of [`GET ${D}`, `DEL ${C}`, `APPEND ${B} x`, `RENAME ${D} ${A}`, "PUBLISH foreign x"])
    expect([last, await limited.call(...script(...both, last))]).toEqual([
      last,
      expect.stringMatching(/^-.*(NOPERM|permissions|can't)/),
    ]);
  for (const command of [`MGET ${A} ${D}`, `EXISTS ${A} ${D}`, `MSET ${A} 2 ${C} 2`, `BLPOP ${A} ${D} 0`])
    expect(await limited.call(...command.split(" "))).toStartWith("-NOPERM");
  expect(await limited.call("MGET", A, C)).toBe(`*2\r\n${bulk("1")}\r\n${bulk("readable")}`);
  expect(await client.pipeline([B, C, D].map((key) => ["GET", key]))).toEqual(
    ["1", "readable", "secret"].map(bulk),
  );
});

test("a step that is tried several times sends each event and message once", async () => {
  const subscriber = await connect(1, "CONFIG SET notify-keyspace-events EA", "PSUBSCRIBE *");
  await client.call("MSET", A, "1", B, "2");
  await client.call("RENAME", A, C);
  await client.call(...script("PUBLISH news first", `INCR ${B}`, `INCR ${C}`, `LPUSH ${D} x`));
  await client.call("SET", "end", "1");
  const expected = [`set ${A}`, `set ${B}`, `rename_from ${A}`, `rename_to ${C}`, "news first"];
  expect((await messagesUntilEnd(subscriber)).sort()).toEqual(
    [...expected, `incrby ${B}`, `incrby ${C}`, `lpush ${D}`].sort(),
  );
  await client.call("CONFIG", "SET", "notify-keyspace-events", "");
});

test.each([
  ["MGET", [["MGET", A, B]]],
  ["EXEC", [["MULTI"], ["GET", A], ["GET", B], ["EXEC"]]],
  ["SUNION", [["SUNION", A, B]]],
])("keys read by %s are tracked, and a write across groups invalidates them", async (_, reads) => {
  const tracking = await connect(2, "HELLO 3", "CLIENT TRACKING ON");
  await tracking.pipeline(reads);
  await client.call(...script(`SET ${A} 1`, `SET ${B} 1`, `SET ${C} 1`));
  const invalidated = new Set<string>();
  while (invalidated.size < 2)
    for (const key of (await tracking.next()).match(/k\d+/g) ?? []) invalidated.add(key);
  expect(invalidated).toEqual(new Set([A, B]));
});

test("a function uses undeclared keys of other groups", async () => {
  const code = `#!lua name=across
    redis.register_function('move', function(keys, args)
      redis.call('decr', keys[1])
      return redis.call('incr', args[1])
    end)
    redis.register_function{function_name = 'peek', flags = {'no-writes'},
      callback = function(keys, args) return {redis.call('get', keys[1]), redis.call('get', args[1])} end}`;
  expect(await client.call("FUNCTION", "LOAD", code)).toBe(bulk("across"));
  for (const index of [0, 1, 2])
    expect(await (await connect(index)).call("FCALL", "move", "1", B, D)).toBe(`:${index + 1}`);
  expect(await client.call("FCALL_RO", "peek", "1", B, D)).toBe(`*2\r\n${bulk("-3")}\r\n${bulk("3")}`);
});

test("deadlines move with their keys, and expired keys are missing", async () => {
  const deadline = String(Date.now() + 3_600_000);
  await client.pipeline([
    ["HSET", A, "f", "v"],
    ["PEXPIREAT", A, deadline],
    ["RENAME", A, B],
    ["COPY", B, C],
    ["SET", D, "gone", "PX", "1"],
  ]);
  expect(await client.pipeline([B, C].map((key) => ["PEXPIRETIME", key]))).toEqual([
    `:${deadline}`,
    `:${deadline}`,
  ]);
  await eventually("the key expires", async () => (await client.call("EXISTS", A, D)) === ":0");
  expect(await client.call("RENAME", D, A)).toBe("-ERR no such key");
  expect(await client.call("RENAMENX", B, D)).toBe(":1");
});

test("a blocked client that has left takes no element", async () => {
  const asker = await connect(1);
  const leaving = await connect(1);
  leaving.raw.write(`BLMOVE ${A} ${B} LEFT LEFT 0\r\n`);
  await blockedClients(1, asker);
  leaving.raw.close();
  await blockedClients(0, asker);
  await asker.call("LPUSH", A, "x");
  expect(await asker.call("BLPOP", B, C, "0.05")).toBe("*-1");
  expect(await asker.call("LLEN", A)).toBe(":1");
});

test("RENAME of a collection beyond the limit is refused and loses nothing", async () => {
  const element = "x".repeat(MIB / 2);
  for (let i = 0; i < 36; i++) await client.call("RPUSH", A, element);
  expect(await client.call("RENAME", A, B)).toMatch(/^-ERR .*(large|bytes|MiB)/);
  expect(await client.pipeline([A, B].map((key) => ["LLEN", key]))).toEqual([":36", ":0"]);
  await client.call("LTRIM", A, "0", "19");
  expect(await client.call("RENAME", A, B)).toBe("+OK");
  expect(await client.call("LINDEX", B, "19")).toBe(bulk(element));
});

test("MGET and DEL that are too large for one step still complete", async () => {
  const keys = Array.from({ length: 15 }, (_, i) => `large${i}`);
  const value = "x".repeat(MIB - 100);
  await client.pipeline(keys.map((key) => ["SET", key, value]));
  const reply = await client.call("MGET", ...keys);
  expect(reply === [`*${keys.length}`, ...keys.map(() => bulk(value))].join("\r\n")).toBeTrue();
  const many = Array.from({ length: 12_000 }, (_, i) => `small${i}`);
  expect(await client.call("MSET", ...many.flatMap((key) => [key, "v"]))).toBe("+OK");
  expect(await client.call("EXISTS", ...many)).toBe(":12000");
  expect(await client.call("DEL", ...keys, ...many)).toBe(":12015");
});
