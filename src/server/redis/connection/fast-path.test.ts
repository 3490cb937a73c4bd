import { expect, spyOn, test } from "bun:test";
import { eventually } from "../../../../test/support/eventually.ts";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { pushableClock } from "../../../../test/support/server/pushable-clock.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { waitFor } from "../../../../test/support/server/wait-for.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { MemoryAccount } from "../../../memory/memory-account.ts";
import { FastPath, SHORT_READS } from "./fast-path.ts";
import * as observers from "./observers.ts";

const start = serverPerTest();

/** As client libraries write it: only such a GET is answered in the short way. */
const written = (command: string): string => {
  const words = command.split(" ");
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`;
};

test.each([
  ["a pipeline", ["GET a", "GET b", "SET b 2", "GET b", "GET c"]],
  ["a transaction", ["MULTI", "GET a", "SET a 2", "GET a", "EXEC", "GET a"]],
  ["another database", ["SELECT other", "GET a", "SELECT 0", "GET a"]],
  ["RESP3", ["GET b", "HELLO 3 SETNAME x", "GET b", "GET a"]],
  ["subscriptions", ["SUBSCRIBE news", "GET a", "UNSUBSCRIBE news", "GET a"]],
  [
    "suppressed replies",
    ["CLIENT REPLY OFF", "GET a", "CLIENT REPLY ON", "CLIENT REPLY SKIP", "GET a", "GET a"],
  ],
  ["a reader of replicas", ["READONLY", "GET a", "READWRITE", "GET a"]],
])("%s: a GET has the reply of an inline one", async (_what, commands) => {
  const server = await start();
  await server.handler.createKeyspace("other");
  const replies: string[] = [];
  for (const write of [written, (command: string) => `${command}\r\n`]) {
    await server.handler.delete("b");
    await server.handler.put("a", utf8("1"));
    const client = await RawClient.connect(server.port);
    client.write(`${commands.map(write).join("")}${write("ECHO end")}`);
    await client.until(() => client.received.toString().endsWith("$3\r\nend\r\n"));
    replies.push(client.received.toString().replace(/(id\r\n:)\d+/, "$1"));
    client.close();
  }
  expect(replies[0]).toBe(replies[1]!);
  expect(replies[0]).toContain("$1\r\n1\r\n");
});

test("a GET is counted, shown to monitors and held back by a pause", async () => {
  const server = await start();
  await server.handler.put("a", utf8("1"));
  const client = await RawClient.connect(server.port);
  const other = await RawClient.connect(server.port);
  client.write(written("GET a") + written("GET b"));
  await client.expect("$1\r\n1\r\n$-1\r\n");
  other.write("INFO everything\r\n");
  await other.until(() => other.received.includes("cmdstat_get"));
  expect(other.received.toString()).toMatch(/keyspace_hits:1\r\nkeyspace_misses:1/);
  expect(other.received.toString()).toMatch(/cmdstat_get:calls=2,/);

  other.write("CONFIG SET slowlog-log-slower-than 0\r\n");
  await other.until(() => other.received.toString().endsWith("+OK\r\n"));
  client.write(written("GET a"));
  await client.expect("$1\r\n1\r\n");
  other.write("SLOWLOG GET 1\r\n");
  await other.until(() => other.received.includes("*2\r\n$3\r\nGET\r\n$1\r\na\r\n"));

  other.write("MONITOR\r\n");
  await other.until(() => other.received.toString().endsWith("+OK\r\n"));
  client.write(written("GET a"));
  await other.until(() => other.received.toString().endsWith('"GET" "a"\r\n'));
  await client.expect("$1\r\n1\r\n");

  other.write("RESET\r\n");
  await other.until(() => other.received.toString().endsWith("+RESET\r\n"));
  const admin = await RawClient.connect(server.port);
  const manage = async (command: string): Promise<void> => {
    admin.write(`CLIENT ${command}\r\n`);
    expect(await admin.expect("+OK\r\n")).toBe("+OK\r\n");
  };
  for (const [kind, commands, replies] of [
    ["ALL", written("GET a"), "$1\r\n1\r\n"],
    ["WRITE", written("SET a 2") + written("GET a"), "+OK\r\n$1\r\n2\r\n"],
  ] as const) {
    await manage(`PAUSE 100000 ${kind}`);
    const { executed } = server.handler;
    client.write(commands);
    // After the second reply the server has certainly received what was written before the first.
    await manage("SETNAME one");
    await manage("SETNAME two");
    expect(server.handler.executed).toBe(executed);
    await manage("UNPAUSE");
    expect(await client.expect(replies)).toBe(replies);
  }
});

test("a GET is a complete first request", async () => {
  const clock = pushableClock();
  const { port, server, handler } = await start({ handshakeMsMax: 1_000 }, { clock });
  await handler.put("a", utf8("1"));
  const client = await RawClient.connect(port);
  client.write(written("GET a"));
  await client.expect("$1\r\n1\r\n");
  const slow = await RawClient.connect(port);
  slow.write("GET");
  await waitFor(() => server.queues[0]!.used === 3);
  clock.push(2_000);
  await slow.end();
  expect(server.connections).toBe(1);
  client.write(written("GET a"));
  expect(await client.expect("$1\r\n1\r\n")).toBe("$1\r\n1\r\n");
});

test("what a client does not read takes little memory", async () => {
  const { port, server, handler } = await start({ replyBytesPause: 64 * 1024 });
  await handler.put("a", new Uint8Array(60_000));
  const client = await RawClient.connect(port);
  client.pause();
  client.write(written("GET a").repeat(10_000));
  let before = -1;
  // The buffers of the operating system fill up first.
  await waitFor(() => {
    const isStill = handler.executed === before;
    before = handler.executed;
    return isStill && before > 0;
  });
  const { used } = server.queues.find(({ name }) => name === "unreadAnswers")!;
  expect(used).toBeLessThan(256 * 1024);
});

/** A user with few permissions, whose GETs in database 1 take the fast path. */
async function limitedReader() {
  const { port, handler } = await start();
  const [admin, client] = [await RespClient.connect(port), await RespClient.connect(port)];
  for (const command of [
    "SET a 0",
    "SELECT 1",
    "SET a 1",
    "ACL SETUSER app on nopass ~a* +get +select keyspace=1",
  ])
    expect(await admin.call(...command.split(" "))).toBe("+OK");
  await client.call("AUTH", "app", "any");
  await client.call("SELECT", "1");
  const execute = spyOn(handler, "execute");
  await eventually("a GET takes the fast path", async () => {
    execute.mockClear();
    expect(await client.call("GET", "a")).toBe("$1\r\n1");
    return execute.mock.calls.every(([{ kind }]) => kind !== "get");
  });
  return { admin, client, port };
}

test.each(["-get", "-@read", "resetkeys ~b*", "resetkeys %W~a*", "resetkeyspaces keyspace=2"])(
  "the rule %s applies to the next GET, whose denial is logged once",
  async (rule) => {
    const { admin, client } = await limitedReader();
    expect(await admin.call("ACL", "SETUSER", "app", ...rule.split(" "))).toBe("+OK");
    expect(await client.call("GET", "a")).toStartWith("-NOPERM");
    expect(await admin.call("ACL", "LOG")).toMatch(/^\*1\r\n\*\d+\r\n\$5\r\ncount\r\n:1\r\n/);
  },
);

test("a GET uses neither the user nor the database of another client's GET", async () => {
  const { admin, client, port } = await limitedReader();
  using other = await RespClient.connect(port);
  expect(await other.call("GET", "a")).toBe("$1\r\n0");
  expect(await client.call("GET", "b")).toStartWith("-NOPERM");
  await other.call("AUTH", "app", "any");
  expect(await other.call("GET", "a")).toStartWith("-NOPERM");
  await admin.pipeline(
    ["root on nopass ~* &* +@all", "default off"].map((it) => `ACL SETUSER ${it}`.split(" ")),
  );
  using stranger = await RespClient.connect(port);
  expect(await admin.call("GET", "a")).toBe("$1\r\n1");
  expect(await stranger.call("GET", "a")).toStartWith("-NOAUTH");
});

test("a GET in a dropped keyspace fails", async () => {
  const { port, handler } = await start();
  await handler.createKeyspace("other");
  using client = await RespClient.connect(port);
  await client.call("SELECT", "other");
  await client.call("SET", "a", "1");
  expect(await client.call("GET", "a")).toBe("$1\r\n1");
  const { id } = (
    await handler.send({ kind: "listKeyspaces", consistency: "stale", forwarded: false }, "keyspaces")
  ).keyspaces.at(-1)!;
  await handler.send({ kind: "dropKeyspace", id, forwarded: false }, "integer");
  expect(await client.call("GET", "a")).toMatch(/^-.*dropped/);
});

/** By type: a command that creates the key `k`, and the arguments after the key of each read. */
const READS = {
  string: [
    "SET k value PXAT 4102444800000",
    { strlen: "", exists: "", type: "", expiretime: "", pexpiretime: "" },
  ],
  persistent: ["SET k value", { ttl: "", pttl: "" }],
  hash: [
    "HSET k f 1 g 22",
    { hget: "f", hmget: "f x g", hexists: "f", hlen: "", hstrlen: "g", hgetall: "", hkeys: "", hvals: "" },
  ],
  list: ["RPUSH k a b c", { llen: "", lindex: "-1", lrange: "1 -1" }],
  set: ["SADD k a b", { scard: "", sismember: "a", smismember: "a x", smembers: "" }],
  zset: [
    "ZADD k 1.5 a 2 b",
    {
      zcard: "",
      zscore: "a",
      zmscore: "a x",
      zrank: "b WITHSCORE",
      zrevrank: "b",
      zcount: "2 +inf",
      zrange: "0 -1 WITHSCORES",
      zrevrange: "0 0",
      zrangebyscore: "-inf 1.5",
      zrevrangebyscore: "+inf 0 LIMIT 1 1",
    },
  ],
  stream: ["XADD k 1-1 f v", { xlen: "", xrange: "- +", xrevrange: "+ - COUNT 1" }],
} as const;
const ALL_READS = Object.values(READS).flatMap(([, reads]) =>
  Object.entries(reads).map(([name, args]) => `${name} k ${args}`.trim().split(" ")),
);

test("each short read has a case", () => {
  expect(ALL_READS.map(([name]) => name).sort()).toEqual([...SHORT_READS].map(({ name }) => name).sort());
});

test.each(["2", "3"])(
  "in RESP%s, a short read has the reply of the ordinary path, for every kind of key",
  async (version) => {
    const { port, handler } = await start();
    using fast = await RespClient.connect(port);
    using ordinary = await RespClient.connect(port);
    for (const client of [fast, ordinary]) await client.call("HELLO", version);
    await ordinary.call("CLIENT", "NO-TOUCH", "ON");
    const execute = spyOn(handler, "execute");
    for (const [create, own] of [
      ...Object.values(READS),
      ["DEL k", {}],
      ["SET k expired PXAT 1", {}],
    ] as const) {
      await ordinary.pipeline([["DEL", "k"], create.split(" ")]);
      for (const read of ALL_READS) {
        for (const args of [read, read.slice(0, -1), [...read, "surplus"]]) {
          const [before, reply] = [await ordinary.call(...args), await fast.call(...args)];
          if (!/^p?ttl$/.test(args[0]!) || !/^:\d/.test(before)) expect(reply, args.join(" ")).toBe(before);
          else {
            // A lifetime shrinks between two calls.
            const after = await ordinary.call(...args);
            expect(Number(reply.slice(1))).toBeWithin(Number(after.slice(1)), Number(before.slice(1)) + 1);
          }
        }
        if (!(read[0]! in own)) continue;
        // After an error, the leader skips the fast path for a few reads.
        await eventually(
          `${read[0]} takes the fast path`,
          async () => {
            execute.mockClear();
            const reply = await fast.call(...read);
            const isFast = execute.mock.calls.every(([{ kind }]) => kind === "topology");
            expect(reply).toBe(await ordinary.call(...read));
            expect(reply).not.toStartWith("-");
            return isFast;
          },
          { intervalMs: 0 },
        );
      }
    }
  },
);

test("each short read needs its own permission, and its denial is logged once", async () => {
  const { port } = await start();
  using admin = await RespClient.connect(port);
  using client = await RespClient.connect(port);
  await admin.call("ACL", "SETUSER", "app", "on", "nopass");
  await client.call("AUTH", "app", "any");
  for (const read of ALL_READS) {
    const name = read[0]!;
    for (const [rules, isAllowed] of [
      [`~k -@all +${name}`, true],
      [`~k +@all -${name}`, false],
      ["~other +@all", false],
      ["~k +@all resetkeyspaces keyspace=2", false],
    ] as const) {
      await admin.pipeline([
        ["ACL", "LOG", "RESET"],
        `ACL SETUSER app resetkeys allkeyspaces ${rules}`.split(" "),
      ]);
      // Enough reads that some are tried on the fast path, even after an error.
      for (let i = 0; i < 10; i++)
        expect((await client.call(...read)).startsWith("-NOPERM"), `${name}: ${rules}`).toBe(!isAllowed);
      expect(await admin.call("ACL", "LOG")).toMatch(
        isAllowed ? /^\*0/ : /^\*1\r\n\*\d+\r\n\$5\r\ncount\r\n:10\r\n/,
      );
    }
  }
  await admin.pipeline(
    ["root on nopass ~* &* +@all", "default off"].map((it) => `ACL SETUSER ${it}`.split(" ")),
  );
  using stranger = await RespClient.connect(port);
  for (const read of ALL_READS) expect(await stranger.call(...read)).toStartWith("-NOAUTH");
});

type Use = (client: RespClient, other: RespClient, stack: DisposableStack) => unknown;

/** How each feature comes into use for `client`. */
const USES: Record<observers.Observer, Use> = {
  MULTI: (client) => client.call("MULTI"),
  "a subscription": (client) => client.call("SUBSCRIBE", "news"),
  "CLIENT TRACKING": (client) => client.call("CLIENT", "TRACKING", "ON"),
  "CLIENT NO-TOUCH": (client) => client.call("CLIENT", "NO-TOUCH", "ON"),
  "a refused SELECT": async (client) => {
    await client.call(..."ACL SETUSER app on nopass ~* +@all -select".split(" "));
    await client.call("AUTH", "app", "any");
    await client.call("SELECT", "1");
  },
  "a missing login": async (client, other) => {
    await other.call(..."ACL SETUSER root on nopass ~* &* +@all".split(" "));
    await other.call("ACL", "SETUSER", "default", "off");
    await client.call("RESET");
  },
  MONITOR: (_, other) => other.call("MONITOR"),
  "CLIENT PAUSE": (_, other) => other.call("CLIENT", "PAUSE", "100000", "WRITE"),
  "the event keymiss": async (_, other) => {
    await other.call("CONFIG", "SET", "notify-keyspace-events", "Em");
    await other.call("SUBSCRIBE", "__keyevent@0__:keymiss");
  },
  "a shortage of memory": (_client, _other, stack) => {
    const usual = Object.getOwnPropertyDescriptor(MemoryAccount.prototype, "isShort")!;
    Object.defineProperty(MemoryAccount.prototype, "isShort", { get: () => true });
    stack.defer(() => Object.defineProperty(MemoryAccount.prototype, "isShort", usual));
  },
};

test.each(Object.keys(USES) as observers.Observer[])(
  "%s closes the fast path for every short read",
  async (feature) => {
    const { port, handler } = await start();
    using stack = new DisposableStack();
    const client = stack.use(await RespClient.connect(port));
    const other = stack.use(await RespClient.connect(port));
    const attempt = spyOn(handler, "answerAtOnce");
    const countAttempts = async (): Promise<number> => {
      attempt.mockClear();
      for (const read of [["get", "k"], ...ALL_READS]) await client.call(...read);
      return attempt.mock.calls.length;
    };
    await eventually("all reads try the fast path", async () => (await countAttempts()) > ALL_READS.length);
    await USES[feature](client, other, stack);
    const found = stack.use(spyOn(observers, "observerOf"));
    expect(await countAttempts()).toBe(0);
    expect(found).toHaveLastReturnedWith(feature);
  },
);

test("a short read does not return a field or key that has expired by the clock", async () => {
  const clock = pushableClock();
  const wallOffsetMs = clock.wallMs() - clock.nowMs();
  clock.wallMs = () => Math.floor(wallOffsetMs + clock.nowMs());
  const { port } = await start({}, { clock });
  using client = await RespClient.connect(port);
  await client.pipeline(
    ["HSET h f 1 g 2", "HPEXPIRE h 5000 FIELDS 1 f", "SADD s a", "PEXPIRE s 9000"].map((it) => it.split(" ")),
  );
  clock.push(6000);
  expect(await client.call("HLEN", "h")).toBe(":1");
  clock.push(4000);
  expect(await client.call("SCARD", "s")).toBe(":0");
});

/** A client of the leader of three nodes, whose reads wait for the answer to a probe until `resume`. */
async function waitingReader(stack: AsyncDisposableStack, ...commands: string[]) {
  const nodes = await startMemoryNodes(3, { secrets: () => ["s".repeat(32)] });
  stack.defer(async () => void (await Promise.all(nodes.map(({ node }) => node.stop()))));
  const probed = stack.use(spyOn(FastPath.prototype, "probed"));
  const port = await eventually("a read waits for a probe", async () => {
    for (const { port } of nodes) {
      using client = await RespClient.connect(port);
      await client.pipeline([["SET", "a", "1"]]);
      await client.call("GET", "a");
      if (probed.mock.calls.length > 0) return port;
    }
    return undefined;
  });
  const client = await RawClient.connect(port);
  stack.defer(() => client.close());
  probed.mockClear().mockImplementation(() => {});
  client.write(commands.map(written).join(""));
  await waitFor(() => probed.mock.calls.length > 0);
  const [connection, args] = [probed.mock.contexts[0] as FastPath, probed.mock.calls[0]!];
  probed.mockRestore();
  return {
    client,
    admin: stack.use(await RespClient.connect(port)),
    resume: () => connection.probed(...args),
  };
}

test.each(["GET a", "STRLEN a"])(
  "a client that half-closes while %s waits for a probe gets its replies",
  async (read) => {
    await using stack = new AsyncDisposableStack();
    const { client, admin, resume } = await waitingReader(stack, read, "EXISTS a");
    client.shutdown();
    await admin.call("SET", "b", "1");
    resume();
    expect(await client.end()).toMatch(/^(\$1\r\n|:)1\r\n:1\r\n$/);
  },
);

test.each(["GET a", "STRLEN a"])(
  "a permission that is revoked while %s waits for a probe applies to it",
  async (read) => {
    await using stack = new AsyncDisposableStack();
    const { client, admin, resume } = await waitingReader(stack, read);
    await admin.call("ACL", "SETUSER", "root", "on", "nopass", "~*", "&*", "+@all");
    expect(await admin.call("ACL", "SETUSER", "default", "-@read")).toBe("+OK");
    resume();
    expect(await client.expect("-NOPERM")).toBe("-NOPERM");
  },
);
