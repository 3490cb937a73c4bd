import { afterEach, expect, test } from "bun:test";
import { errorResponse } from "../../protocol/errors.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard, split } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

let nodes: MemoryNode[] = [];
const clients: RespClient[] = [];
afterEach(async () => {
  for (const client of clients.splice(0)) client.raw.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

async function start(count: number, options: MemoryNodeOptions = {}): Promise<RespClient[]> {
  nodes = await startMemoryNodes(count, { shards: 4, groups: 1, ...options });
  return Promise.all(nodes.map(connect));
}

async function connect({ port }: MemoryNode): Promise<RespClient> {
  const client = await RespClient.connect(port);
  clients.push(client);
  return client;
}

/** The events of `__keyevent` messages as `event key`, up to the key `end`. */
async function eventsUntilEnd(subscriber: RespClient): Promise<string[]> {
  const events: string[] = [];
  for (;;) {
    const [channel, , key] = (await subscriber.next()).split("\r\n").slice(-3);
    if (key === "end") return events;
    events.push(`${channel!.split(":")[1]} ${key}`);
  }
}

test.each([
  ["En", "SET a 1,SET a 2,DEL a,APPEND a 1,HSET h f 1,HSET h g 1", "new a,new a,new h"],
  [
    "Em$",
    "SET a 1,GET a,GET b,MGET a c,TTL d,HGET e f,INCR n",
    "set a,keymiss b,keymiss c,keymiss d,keymiss e,incrby n",
  ],
  ["EAn", "SET a 1,SET a 2", "new a,set a,set a"],
  ["EA", "SET a 1 PXAT 1,GET a", "set a,expire a,expired a"],
  ["El$", "HSET h f 1,RPUSH l 1,SADD s 1,ZADD z 1 a,LPOP l", "rpush l,lpop l"],
  ["Ehsz$", "HSET h f 1,RPUSH l 1,SADD s 1,ZADD z 1 a,DEL s", "hset h,sadd s,zadd z"],
])("with the classes %s, PSUBSCRIBE * reports %s", async (classes, commands, events) => {
  const [subscriber, writer] = await start(3);
  await subscriber!.call("CONFIG", "SET", "notify-keyspace-events", classes);
  await subscriber!.call("PSUBSCRIBE", "*");
  for (const command of `${commands},SET end 1`.split(",")) await writer!.call(...command.split(" "));
  expect(await eventsUntilEnd(subscriber!)).toEqual(events.split(","));
});

test("an existing pattern gets events only once the setting is made", async () => {
  const [client] = await start(1);
  const subscriber = await connect(nodes[0]!);
  await subscriber.call("PSUBSCRIBE", "*event*");
  await client!.call("SET", "early", "1");
  await client!.call("CONFIG", "SET", "notify-keyspace-events", "EA");
  await client!.call("MSET", "late", "1", "end", "1");
  expect(await eventsUntilEnd(subscriber)).toEqual(["set late"]);
});

test("CLIENT REPLY OFF does not suppress the confirmation of a subscription", async () => {
  const [client] = await start(1);
  client!.raw.write("CLIENT REPLY OFF\r\nSUBSCRIBE news\r\n");
  expect(await client!.next()).toEndWith("news\r\n:1");
});

test("a single node reports the miss of a GET", async () => {
  const [client] = await start(1);
  const subscriber = await connect(nodes[0]!);
  await subscriber.pipeline([
    ["CONFIG", "SET", "notify-keyspace-events", "Em"],
    ["PSUBSCRIBE", "*"],
  ]);
  for (const key of ["absent", "end"]) await client!.call("GET", key);
  expect(await eventsUntilEnd(subscriber)).toEqual(["keymiss absent"]);
});

test("each expiry has one event, also if a write replaces the key first; a flushed key has none", async () => {
  const [subscriber, writer] = await start(3);
  await subscriber!.call("SUBSCRIBE", "__keyevent@0__:expired");
  await writer!.pipeline([["MULTI"], ["SET", "flushed", "1", "PX", "1"], ["FLUSHDB"], ["EXEC"]]);
  for (let locks = 0; locks < 10; )
    if ((await writer!.call("SET", "k", "1", "NX", "PX", "2")) === "+OK") locks++;
  await writer!.call("SET", "end", "1", "PX", "50");
  expect(await eventsUntilEnd(subscriber!)).toEqual(Array(10).fill("expired k"));
  expect(await writer!.call("INFO", "stats")).toMatch(/expired_keys:1[01]\r/);
});

test("events arrive once across a split and a wider subscription", async () => {
  const [subscriber, writer] = await start(3);
  const keys = keyPerShard(4);
  await subscriber!.call("SUBSCRIBE", "__keyevent@0__:expired");
  const all = await connect(nodes[0]!);
  await all.call("SUBSCRIBE", "__keyevent@0__:set");
  for (const key of keys) await writer!.call("SET", key, "1");
  await split(nodes[0]!, 2);
  for (const key of keys) await writer!.call("SET", key, "2");
  await writer!.call("SET", "end", "1", "PX", "50");
  expect(await eventsUntilEnd(subscriber!)).toEqual([]);
  expect((await eventsUntilEnd(all)).sort()).toEqual([...keys, ...keys].map((key) => `set ${key}`).sort());
});

test("a node without a replica gets the events of a new database", async () => {
  const all = await start(4);
  const { replicas } = (await nodes[0]!.handler.ownTopology()).shards[0]!;
  const at = nodes.findIndex((_, i) => !replicas.some((id) => id === `n${i + 1}`));
  const [subscriber, writer] = [all[at]!, all[(at + 1) % 4]!];
  await subscriber.call("PSUBSCRIBE", "__keyevent@7__:*");
  await writer.pipeline([
    ["SELECT", "7"],
    ["INCR", "n"],
    ["SET", "end", "1"],
  ]);
  expect(await eventsUntilEnd(subscriber)).toEqual(["incrby n"]);
});

test.each(["a follower", "no replica"])(
  "a node with %s gets the events that the leader does not report",
  async (role) => {
    const all = await start(4);
    // A new cluster may be transferring the leadership.
    const { leader, replicas } = await eventually("the leader is known", async () =>
      (await nodes[0]!.handler.ownTopology()).shards.slice(0, 1).find((shard) => shard.leader !== null),
    );
    const at = ["n1", "n2", "n3", "n4"].findIndex(
      (id) => id !== leader && replicas.some((replica) => replica === id) === (role === "a follower"),
    );
    await all[at]!.call("SUBSCRIBE", "__keyevent@0__:set");
    const { handler } = nodes[at]!;
    let isLeaderSilent = false;
    handler.askRedisClients = (request, sink, requestId) => {
      if (request.node === leader) isLeaderSilent = true;
      else handler.release({ request, sink, requestId, routing: "forward" });
    };
    await eventually("the leader is not asked any more", () => isLeaderSilent);
    await all[(at + 1) % 4]!.call("MSET", "k", "1", "end", "1");
    expect(await eventsUntilEnd(all[at]!)).toEqual(["set k"]);
  },
);

test("a node that has lost events disconnects their subscribers, and no others", async () => {
  const all = await start(4);
  const { replicas } = (await nodes[0]!.handler.ownTopology()).shards[0]!;
  const at = nodes.findIndex((_, i) => !replicas.some((id) => id === `n${i + 1}`));
  const [subscriber, writer] = [all[at]!, all[(at + 1) % 4]!];
  const [ofPattern, ofNews] = [await connect(nodes[at]!), await connect(nodes[at]!)];
  await subscriber.call("SUBSCRIBE", "__keyevent@0__:set");
  await ofPattern.call("PSUBSCRIBE", "__keyspace@0__:*");
  await ofNews.call("SUBSCRIBE", "news");
  // The replies that carry the event do not reach the node.
  const { handler } = nodes[at]!;
  const polled = new Set<string>();
  handler.askRedisClients = (request, sink, requestId) => {
    if (request.subject === "keyEvents") polled.add(request.node);
    const reply: typeof sink.reply = (id, response) => {
      const hasEvent = response.kind === "value" && Buffer.from(response.value ?? []).includes("lost");
      sink.reply(id, hasEvent ? { ...response, value: new Uint8Array(0) } : response);
    };
    handler.release({ request, sink: { reply }, requestId, routing: "forward" });
  };
  await eventually("no earlier poll is in flight", () => polled.size === 3);
  // No later event follows, so the reports of progress must reveal the gap.
  await writer.call("SET", "lost", "1");
  await eventually("the subscribers are disconnected", () => subscriber.raw.over && ofPattern.raw.over);
  expect(await writer.call("PUBLISH", "news", "end")).toBe(":1");
});

test("PUBSUB fails instead of leaving out the subscribers of an overloaded node", async () => {
  const [client, subscriber] = await start(3, { redisOutage: "errors" });
  await subscriber!.call("SUBSCRIBE", "a");
  nodes[0]!.handler.askRedisClients = (_request, sink, requestId) =>
    sink.reply(requestId, errorResponse("OVERLOADED", "too many requests"));
  const commands = ["PUBSUB NUMSUB a b", "PUBSUB CHANNELS", "PUBSUB NUMPAT", "PING"];
  expect(await client!.pipeline(commands.map((line) => line.split(" ")))).toEqual([
    ...Array(3).fill(expect.stringMatching(/^-TRYAGAIN /)),
    "+PONG",
  ]);
});

test("with MOVED, only the leader of a key reports its events", async () => {
  const subscribers = await start(3, { redirect: "moved" });
  for (const subscriber of subscribers) await subscriber.call("SUBSCRIBE", "__keyevent@1__:set", "marker");
  for (const subscriber of subscribers) await subscriber.next();
  const writer = await connect(nodes[0]!);
  const database = { name: "1", mode: "raft", colocated: true, token: 1, forwarded: false } as const;
  await nodes[0]!.handler.send({ kind: "createKeyspace", ...database }, "integer");
  await writer.pipeline([
    ["SELECT", "1"],
    ["SET", "k", "1"],
    ["GET", "k"],
  ]);
  await writer.call("PUBLISH", "marker", "end");
  expect((await Promise.all(subscribers.map(eventsUntilEnd))).flat()).toEqual(["set k"]);
});
