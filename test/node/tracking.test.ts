import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { keyspaceId } from "../../protocol/ids.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../support/eventually.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SCRIPT = "EVAL return(redis.call(unpack(ARGV))) 0";
const ALL = ">2\r\n$10\r\ninvalidate\r\n_";
const invalidation = (key: string) => `>2\r\n$10\r\ninvalidate\r\n*1\r\n$${key.length}\r\n${key}`;

/** Tracking connections use `entry`, which is a follower. */
let entry: MemoryNode;
let other: MemoryNode;
let leader: MemoryNode;
let nodes: MemoryNode[];
let writer: RespClient;
const clients: RespClient[] = [];

beforeAll(async () => {
  nodes = await startMemoryNodes(3, { shards: 4, groups: 1 });
  const { shards } = await nodes[0]!.handler.ownTopology();
  leader = nodes.find((_, i) => `n${i + 1}` === shards[0]!.leader)!;
  [entry, other] = nodes.filter((node) => node !== leader) as [MemoryNode, MemoryNode];
  writer = await RespClient.connect(other.port);
});
afterEach(() => {
  for (const client of clients.splice(0)) client.raw.close();
});
afterAll(async () => {
  writer.raw.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

const run = async (client: RespClient, commands: string): Promise<string[]> =>
  client.pipeline(commands.split(",").map((command) => command.split(" ")));

async function connect(commands: string, node = entry): Promise<RespClient> {
  const client = await RespClient.connect(node.port);
  clients.push(client);
  expect((await run(client, commands)).filter((reply) => reply.startsWith("-"))).toEqual([]);
  return client;
}

/** The keys that are invalidated before the key `end`, which the client must have read. */
async function invalidatedKeys(client: RespClient): Promise<string[]> {
  await writer.call("SET", "end", "1");
  const keys: string[] = [];
  while (keys.at(-1) !== "end")
    keys.push(...((await client.next()).match(/(?<=\n)\w+(?=\r|$)/g) ?? []).slice(1));
  return keys.slice(0, -1);
}

test.each([
  ["", "GET a,MGET b end,HGET h f", "SET a 1,SET a 2,SET c 1,HSET h f 1,INCR b", "a h b"],
  [
    "",
    "MULTI,GET a,EXEC,EVAL_RO return(redis.call(unpack(ARGV))) 1 c GET b,GET end",
    "SET a 1,SET c 1,SET b 1",
    "a b",
  ],
  [" OPTIN", "GET a,CLIENT CACHING YES,MULTI,GET b,GET end,EXEC,GET c", "MSET a 1 b 1 c 1", "b"],
  [" OPTOUT", "CLIENT CACHING NO,GET a,GET b,GET end", "MSET a 1 b 1", "b"],
  [" BCAST PREFIX p PREFIX en", "PING", "SET p1 1,SET q1 1,SET p2 1", "p1 p2"],
  ["", "GET a,CLIENT TRACKING OFF,CLIENT TRACKING ON,GET b,GET end", "MSET a 1 b 1", "b"],
  [" NOLOOP BCAST", "SET a 1 EX 100,MSET b 1 d 2", "SET c 1,SET b 3", "c b"],
  ["", "CONFIG SET tracking-table-max-keys 0,READONLY,GET a,GET end", "SET a 1", "a"],
])("TRACKING ON%s, %s: %s invalidates %s", async (options, reads, writes, keys) => {
  const client = await connect(`HELLO 3,CLIENT TRACKING ON${options}`);
  await run(client, reads);
  await run(writer, writes);
  expect(await invalidatedKeys(client)).toEqual(keys.split(" "));
});

test("expiry and a write of the binary protocol invalidate a key; FLUSHDB and a drop invalidate all", async () => {
  const client = await connect("HELLO 3,CLIENT TRACKING ON,GET native");
  await other.handler.put("native", utf8("1"));
  expect(await client.next()).toBe(invalidation("native"));
  await run(client, "SET brief 1 PX 300");
  await connect("HELLO 3,CLIENT TRACKING ON BCAST PREFIX brief").then(async (broadcast) =>
    expect(await broadcast.next()).toBe(invalidation("brief")),
  );
  await writer.call("FLUSHDB");
  expect(await client.next()).toBe(ALL);
  const request = {
    kind: "createKeyspace",
    name: "doomed",
    mode: "raft",
    token: 1,
    forwarded: false,
  } as const;
  const { value } = await other.handler.send(request, "integer");
  await other.handler.send(
    { kind: "dropKeyspace", id: keyspaceId(Number(value)), forwarded: false },
    "integer",
  );
  expect(await client.next()).toBe(ALL);
});

test.each(["GET raced", `${SCRIPT} GET raced`])(
  "the invalidation of a key that changes while %s is in flight follows the reply",
  async (command) => {
    await writer.call("SET", "raced", "old");
    const client = await connect(`HELLO 3,${command},CLIENT TRACKING ON,GET end`);
    entry.handler.held = [];
    client.raw.write(`${command}\r\n`);
    const read = await eventually("the read is sent", () => entry.handler.held![0]);
    entry.handler.held = undefined;
    const response = await entry.handler.send(read.request, "value");
    await writer.call("SET", "raced", "new");
    expect(await invalidatedKeys(client)).toEqual([]);
    read.sink.reply(read.requestId, response);
    expect([await client.next(), await client.next()]).toEqual(["$3\r\nold", invalidation("raced")]);
  },
);

test.each(["SET own 1", `${SCRIPT} SET own 1`])(
  "%s invalidates its key before the next reply",
  async (command) => {
    const client = await connect("HELLO 3,CLIENT TRACKING ON,GET own");
    expect(await run(client, `${command},PING`)).toEqual(["+OK", invalidation("own")]);
  },
);

test.each([
  "SET k 2 NX",
  "SET k 2 EX 0",
  "LPUSH k 1",
  "DEL missing",
  `${SCRIPT} SET k 2 NX`,
  "MULTI,SET k 2 NX,EXEC",
])("with NOLOOP, %s changes nothing and hides no change of another client", async (commands) => {
  await writer.call("SET", "k", "1");
  const client = await connect("HELLO 3,CLIENT TRACKING ON NOLOOP,MGET k end");
  await run(client, commands);
  await writer.call("SET", "k", "3");
  expect(await invalidatedKeys(client)).toEqual(["k"]);
});

test.each([
  "INCR k,APPEND k 1,EXPIRE k 100,PERSIST k,GETDEL k",
  "SET k 1 NX",
  "SET k 1,DEL k",
  "MSET k 1 l 2,RENAME k l,UNLINK k l",
  "HSET k f 1,HDEL k f,SADD k 1,SORT k STORE l,ZUNIONSTORE k 1 k",
  "RPUSH k 1,BLPOP k 0",
  "XADD k 1 f v,XGROUP CREATE k g 0,XDEL k 1",
  "MULTI,RPUSH k 1,SET l 1,EXEC",
  `${SCRIPT} RPUSH k 1`,
  "FCALL run 0 HSET k f 1",
])("with NOLOOP, %s causes no invalidation", async (commands) => {
  const library = "redis.register_function('run', function(_, args) return redis.call(unpack(args)) end)";
  await writer.call("FUNCTION", "LOAD", "REPLACE", `#!lua name=tracking\n${library}`);
  for (const [node, options, isPipelined] of [
    [entry, "", false],
    [entry, " BCAST", true],
    [leader, "", true],
    [leader, " BCAST", false],
  ] as const) {
    await writer.call("DEL", "k", "l");
    using client = await connect(`HELLO 3,CLIENT TRACKING ON NOLOOP${options},MGET k l end`, node);
    const replies: string[] = [];
    for (const part of isPipelined ? [commands] : commands.split(","))
      replies.push(...(await run(client, part)));
    expect(replies.filter((reply) => /^[->]/.test(reply))).toEqual([]);
    await writer.call("SET", "l", "other");
    expect(await invalidatedKeys(client)).toEqual(["l"]);
  }
});

test("with NOLOOP, changes that overtake the result of a write are told apart afterwards", async () => {
  const client = await connect("HELLO 3,CLIENT TRACKING ON NOLOOP BCAST");
  const witness = await connect("HELLO 3,CLIENT TRACKING ON BCAST");
  entry.handler.held = [];
  client.raw.write(`${SCRIPT} MSET mine 1 both 1\r\n`);
  const call = await eventually("the call is sent", () => entry.handler.held![0]);
  entry.handler.held = undefined;
  const response = await entry.handler.send(call.request, "value");
  await writer.call("SET", "both", "2");
  expect(await invalidatedKeys(witness)).toContain("mine");
  call.sink.reply(call.requestId, response);
  const messages = [await client.next(), await client.next()].sort();
  expect(messages).toEqual(["+OK", ">2\r\n$10\r\ninvalidate\r\n*2\r\n$4\r\nboth\r\n$3\r\nend"]);
});

test("with NOLOOP, writes across groups cause no invalidation and hide none", async () => {
  const [node] = await startMemoryNodes(1, { shards: 4, groups: 4 });
  try {
    const client = await connect("HELLO 3,CLIENT TRACKING ON NOLOOP BCAST", node);
    const stranger = await connect("PING", node);
    expect(await run(client, "MSET a 1 b 1 c 1,DEL a b d,SET d 1")).toEqual(["+OK", ":2", "+OK"]);
    for (const [command, key] of [
      ["DEL d", "d"],
      ["SET a 2", "a"],
      ["SET c 2", "c"],
    ] as const) {
      await run(stranger, command);
      expect(await client.next()).toBe(invalidation(key));
    }
  } finally {
    await node!.node.stop();
  }
});

test.each([
  ["", "XREAD BLOCK 0 STREAMS log $"],
  [" NOLOOP", "BLPOP nothing 0"],
])("with TRACKING ON%s, an invalidation arrives during %s", async (options, command) => {
  await run(writer, "DEL log,XADD log 1 f v");
  const client = await connect(`HELLO 3,CLIENT TRACKING ON${options},XLEN log`);
  const id = (await client.call("CLIENT", "ID")).slice(1);
  client.raw.write(`${command}\r\n`);
  await eventually("the client blocks", async () =>
    (await writer.call("CLIENT", "LIST", "ID", id)).includes("flags=b"),
  );
  await writer.call("XDEL", "log", "1");
  expect(await client.next()).toBe(invalidation("log"));
  if (options !== "") return;
  await writer.call("XADD", "log", "2", "f", "v");
  while (!(await client.next()).includes("2-0"));
  await writer.call("XDEL", "log", "2");
  expect(await client.next()).toBe(invalidation("log"));
});

test("a full table invalidates its oldest key", async () => {
  const client = await connect("HELLO 3,CONFIG SET tracking-table-max-keys 2,CLIENT TRACKING ON,GET x,GET y");
  expect(await run(client, "GET z")).toEqual([invalidation("x")]);
  await connect("CONFIG SET tracking-table-max-keys 0");
});

test("a read of a leaderless keyspace is invalidated at once", async () => {
  await other.handler.send(
    { kind: "createKeyspace", name: "carts", mode: "quorum", token: 2, forwarded: false },
    "integer",
  );
  const client = await connect("HELLO 3,SELECT carts,CLIENT TRACKING ON");
  await client.call("GET", "cart");
  expect(await client.next()).toBe(invalidation("cart"));
});

test.each(["the same", "another"])(
  "REDIRECT reaches a RESP2 connection on %s node, until it closes",
  async (node) => {
    const receiver = await connect("PING", node === "another" ? other : entry);
    const id = (await receiver.call("CLIENT", "ID")).slice(1);
    await receiver.call("SUBSCRIBE", "__redis__:invalidate");
    const client = await connect(`HELLO 3,CLIENT TRACKING ON REDIRECT ${id},MGET r s`);
    await writer.call("SET", "r", "1");
    expect(await receiver.next()).toBe("*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\nr");
    await writer.call("CLIENT", "KILL", "ID", id);
    await writer.call("SET", "s", "1");
    expect(await client.next()).toContain("tracking-redir-broken");
    expect(await client.call("CLIENT", "TRACKING", "ON", "REDIRECT", id)).toContain("does not exist");
  },
);

test("REDIRECT reaches another user only with permission for the channel, on any node", async () => {
  const pair = await startMemoryNodes(2, { secrets: () => ["s".repeat(32)] });
  try {
    const admin = await connect("PING", pair[0]);
    const setRules = async (rules: string): Promise<void> => {
      expect(await run(admin, `ACL SETUSER shop reset on nopass +@all ~shop:* ${rules}`)).toEqual(["+OK"]);
      for (const node of pair) {
        using client = await connect("PING", node);
        await eventually("the node has the rules", async () =>
          (await client.call("ACL", "LIST")).includes(rules),
        );
      }
    };
    for (const node of pair) {
      const redirect = async (login: string): Promise<[RespClient, RespClient, string]> => {
        const receiver = await connect(login, node);
        const id = (await receiver.call("CLIENT", "ID")).slice(1);
        await receiver.call("SUBSCRIBE", "shop:news");
        const client = await connect("HELLO 3 AUTH shop any", pair[0]);
        return [receiver, client, await client.call("CLIENT", "TRACKING", "ON", "BCAST", "REDIRECT", id)];
      };
      await setRules("&shop:*");
      expect((await redirect("PING"))[2]).toStartWith("-NOPERM");
      const [own] = await redirect("AUTH shop any");
      await admin.call("SET", "shop:1", "1");
      expect(await own.next()).toEndWith("shop:1");

      await setRules("&shop:* &__redis__:invalidate");
      const [foreign, client] = await redirect("PING");
      await admin.call("SET", "shop:2", "1");
      expect(await foreign.next()).toEndWith("shop:2");
      await setRules("&shop:* &other");
      await admin.call("SET", "shop:3", "1");
      expect(await client.next()).toContain("tracking-redir-broken");
      expect(await foreign.call("PING")).toContain("pong");
    }
  } finally {
    await Promise.all(pair.map(({ node }) => node.stop()));
  }
});
