/**
 * The promise of `docs/redis.md#pipelines`, as programs depend on it. With two shards, `a` is in one group
 * and `b`, `c` and `f` are in the other.
 */
import { afterAll, beforeAll, describe, expect, spyOn, test } from "bun:test";
import { type LocalCall, pipelineOf } from "../../../../protocol/client/local-pipeline.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import type { ClientRequest } from "../../../../protocol/messages.ts";
import { testSeed } from "../../../../test/support/seed.ts";
import { split } from "../../../../test/support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { pushableClock } from "../../../../test/support/server/pushable-clock.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { turnClock } from "../../../../test/support/server/turn-clock.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { seededRandom } from "../../../lib/prng.ts";
import { Departures } from "../../../net/departures.ts";
import { WriteGate } from "../../../net/write-gate.ts";
import { Execution } from "../../../redis/runner/execution.ts";
import { Participant } from "../../../replica/locks/participant.ts";
import { Scheduler } from "./scheduler.ts";

const start = serverPerTest();
const SKIPPED = "-CLUSTERDOWN an earlier command of this connection has failed; nothing was done";
/** Writes its key, and publishes its argument. */
const ANNOUNCE = "return{redis.call('incr',KEYS[1]),redis.call('publish','news',ARGV[1])}";

const parse = (text: string): string[][] => text.split("; ").map((command) => command.split(" "));
const bulk = (text: string): string => `$${text.length}\r\n${text}`;
const lastLine = (reply: string): string => reply.split("\r\n").at(-1)!;

async function subscribe(port: number): Promise<RespClient> {
  const subscriber = await RespClient.connect(port);
  await subscriber.call("SUBSCRIBE", "news");
  return subscriber;
}

/** The messages before the message `end`. */
async function messagesOf(subscriber: RespClient): Promise<string[]> {
  const messages: string[] = [];
  while (messages.at(-1) !== "end") messages.push(lastLine(await subscriber.next()));
  return messages.slice(0, -1);
}

/** Records the node's requests from now on. */
function requestsOf({ handler }: MemoryNode): () => ClientRequest[] {
  const execute = spyOn(handler, "execute");
  return () => execute.mock.calls.map(([request]) => request).filter(({ kind }) => kind !== "topology");
}

describe.each([
  ["one node", 1, {}, "0"],
  ["three nodes", 3, {}, "0"],
  ["database 1 of four groups", 3, { shards: 4 }, "1"],
  ["four groups", 3, { shards: 4 }, "0"],
] as const)("%s", (_name, count, options, database) => {
  let nodes: MemoryNode[];
  beforeAll(async () => {
    nodes = await startMemoryNodes(count, options);
  });
  afterAll(() => Promise.all(nodes.map(({ node }) => node.stop())));

  async function connect(number: number): Promise<RespClient> {
    const client = await RespClient.connect(nodes[number % count]!.port);
    await client.call("SELECT", database);
    return client;
  }

  test("a read that follows SET NX sees the writes of the lock's previous holder", async () => {
    const increment = async (number: number): Promise<void> => {
      using client = await connect(number);
      for (let done = 0; done < 20; ) {
        const [lock, value] = await client.pipeline(parse("SET lock 1 NX; GET n"));
        if (lock !== "+OK") continue;
        const next = value === "$-1" ? 1 : Number(lastLine(value!)) + 1;
        await client.pipeline(parse(`SET n ${next}; DEL lock`));
        done++;
      }
    };
    await Promise.all([0, 1, 2].map(increment));
    using client = await connect(0);
    expect(await client.call("GET", "n")).toBe(bulk("60"));
  });

  test("of two clients that set their own flag and read the other's, one sees the other", async () => {
    using left = await connect(0);
    using right = await connect(1);
    for (let round = 0; round < 30; round++) {
      const replies = await Promise.all([
        left.pipeline(parse(`SET left${round} 1; GET right${round}`)),
        right.pipeline(parse(`SET right${round} 1; GET left${round}`)),
      ]);
      expect(replies.map(([, seen]) => seen)).toContain(bulk("1"));
    }
  });

  test("a pipeline of reads never sees a later write without an earlier one", async () => {
    using writer = await connect(0);
    using reader = await connect(1);
    let isDone = false;
    const writes = (async () => {
      for (let i = 0; i < 30; i++) await writer.pipeline(parse("INCR a; INCR b; INCR c; INCR d"));
      isDone = true;
    })();
    while (!isDone) {
      const values = (await reader.pipeline(parse("GET d; MGET c; GET b; GET a"))).map((reply) =>
        reply.endsWith("$-1") ? 0 : Number(lastLine(reply)),
      );
      expect(values).toEqual(values.toSorted((x, y) => x - y));
    }
    await writes;
  });
});

test.each([
  ["four groups", 4, []],
  ["a group that splits meanwhile", 1, [2, 1, 3]],
])("a worker finds the job of each queue entry: %s", async (_name, groups, splits) => {
  const node = await start({}, { shards: 4, groups });
  using producer = await RespClient.connect(node.port);
  using worker = await RespClient.connect(node.port);
  const produce = async (): Promise<void> => {
    for (let round = 0; round < 4; round++) {
      const ids = Array.from({ length: 50 }, (_, i) => 50 * round + i);
      await Promise.all([
        producer.pipeline(ids.flatMap((id) => parse(`SET job${id} ${id}; RPUSH queue ${id}`))),
        round < splits.length && split(node, splits[round]!),
      ]);
    }
  };
  const consume = async (): Promise<void> => {
    for (let id = 0; id < 200; id++) {
      const replies = await worker.pipeline(parse(`BLPOP queue 0; GET job${id}`));
      expect(replies.map(lastLine)).toEqual([`${id}`, `${id}`]);
    }
  };
  await Promise.all([produce(), consume()]);
});

/** Each item is one or more small commands. `?` becomes a key, and `#` the number of a message. */
const ITEMS = [
  "SET ? 1",
  "INCR ?",
  "GET ?",
  "MGET ? ? ? ? ? ?",
  "MSET ? 1 ? 2",
  "HSET h? f v; HGETALL h?",
  "RPUSH l? 1; SORT l?; LPOP l?",
  "MULTI; INCR ?; GET ?; EXEC",
  "MULTI; GET ?; EXEC",
  "MULTI; INCR ?; PUBLISH news #; EXEC",
  "MULTI; PUBLISH news #; EXEC",
  `EVAL ${ANNOUNCE} 1 ? #`,
  "EVAL_RO return(redis.call('get',KEYS[1])) 1 ?",
  "PUBLISH news #",
  "PING",
];

/** Returns about 600 commands, and the messages that they publish. */
function mixture(items: readonly string[], tag: string): [string[][], string[]] {
  const random = seededRandom(testSeed("mixtures"));
  const commands: string[][] = [];
  const messages: string[] = [];
  while (commands.length < 600) {
    const item = items[random.below(items.length)]!.replaceAll("?", () => `${tag}${random.below(50)}`);
    commands.push(...parse(item.replace("#", () => `${messages.push(`${messages.length + 1}`)}`)));
  }
  return [commands, messages];
}

test.each([
  ["everything", ITEMS],
  ["SET and PUBLISH", ["SET ? 1; PUBLISH news #"]],
  ["GET and DEL", ["GET ?; DEL ?"]],
  ["scripts and PUBLISH", [`EVAL ${ANNOUNCE} 1 ? #`, "PUBLISH news #"]],
])("a pipeline of 600 commands in one group takes one commit: %s", async (_name, items) => {
  const node = await start({}, { clock: turnClock() });
  using client = await RespClient.connect(node.port);
  using subscriber = await subscribe(node.port);
  const [commands, messages] = mixture(items, "");
  const requests = requestsOf(node);
  const replies = await client.pipeline([...commands, ["PUBLISH", "news", "end"]]);
  expect(replies.filter((reply) => reply.startsWith("-"))).toEqual([]);
  expect(requests().filter((request) => "stamp" in request)).toHaveLength(1);
  expect(await messagesOf(subscriber)).toEqual(messages);
});

test("600 steps of 0.3 ms each take at most five commits, even if the first one is slow", async () => {
  const clock = turnClock();
  let addedMs = 0;
  const node = await start({}, { clock: { ...clock, nowMs: () => clock.nowMs() + addedMs } });
  using client = await RespClient.connect(node.port);
  const { savepoint } = Execution.prototype;
  using _slow = spyOn(Execution.prototype, "savepoint").mockImplementation(function (this: never) {
    addedMs += addedMs === 0 ? 30 : 0.3;
    savepoint.call(this);
  });
  const requests = requestsOf(node);
  expect((await client.pipeline(Array(600).fill(["INCR", "a"]))).at(-1)).toBe(":600");
  expect(requests().length).toBeWithin(2, 6);
});

test.each([
  ["four groups with --pipeline-order group", { shards: 4, pipelineOrder: "group" }, ITEMS, ""],
  ["four groups", { shards: 4 }, ITEMS, ""],
  ["one group", {}, ITEMS, ""],
  ["a hash tag", { shards: 4, pipelineOrder: "group" }, ITEMS, "{t}"],
] as const)("a connection's messages keep their order: %s", async (_name, options, items, tag) => {
  const { port } = await start({}, options);
  using client = await RespClient.connect(port);
  using subscriber = await subscribe(port);
  const [commands, messages] = mixture(items, tag);
  await client.pipeline([...commands, ["PUBLISH", "news", "end"]]);
  expect(await messagesOf(subscriber)).toEqual(messages);
});

test.each(["PUBLISH news 1", "MULTI; INCR b; PUBLISH news 1; EXEC", `EVAL ${ANNOUNCE} 1 b 1`])(
  "a message waits for an earlier write in another group: %s",
  async (announcement) => {
    const { port, handler } = await start({}, { shards: 2, pipelineOrder: "group" });
    using client = await RespClient.connect(port);
    using subscriber = await subscribe(port);
    await client.call("SCRIPT", "LOAD", ANNOUNCE);
    handler.held = [];
    const { held } = handler;
    const replies = client.pipeline(parse(`SET a 1; ${announcement}; SET c 1`));
    await waitFor(() => held.length === 2);
    handler.held = undefined;
    handler.release(held[1]!);
    using witness = await RespClient.connect(port);
    while ((await witness.call("GET", "c")) === "$-1");
    await witness.call("PUBLISH", "news", "end");
    expect(await messagesOf(subscriber)).toEqual([]);
    handler.release(held[0]!);
    await replies;
    expect(lastLine(await subscriber.next())).toBe("1");
  },
);

test("INFO shows the setting", async () => {
  using client = await RespClient.connect((await start()).port);
  expect(await client.call("INFO", "server")).toContain("flotilla_pipeline_order:connection\r\n");
});

test("a transaction that runs alone publishes its messages", async () => {
  const { port } = await start();
  using client = await RespClient.connect(port);
  using subscriber = await subscribe(port);
  await client.pipeline(parse("MULTI; PUBLISH news 1; CLIENT SETNAME n; EXEC; PUBLISH news end"));
  expect(await messagesOf(subscriber)).toEqual(["1"]);
});

test.each([
  [
    "UNAVAILABLE",
    1,
    "HGET a f; SET b 1; PUBLISH news 1; GET b",
    ["-CLUSTERDOWN why", SKIPPED, SKIPPED, "$-1"],
  ],
  ["TIMEOUT", 1, "SET a 1; PUBLISH news 1; SET b 1", ["-TIMEOUT why", SKIPPED, "-TIMEOUT why"]],
  [
    "UNAVAILABLE",
    2,
    "HGET a f; SET b 1; SET a 1; PUBLISH news 1",
    ["-CLUSTERDOWN why", "+OK", SKIPPED, SKIPPED],
  ],
  ["UNAVAILABLE", 2, "SET a 1; MGET a b; SET b 1", ["-CLUSTERDOWN why", "*2\r\n$-1\r\n$-1", SKIPPED]],
  ["UNAVAILABLE", 2, "MGET a b; SET b 1", ["-CLUSTERDOWN why", SKIPPED]],
  ["READ_ONLY", 1, "HGET a f; SET b 1", ["-MISCONF why", "+OK"]],
] as const)("after %s with %d groups: %s", async (error, shards, pipeline, replies) => {
  const { port, handler } = await start({}, { shards, pipelineOrder: "group", redisOutage: "errors" });
  using client = await RespClient.connect(port);
  using subscriber = await subscribe(port);
  handler.answerAtOnce = () => undefined;
  const execute = handler.execute.bind(handler);
  handler.execute = (request, sink, id, routing) => {
    if (request.kind === "topology") return execute(request, sink, id, routing);
    handler.execute = execute;
    sink.reply(id, errorResponse(error, "why"));
  };
  expect(await client.pipeline(parse(pipeline))).toEqual([...replies]);
  await client.call("PUBLISH", "news", "end");
  expect(await messagesOf(subscriber)).toEqual([]);
});

test("a script's own CLUSTERDOWN error stops no later command", async () => {
  using client = await RespClient.connect((await start()).port);
  const replies = await client.pipeline([
    ["EVAL", "return redis.error_reply('CLUSTERDOWN mine')", "0"],
    ["PUBLISH", "news", "1"],
  ]);
  expect(replies).toEqual(["-CLUSTERDOWN mine", ":0"]);
});

describe.each([
  ["one group", {}],
  ["two groups", { shards: 2, pipelineOrder: "group" }],
  ["two groups in order", { shards: 2, pipelineOrder: "connection" }],
] as const)("long replies with %s", (_name, options) => {
  test("they keep their place", async () => {
    using client = await RespClient.connect((await start({ replyBytesPause: 1024 }, options)).port);
    const fill = (key: string): string => `RPUSH ${key}${" element".repeat(200)}`;
    const reads = "LRANGE a 0 -1; LLEN b; LRANGE b 0 -1; LLEN a; LRANGE a 0 -1; LRANGE a 1 -1";
    const commands = parse(`${fill("a")}; ${fill("b")}; ${reads}; LPOP a; ${reads}; DEL a; DEL b`);
    const expected: string[] = [];
    for (const command of commands) expected.push(await client.call(...command));
    expect(await client.pipeline(commands)).toEqual(expected);
  });

  test.each(["LRANGE a 0 -1", "GET {a}s", "MGET {a}s {a}s"])(
    "a write behind an unread %s holds no bytes in flight, and runs when the client leaves",
    async (read) => {
      const { port } = await start({}, options);
      using witness = await RespClient.connect(port);
      const value = "x".repeat(4_000_000);
      await witness.pipeline([
        ["RPUSH", "a", value, value],
        ["SET", "{a}s", value],
      ]);
      const client = await RespClient.connect(port);
      using release = spyOn(WriteGate.prototype, "release");
      client.raw.pause();
      client.raw.write(`${`${read}\r\n`.repeat(8)}SET {a}later 1\r\n`);
      await waitFor(() => release.mock.calls.length === 1);
      expect(await witness.call("GET", "{a}later")).toBe("$-1");
      client.raw.close();
      while ((await witness.call("GET", "{a}later")) === "$-1");
      expect(release).toHaveBeenCalledTimes(1);
    },
  );
});

test.each(["group", "connection"] as const)(
  "pipelined GETs and MGETs across groups take no locks: %s",
  async (pipelineOrder) => {
    const node = await start({}, { shards: 2, pipelineOrder });
    using client = await RespClient.connect(node.port);
    await client.pipeline(parse("MSET a 1 b 2; RPUSH c x"));
    const requests = requestsOf(node);
    const replies = await client.pipeline(parse(Array(20).fill("MGET a b; GET b; GET none").join("; ")));
    expect(replies).toEqual(
      Array(20)
        .fill([`*2\r\n${bulk("1")}\r\n${bulk("2")}`, bulk("2"), "$-1"])
        .flat(),
    );
    expect(requests().map(({ isCoordinated }) => isCoordinated === true)).toEqual([
      false,
      false,
      false,
      false,
    ]);
    expect(await client.pipeline(parse("MGET a c; GET c"))).toEqual([
      `*2\r\n${bulk("1")}\r\n$-1`,
      expect.stringMatching(/^-WRONGTYPE/),
    ]);
  },
);

test("pipelines that wait for the coordinator do not delay another client's MSETNX", async () => {
  const { port, handler } = await start({}, { shards: 2, pipelineOrder: "connection", clock: turnClock() });
  const clients = await Promise.all(Array.from({ length: 10 }, () => RespClient.connect(port)));
  using other = await RespClient.connect(port);
  using enqueue = spyOn(Scheduler.prototype, "enqueue");
  // The held requests must not look like an outage, however slow the machine is.
  using _ = spyOn(Departures.prototype, "at").mockReturnValue(0);
  handler.held = [];
  const { held } = handler;
  const commands = Array(100).fill(parse("INCR a; COPY a b REPLACE")).flat();
  const replies = Promise.all(clients.map((client) => client.pipeline(commands)));
  await waitFor(() => enqueue.mock.calls.length === 2000);
  const written = other.call("MSETNX", "{a}x", "1", "{b}x", "1");
  const steps = (): number[] => held.map(({ request }) => pipelineOf(request as LocalCall).steps.length);
  await waitFor(() => steps().includes(1));
  expect(steps()).toEqual([200, 200, 1]);
  handler.held = undefined;
  for (const request of held) handler.release(request);
  expect(await written).toBe(":1");
  await replies;
  expect(await other.call("MGET", "a", "b")).toBe(`*2\r\n${bulk("1000")}\r\n${bulk("1000")}`);
  for (const client of clients) client.raw.close();
});

test("while the coordinator does not respond, the waiting batches are sent together", async () => {
  const { port, handler } = await start({}, { shards: 2, pipelineOrder: "connection", clock: turnClock() });
  const clients = await Promise.all(Array.from({ length: 5 }, () => RespClient.connect(port)));
  handler.held = [];
  const { held } = handler;
  for (const client of clients) client.raw.write("INCR a\r\nCOPY a b\r\n".repeat(150));
  await waitFor(() => held.length >= 5);
  expect(held.map(({ request }) => request.isCoordinated === true)).toEqual(Array(5).fill(true));
  for (const client of clients) client.raw.close();
});

test.each([
  ["bundles", "lockAndRun", "INCR a"],
  ["other batches", "lock", "COPY a {b}2"],
] as const)(
  "BLPOP gets an element although %s lock its key whenever it arrives",
  async (_, method, other) => {
    const clock = pushableClock();
    const { port, handler } = await start({}, { shards: 2, pipelineOrder: "connection", clock });
    using producer = await RespClient.connect(port);
    using worker = await RespClient.connect(port);
    // Each batch holds its locks for long, and the worker's request arrives just after they were taken.
    const { [method]: lock, finish } = Participant.prototype;
    const pops: (() => void)[] = [];
    using _lock = spyOn(Participant.prototype, method).mockImplementation(function (
      this: Participant,
      ...args: unknown[]
    ) {
      for (const pop of pops.splice(0)) clock.endOfTurn(pop);
      return Reflect.apply(lock, this, args);
    });
    using _slow = spyOn(Participant.prototype, "finish").mockImplementation(function (
      this: Participant,
      ...args
    ) {
      clock.push(150);
      return finish.apply(this, args);
    });
    const execute = handler.execute.bind(handler);
    let attempts = 0;
    handler.execute = (request, ...rest) => {
      if (request.kind !== "call" || request.isCoordinated === true) execute(request, ...rest);
      else {
        attempts++;
        pops.push(() => execute(request, ...rest));
      }
    };
    let popped: string | undefined;
    void worker.call("BLPOP", "b", "0").then((reply) => {
      popped = reply;
    });
    // The jumps of the clock are stalls, which postpone each attempt in real time. So rounds have no bound.
    while (attempts < 5 && popped === undefined)
      await producer.pipeline(parse(`${other}; RPUSH b job; ${other}; RPUSH b job`));
    expect(popped).toBe(`*2\r\n${bulk("b")}\r\n${bulk("job")}`);
  },
);

test("a user who may not run MGET can pipeline GETs across groups", async () => {
  const { port } = await start({}, { shards: 2, pipelineOrder: "connection" });
  using admin = await RespClient.connect(port);
  using client = await RespClient.connect(port);
  await admin.pipeline(parse("MSET a 1 b 2; ACL SETUSER app on nopass ~* +get"));
  await client.call("AUTH", "app", "x");
  expect(await client.pipeline(parse("GET a; GET b; GET a; GET b"))).toEqual([..."1212"].map(bulk));
  expect(await admin.call("ACL", "LOG")).toBe("*0");
});

test.each([
  ["INCR b", "GET b"],
  ["MULTI; INCR a; INCR b; EXEC", "GET b"],
  ["EVAL return(redis.call('incr','b')) 1 a", "GET b"],
])("after a split, %s still precedes %s", async (write, read) => {
  const node = await start({}, { shards: 2, groups: 1 });
  const { port, handler } = node;
  using client = await RespClient.connect(port);
  using witness = await RespClient.connect(port);
  using enqueue = spyOn(Scheduler.prototype, "enqueue");
  handler.held = [];
  const { held } = handler;
  const replies = client.pipeline(parse(`HGET a f; ${write}; ${read}`));
  await waitFor(() => enqueue.mock.calls.length === 3 && held.length === 1);
  handler.held = undefined;
  await split(node, 1);
  // The node has learned of the split once it sends a write of both groups to the coordinator.
  const requests = requestsOf(node);
  while (!requests().at(-1)?.isCoordinated) await witness.call("MSET", "{a}x", "1", "{b}x", "1");
  handler.release(held[0]!);
  expect((await replies).at(-1)).toBe(bulk("1"));
});
