import { expect, test } from "bun:test";
import { nodeId } from "../../../../protocol/ids.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { topologyNode } from "../../../../test/support/topology-node.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";

const start = serverPerTest();

/** Sends commands, and waits for exactly these replies. */
async function expectReplies(client: RawClient, commands: string, replies: string): Promise<void> {
  client.write(commands);
  expect(await client.expect(replies)).toBe(replies);
}

const bulks = (...parts: string[]): string => parts.map((part) => `$${part.length}\r\n${part}\r\n`).join("");

test("subscribers get the messages of their channels and patterns, in both versions of the protocol", async () => {
  const { port } = await start();
  const [old, current, publisher] = await Promise.all([1, 2, 3].map(() => RawClient.connect(port)));
  await expectReplies(old!, "SUBSCRIBE news\r\n", `*3\r\n${bulks("subscribe", "news")}:1\r\n`);
  current!.write("HELLO 3\r\n");
  await current!.until(() => current!.received.toString().endsWith("*0\r\n"));
  current!.received = Buffer.alloc(0);
  await expectReplies(
    current!,
    "PSUBSCRIBE n?ws\r\nSUBSCRIBE news\r\nSSUBSCRIBE news\r\n",
    `>3\r\n${bulks("psubscribe", "n?ws")}:1\r\n>3\r\n${bulks("subscribe", "news")}:2\r\n>3\r\n${bulks("ssubscribe", "news")}:1\r\n`,
  );
  await expectReplies(
    publisher!,
    "PUBLISH news one\r\nSPUBLISH news two\r\nPUBLISH olds x\r\n",
    ":3\r\n:1\r\n:0\r\n",
  );
  const message = bulks("message", "news", "one");
  expect(await old!.expect(`*3\r\n${message}`)).toBe(`*3\r\n${message}`);
  const all = `>3\r\n${message}>4\r\n${bulks("pmessage", "n?ws", "news", "one")}>3\r\n${bulks("smessage", "news", "two")}`;
  expect(await current!.expect(all)).toBe(all);
  // With RESP3 a subscriber may use all commands.
  await expectReplies(current!, "PING\r\nGET none\r\n", "+PONG\r\n_\r\n");
  await expectReplies(publisher!, "PUBSUB CHANNELS\r\nPUBSUB NUMPAT\r\n", `*1\r\n${bulks("news")}:1\r\n`);
  await expectReplies(
    publisher!,
    "PUBSUB NUMSUB news n*\r\n",
    `*4\r\n${bulks("news")}:2\r\n${bulks("n*")}:0\r\n`,
  );
  current!.close();
  old!.close();
  await waitFor(() => {
    publisher!.write("PUBSUB NUMPAT\r\n");
    return publisher!.received.toString().endsWith(":0\r\n");
  });
});

test("each confirmation has the number of subscriptions until then, for events of keys as well", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  for (const [one, two] of [
    ["a", "b"],
    ["__keyevent@0__:set", "__keyevent@0__:del"],
  ] as const) {
    await expectReplies(
      client,
      `SUBSCRIBE ${one} ${two}\r\nUNSUBSCRIBE ${one} ${two}\r\n`,
      [
        [one, 1],
        [two, 2],
      ]
        .map(([name, count]) => `*3\r\n${bulks("subscribe", String(name))}:${count}\r\n`)
        .join("") +
        [
          [one, 1],
          [two, 0],
        ]
          .map(([name, count]) => `*3\r\n${bulks("unsubscribe", String(name))}:${count}\r\n`)
          .join(""),
    );
  }
});

test("a message comes before or after a long reply, not within it", async () => {
  const { port, handler } = await start();
  const value = new Uint8Array(2_000).fill(0x61);
  await handler.putAll(3_000, (i) => [`k${i}`, value]);
  const [reader, publisher] = await Promise.all([1, 2].map(() => RawClient.connect(port)));
  reader!.write("HELLO 3\r\nSUBSCRIBE c\r\n");
  await reader!.until(() => reader!.received.toString().endsWith(":1\r\n"));
  reader!.received = Buffer.alloc(0);
  reader!.write("SCANPREFIX k\r\n");
  await reader!.until(() => reader!.received.length > 0);
  const message = `>3\r\n${bulks("message", "c", "m")}`;
  let published = 0;
  // One message in each turn, until the whole reply is there.
  const end = "the end";
  reader!.write(`ECHO '${end}'\r\n`);
  while (!reader!.received.includes(end)) {
    publisher!.write("PUBLISH c m\r\n");
    published++;
    await publisher!.take(4);
  }
  await reader!.until(() => reader!.received.toString().split(message).length - 1 === published);
  const entry = bulks("k0", Buffer.from(value).toString()).length;
  const list = reader!.received.toString().replaceAll(message, "");
  expect(list).toStartWith("*6000\r\n$2\r\nk0\r\n");
  expect(list.length).toBeGreaterThan(3_000 * entry);
  // A message within the list would have made two adjacent pieces of it.
  const first = reader!.received.indexOf(message);
  const listEnd = reader!.received.lastIndexOf("$4\r\nk999\r\n$2000\r\n") + 10 + 7 + 2_002;
  expect(first === 0 || first >= listEnd).toBe(true);
  expect(published).toBeGreaterThan(1);
});

test("PUBLISH waits for earlier writes of its connection", async () => {
  const server = await start();
  const held: Parameters<typeof server.handler.release>[0][] = [];
  server.handler.held = held;
  const [subscriber, publisher] = await Promise.all([1, 2].map(() => RawClient.connect(server.port)));
  await expectReplies(subscriber!, "SUBSCRIBE c\r\n", `*3\r\n${bulks("subscribe", "c")}:1\r\n`);
  publisher!.write("SET a 1\r\nPUBLISH c changed\r\n");
  await waitFor(() => held.length === 1);
  await expectReplies(subscriber!, "PING\r\n", `*2\r\n${bulks("pong", "")}`);
  server.handler.release(held[0]!);
  const message = `*3\r\n${bulks("message", "c", "changed")}`;
  expect(await subscriber!.expect(message)).toBe(message);
  expect(await publisher!.expect("+OK\r\n:1\r\n")).toBe("+OK\r\n:1\r\n");
});

test("a subscriber that reads nothing is disconnected, and others are not", async () => {
  const { port, server, log } = await start({ pushBytesMax: 1024 * 1024 });
  const [lazy, eager, publisher] = await Promise.all([1, 2, 3].map(() => RawClient.connect(port)));
  for (const client of [lazy!, eager!]) {
    await expectReplies(client, "SUBSCRIBE c\r\n", `*3\r\n${bulks("subscribe", "c")}:1\r\n`);
  }
  lazy!.pause();
  const content = "x".repeat(100_000);
  const message = `*3\r\n${bulks("message", "c", content)}`;
  let receivers = "";
  for (let i = 0; i < 1_000 && receivers !== ":1\r\n"; i++) {
    publisher!.write(`*3\r\n${bulks("PUBLISH", "c", content)}`);
    expect(await eager!.expect(message)).toBe(message);
    receivers = (await publisher!.take(4)).toString();
  }
  expect(receivers).toBe(":1\r\n");
  expect(server.connections).toBe(2);
  expect(log.lines.join("\n")).toContain("has not read 1048576 bytes of messages");
  lazy!.close();
});

test("messages and questions reach the clients of other nodes, and a lost node is left out", async () => {
  const one = await start();
  const two = await start();
  const nodes = ["n1", "n2", "n3"].map((id, i) => topologyNode(nodeId(id), `127.0.0.1:${7001 + i}`));
  one.handler.topology = { ...(await one.handler.ownTopology()), nodes, view: 1 };
  one.handler.askRedisClients = (request, sink, requestId) => {
    if (request.node === "n2") two.server.askRedisClients(request, sink, requestId);
    else sink.reply(requestId, { kind: "error", error: "UNAVAILABLE", message: "lost", leader: undefined });
  };
  const [here, there] = [await RawClient.connect(one.port), await RawClient.connect(two.port)];
  await expectReplies(
    there,
    "SUBSCRIBE c d\r\n",
    `*3\r\n${bulks("subscribe", "c")}:1\r\n*3\r\n${bulks("subscribe", "d")}:2\r\n`,
  );
  await expectReplies(there, "PSUBSCRIBE c*\r\n", `*3\r\n${bulks("psubscribe", "c*")}:3\r\n`);
  await expectReplies(here, "PUBLISH c hello\r\n", ":2\r\n");
  const expected = `*3\r\n${bulks("message", "c", "hello")}*4\r\n${bulks("pmessage", "c*", "c", "hello")}`;
  expect(await there.expect(expected)).toBe(expected);
  await expectReplies(
    here,
    "PUBSUB NUMSUB c e\r\nPUBSUB NUMPAT\r\n",
    `*4\r\n${bulks("c")}:1\r\n${bulks("e")}:0\r\n:1\r\n`,
  );
  await expectReplies(here, "PUBSUB CHANNELS [d]\r\n", `*1\r\n${bulks("d")}`);
  expect(one.log.lines.filter((line) => line.includes("has not responded"))).toEqual([
    expect.stringContaining("n3"),
  ]);
  await one.handler.put("k", utf8("v"));
  await expectReplies(here, "GET k\r\n", "$1\r\nv\r\n");
});

test("messages of transactions and scripts are sent on all nodes once their changes are committed", async () => {
  const server = await start();
  const { port, handler } = server;
  handler.topology = {
    ...(await handler.ownTopology()),
    nodes: ["n1", "n2"].map((id) => topologyNode(nodeId(id), "127.0.0.1:7001")),
    view: 1,
  };
  const elsewhere: string[] = [];
  handler.askRedisClients = (request, sink, requestId) => {
    if (request.subject.startsWith("publish"))
      elsewhere.push(`${request.subject} ${fromUtf8(request.name)} ${fromUtf8(request.content)}`);
    sink.reply(requestId, { kind: "integer", value: 0n });
  };
  const [subscriber, publisher] = await Promise.all([1, 2].map(() => RawClient.connect(port)));
  await expectReplies(subscriber!, "SUBSCRIBE c\r\n", `*3\r\n${bulks("subscribe", "c")}:1\r\n`);
  const held: Parameters<typeof handler.release>[0][] = [];
  handler.held = held;
  publisher!.write("MULTI\r\nSET a 1\r\nPUBLISH c one\r\nSPUBLISH c two\r\nGET a\r\nEXEC\r\n");
  await waitFor(() => held.length === 1);
  await expectReplies(subscriber!, "PING\r\n", `*2\r\n${bulks("pong", "")}`);
  handler.held = undefined;
  handler.release(held[0]!);
  const replies = `+OK\r\n${"+QUEUED\r\n".repeat(4)}*4\r\n+OK\r\n:1\r\n:0\r\n$1\r\n1\r\n`;
  expect(await publisher!.expect(replies)).toBe(replies);
  await expectReplies(
    publisher!,
    `EVAL "return redis.call('publish', KEYS[1], ARGV[1])" 1 c three\r\n`,
    ":1\r\n",
  );
  const messages = ["one", "three"].map((content) => `*3\r\n${bulks("message", "c", content)}`).join("");
  expect(await subscriber!.expect(messages)).toBe(messages);
  expect(elsewhere).toEqual(["publish c one", "publishToShard c two", "publish c three"]);
});

test.each(["+switch-master", "+sdown", "-sdown", "+slave", "+sentinel"])(
  "no client can publish Sentinel's event %s",
  async (channel) => {
    const { port } = await start();
    using subscriber = await RespClient.connect(port);
    using publisher = await RespClient.connect(port);
    await subscriber.call("PSUBSCRIBE", "*");
    const publish = ["PUBLISH", channel, "mymaster 127.0.0.1 1 127.0.0.1 2"];
    const script = ["EVAL", "return redis.call(unpack(ARGV))", "0", ...publish];
    for (const commands of [[publish], [["MULTI"], publish, ["EXEC"]], [script]])
      expect((await publisher.pipeline(commands)).at(-1)).toContain("-ERR only the nodes publish");
    expect(await publisher.call("PUBLISH", "+15550100", "call")).toBe(":1");
    expect(await subscriber.next()).toEndWith("call");
  },
);

test("a subscriber that has missed a message gets its pending replies before the connection closes", async () => {
  const { port, handler, server } = await start();
  const client = await RawClient.connect(port);
  client.write("HELLO 3\r\nSUBSCRIBE c\r\n");
  await client.until(() => client.received.toString().endsWith("c\r\n:1\r\n"));
  const held: Parameters<typeof handler.release>[0][] = [];
  handler.held = held;
  client.write("INCRBY n 7\r\n");
  await waitFor(() => held.length === 1);
  const report = { subject: "lostMessages", name: utf8("n2"), content: Uint8Array.of(0x40, 0) } as const;
  server.askRedisClients({ kind: "redisClients", node: nodeId("n1"), ...report }, { reply() {} }, 0);
  handler.held = undefined;
  handler.release(held[0]!);
  await client.until(() => client.received.toString().endsWith(":7\r\n"));
  await waitFor(() => server.connections === 0);
});
