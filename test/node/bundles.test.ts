import { describe, expect, spyOn, test } from "bun:test";
import fc from "fast-check";
import { CborReader } from "../../protocol/cbor.ts";
import { BUNDLE_RESULT, PIECES_RUN } from "../../protocol/client/bundles.ts";
import type { LocalCall } from "../../protocol/client/local-pipeline.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { shardId } from "../../protocol/ids.ts";
import { decodeMutations } from "../../protocol/log/mutations.ts";
import { CoordinatorBatch } from "../../src/coordinator/batch.ts";
import { BundleBatch } from "../../src/coordinator/bundle-batch.ts";
import { CpuLimitExceeded } from "../../src/data/work-meter.ts";
import { Execution } from "../../src/redis/runner/execution.ts";
import { RedisRunner } from "../../src/redis/runner/runner.ts";
import { Participant } from "../../src/replica/locks/participant.ts";
import { Replica } from "../../src/replica/replica.ts";
import { Bundler } from "../../src/server/redis/connection/bundler.ts";
import type { Member } from "../../src/server/redis/connection/client.ts";
import { eventually } from "../support/eventually.ts";
import { keyPerShard, split } from "../support/server/groups.ts";
import type { HeldRequest } from "../support/server/interceptor.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { turnClock } from "../support/server/turn-clock.ts";

const [A, B, C, D] = keyPerShard(4) as [string, string, string, string];
const parse = (text: string) => text.split("; ").map((line) => line.split(" "));
const bulk = (text: string) => `$${text.length}\r\n${text}`;
const piecesIn = ({ request }: HeldRequest) => (request as LocalCall).pipeline?.pieces;
const LONG = "x".repeat(20_000);

async function start(options: MemoryNodeOptions = {}, count = 1) {
  const stack = new AsyncDisposableStack();
  const nodes = await startMemoryNodes(count, { shards: 4, clock: turnClock(), ...options });
  for (const { node } of nodes) stack.defer(() => node.stop());
  const { handler, port } = nodes[0]!;
  const connect = async (at = port) => stack.use(await RespClient.connect(at));
  const client = await connect();
  await eventually("the cluster bundles", async () => {
    using run = spyOn(Participant.prototype, "lockAndRun");
    await client.call("DEL", A, B, C, D);
    return options.groups === 1 || run.mock.calls.length > 0;
  });

  /** Sends the pipelines so that those which can share a bundle do. */
  async function together(...sends: (() => Promise<string[]>)[]) {
    const { add } = Bundler.prototype;
    const adds: (() => void)[] = [];
    using spy = spyOn(Bundler.prototype, "add");
    spy.mockImplementation(function (this: Bundler, member) {
      adds.push(() => expect(add.call(this, member)).toBe(true));
      return true;
    });
    const held: HeldRequest[] = [];
    handler.held = held;
    const replies = [];
    for (const send of sends) {
      replies.push(send());
      await eventually("the batch reaches the bundler", () => adds.length === replies.length);
    }
    for (const added of adds) added();
    await eventually("the bundles are sent", () => held.length > 0);
    handler.held = undefined;
    const release = () => held.forEach((request) => void handler.release(request));
    const all = Promise.all(replies);
    // The connections of a failed test close, which must not hide its error.
    all.catch(() => {});
    return { held, release, replies: all };
  }

  const dispose = () => stack.disposeAsync();
  return { nodes, handler, client, connect, together, [Symbol.asyncDispose]: dispose };
}

const TEMPLATES = parse(
  "SET k v; GET k; APPEND k v; SETRANGE k 3 v; INCR k; GETDEL k; STRLEN k; TYPE k; EXPIRE k 9999; PERSIST k; " +
    "RPUSH k v v v; LPOP k; LRANGE k 0 3; HSET k v v v 1; HLEN k; SADD k v; SCARD k; ZADD k 1 v 2 v; ZPOPMIN k; " +
    'JSON.SET k $ {"a":[1]}; JSON.ARRAPPEND k $.a 2; JSON.GET k; PFADD k v; RENAME k {k}2; COPY {k}2 k REPLACE; ' +
    "MSET k v k v k v; MSET k v k; MGET k k k; DEL k k; UNLINK k k; EXISTS k k k; TOUCH k k",
);
const VALUES = ["1", "22", "text", "y".repeat(300), "z".repeat(3000)];

/** Each connection has its own keys, so that its replies do not depend on the others. */
function pipelineOn(prefix: string) {
  const keys = keyPerShard(4, prefix);
  const command = fc
    .tuple(fc.constantFrom(...TEMPLATES), fc.array(fc.nat(19), { minLength: 8, maxLength: 8 }))
    .map(([words, picks]) => {
      const own = keys[picks[0]! % 4]!;
      const pick = (at: number) => (words.includes("{k}2") ? own : keys[picks[at]! % 4]!);
      const forms: Record<string, (at: number) => string> = {
        k: pick,
        v: (at) => VALUES[picks[at]! % VALUES.length]!,
        "{k}2": () => `{${own}}2`,
      };
      return words.map((word, at) => forms[word]?.(at) ?? word);
    });
  const block = fc.array(command, { minLength: 1, maxLength: 4 }).map((all) => [["MULTI"], ...all, ["EXEC"]]);
  const step = fc.oneof({ weight: 9, arbitrary: command.map((words) => [words]) }, block);
  return fc.array(step, { minLength: 1, maxLength: 24, size: "max" }).map((steps) => steps.flat());
}

test.each([1, 3])("on %i nodes, pipelines have the replies that they have in one group", async (count) => {
  await using several = await start({}, count);
  await using one = await start({ groups: 1 });
  const prefixes = ["a", "b", "c"];
  const pairs = await Array.fromAsync(prefixes, async (_, at) => {
    const pair = [await several.connect(several.nodes[at % count]!.port), await one.connect()] as const;
    if (at === 2) for (const client of pair) await client.call("HELLO", "3");
    return pair;
  });
  using runs = spyOn(Participant.prototype, "lockAndRun");
  await fc.assert(
    fc.asyncProperty(fc.tuple(...prefixes.map(pipelineOn)), async (pipelines) => {
      const send = (side: 0 | 1) => Promise.all(pairs.map((pair, at) => pair[side].pipeline(pipelines[at]!)));
      expect(await send(0)).toEqual(await send(1));
    }),
    { numRuns: 60, endOnFailure: true },
  );
  expect(runs.mock.calls.length).toBeGreaterThan(100);
});

test("connections share one bundle, in which the coordinator runs no command", async () => {
  await using cluster = await start();
  const [first, second] = [cluster.client, await cluster.connect()];
  using ownRuns = spyOn(CoordinatorBatch.prototype, "decide");
  const { held, release, replies } = await cluster.together(
    () => first.pipeline(parse(`GET ${D}; INCR ${A}; INCR ${B}; INCR ${A}; MSET ${C} 5 ${D} 6`)),
    () => second.pipeline(parse(`MULTI; INCR ${C}; GET ${A}; INCR ${C}; EXEC`)),
  );
  expect(held.map((request) => piecesIn(request)!.map(({ steps }) => steps))).toEqual([[2, 1, 2, 1]]);
  release();
  const [piped, block] = await replies;
  expect(piped).toEqual(["$-1", ":1", ":1", ":2", "+OK"]);
  expect(block!.at(-1)).toBe(`*3\r\n:6\r\n${bulk("2")}\r\n:7`);
  expect(ownRuns).not.toHaveBeenCalled();
});

test.each(["HELLO 3", "CLIENT NO-TOUCH ON", "AUTH other secret"])(
  "a connection shares no bundle after %s",
  async (command) => {
    await using cluster = await start({ allowAnonymous: true });
    const [first, second] = [cluster.client, await cluster.connect()];
    await first.call("ACL", "SETUSER", "other", "on", ">secret", "~*", "+@all");
    expect(await second.call(...command.split(" "))).not.toStartWith("-");
    const send = (client: RespClient) => () => client.pipeline([["MSET", A, "1", B, "1"]]);
    const { held, release, replies } = await cluster.together(send(first), send(second));
    expect(held).toHaveLength(2);
    release();
    expect(await replies).toEqual([["+OK"], ["+OK"]]);
  },
);

test("long pipelines do not delay another client's MSET", async () => {
  await using cluster = await start();
  const clients = await Array.fromAsync({ length: 12 }, () => cluster.connect());
  const commands = Array(500)
    .fill(parse(`INCR ${A}; INCR ${B}`))
    .flat();
  const { held, release, replies } = await cluster.together(
    ...clients.map((client) => () => client.pipeline(commands)),
    () => cluster.client.pipeline([["MSET", C, "1", D, "1"]]),
  );
  expect(held.map((request) => piecesIn(request)![0]!.steps)).toContain(1);
  release();
  await replies;
  expect(await cluster.client.call("MGET", A, B)).toBe(`*2\r\n${bulk("6000")}\r\n${bulk("6000")}`);
});

describe("a bundle with a step that its group cannot run", () => {
  test("is returned, and each of its steps then runs and counts once", async () => {
    await using cluster = await start();
    const [reader, other] = [cluster.client, await cluster.connect()];
    await reader.pipeline(parse(`SET ${B} ${LONG}; SET ${D} 1; CONFIG RESETSTAT`));
    const read = () => reader.pipeline(parse(`INCR ${A}; STRLEN ${B}; GET ${D}; GET ${B}; INCR ${A}`));
    const { release, replies } = await cluster.together(
      () => other.pipeline(parse(`MULTI; INCR ${A}; INCR ${C}; EXEC`)),
      read,
    );
    using ownRuns = spyOn(CoordinatorBatch.prototype, "decide");
    release();
    expect((await replies)[1]!.slice(1, 4)).toEqual([":20000", bulk("1"), bulk(LONG)]);
    expect(ownRuns).toHaveBeenCalled();
    await other.pipeline(parse(`TYPE ${A}; PING; TYPE ${C}; PING; TYPE ${D}`));
    expect(await other.call("INFO", "commandstats")).toContain("cmdstat_incr:calls=4,");
    expect(await other.call("MGET", A, C)).toBe(`*2\r\n${bulk("3")}\r\n${bulk("1")}`);

    // Only the connection that has caused the return stays out of bundles.
    using runs = spyOn(Participant.prototype, "lockAndRun");
    await read();
    expect(runs).not.toHaveBeenCalled();
    await other.call("MSET", A, "1", C, "1");
    expect(runs).toHaveBeenCalled();
  });

  test("leaves no trace in the later bundles of its batch", async () => {
    await using cluster = await start();
    const [reader, other] = [cluster.client, await cluster.connect()];
    await reader.call("SET", B, LONG);
    await other.call("CLIENT", "NO-TOUCH", "ON");
    const { release, replies } = await cluster.together(
      () => reader.pipeline(parse(`INCR ${A}; STRLEN ${B}; INCR ${A}; GET ${B}`)),
      () => other.pipeline(parse(`MULTI; INCRBY ${A} 10; INCR ${C}; EXEC`)),
    );
    release();
    const [piped, block] = await replies;
    expect(block!.at(-1)).toBe("*2\r\n:10\r\n:1");
    expect(piped!.slice(0, 3)).toEqual([":11", ":20000", ":12"]);
  });

  test("does not edit the leader's copy of a value with pending edits", async () => {
    await using cluster = await start();
    const { client } = cluster;
    await client.pipeline(parse(`SET ${B} ${LONG}; SET ${A} a`));
    const { lockAndRun } = Participant.prototype;
    const key = Buffer.from(A);
    const seen: string[] = [];
    using runs = spyOn(Participant.prototype, "lockAndRun");
    runs.mockImplementation(function (this: Participant, request, entry, mayMiss) {
      if (request.shard !== 0) return lockAndRun.call(this, request, entry, mayMiss);
      entry.write(request.shard, undefined, (writes) => writes.splice(key, 1, 0, Buffer.from("b"), "append"));
      const response = lockAndRun.call(this, request, entry, false);
      entry.write(request.shard, undefined, (reads) => seen.push(`${Buffer.from(reads.get(key)!.value)}`));
      return response;
    });
    const replies = await client.pipeline(
      parse(`APPEND ${A} c; STRLEN ${B}; GET ${A}; INCR ${C}; STRLEN ${B}; GET ${B}`),
    );
    expect(seen).toEqual(["ab"]);
    expect(replies[2]).toBe(bulk("abc"));
  });

  test("changes no key of an MSET whose user has just lost the permission for one", async () => {
    await using cluster = await start({ allowAnonymous: true });
    const [admin, user] = [cluster.client, await cluster.connect()];
    await admin.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all");
    await user.call("AUTH", "app", "secret");
    const { release, replies } = await cluster.together(() => user.pipeline([["MSET", A, "1", B, "1"]]));
    await admin.call("ACL", "SETUSER", "app", "resetkeys", `~${A}`);
    release();
    expect((await replies)[0]![0]).toStartWith("-NOPERM");
    expect(await admin.call("EXISTS", A, B)).toBe(":0");
  });

  test("changes no key of a transaction whose part in one group exceeds a limit", async () => {
    await using cluster = await start();
    const { client } = cluster;
    await client.call("SETRANGE", B, "7000000", "x");
    const replies = await client.pipeline(parse(`MULTI; INCR ${A}; GET ${B}; GET ${B}; GET ${B}; EXEC`));
    expect(replies.at(-1)).toMatch(/^-.*nothing was changed/);
    expect(await client.call("EXISTS", A)).toBe(":0");
  });

  test("changes no key of a transaction whose part in one group runs too long", async () => {
    await using cluster = await start();
    const { run } = Execution.prototype;
    using _ = spyOn(Execution.prototype, "run").mockImplementation(function (this: Execution, ...args) {
      if (args[0]?.name === "decr") throw new CpuLimitExceeded("transaction", 1);
      run.apply(this, args);
    });
    const replies = await cluster.client.pipeline(parse(`MULTI; INCR ${A}; DECR ${B}; EXEC`));
    expect(replies.at(-1)).toStartWith("-ERR the transaction ran for more than");
    expect(await cluster.client.call("EXISTS", A)).toBe(":0");
  });

  test("releases the locks of the groups that no other bundle uses", async () => {
    await using cluster = await start();
    const { client, handler } = cluster;
    await client.call("SET", B, LONG);
    const { held } = await cluster.together(() =>
      client.pipeline(parse(`INCR ${A}; STRLEN ${B}; INCR ${A}; GET ${B}`)),
    );
    await handler.send(held[0]!.request, "value");
    const other = await cluster.connect();
    using finish = spyOn(Participant.prototype, "finish");
    expect(await other.call("MSET", C, "1", D, "1")).toBe("+OK");
    await other.call("MGET", C, D);
    expect(finish).toHaveBeenCalled();
    const { host } = cluster.nodes[0]!.node.components!;
    expect([0, 1].map((shard) => host.replicaOf(shardId(shard))!.locks.held)).toEqual([undefined, undefined]);
    held[0]!.sink.reply(0, errorResponse("BAD_REQUEST", "refused"));
  });

  test("stays returned if a copy of it arrives late", async () => {
    await using cluster = await start();
    const { client, handler } = cluster;
    await client.call("SET", B, LONG);
    const { held, release, replies } = await cluster.together(() =>
      client.pipeline(parse(`INCR ${A}; STRLEN ${B}; INCR ${A}; GET ${B}`)),
    );
    const { value: session } = await handler.send({ kind: "openSession", shard: shardId(0) }, "integer");
    const stamped = {
      ...held[0]!.request,
      stamp: { session: Number(session), sequence: 1, acknowledgedBelow: 1 },
    };
    const send = async () =>
      BUNDLE_RESULT.decode(new CborReader((await handler.send(stamped as LocalCall, "value")).value!)).kind;
    expect(await send()).toBe("returned");
    release();
    await replies;
    await client.call("SET", B, "short");
    expect(await send()).toBe("returned");
    expect(await client.call("GET", A)).toBe(bulk("2"));
  });

  test("runs on the new groups after a split", async () => {
    await using cluster = await start({ groups: 2 });
    const { release, replies } = await cluster.together(() =>
      cluster.client.pipeline(parse(`MULTI; INCR ${A}; INCR ${B}; INCR ${C}; EXEC`)),
    );
    await split(cluster.nodes[0]!, 1);
    release();
    expect((await replies)[0]!.at(-1)).toBe("*3\r\n:1\r\n:1\r\n:1");
  });
});

test("the keys that a bundle reads or overwrites stay locked until its finish", async () => {
  await using cluster = await start();
  const { finish } = Participant.prototype;
  const locked: string[] = [];
  using _ = spyOn(Participant.prototype, "finish").mockImplementation(function (this: Participant, ...args) {
    const { shard } = args[0];
    const key = [A, B, C, D][shard]!;
    if (this.locks.hasKey(shard, undefined, Buffer.from(key))) locked.push(key);
    return finish.apply(this, args);
  });
  await cluster.client.call("MGET", A, B, C, D);
  locked.length = 0;
  // After a cut, the coordinator would lock the keys itself.
  using fetches = spyOn(Participant.prototype, "lock");
  await cluster.client.pipeline(parse(`MULTI; GET ${A}; SET ${B} 1; EXEC`));
  expect(fetches).not.toHaveBeenCalled();
  expect(new Set(locked)).toEqual(new Set([A, B]));
});

test("keys with one deadline expire together, although it passes between their locks", async () => {
  await using cluster = await start();
  const { client } = cluster;
  const { lockAndRun } = Participant.prototype;
  let lateMs: (shard: number, nowMs: number) => number = (shard, nowMs) => nowMs + 5 * shard;
  using runs = spyOn(Participant.prototype, "lockAndRun");
  runs.mockImplementation(function (this: Participant, request, entry, mayMiss) {
    return lockAndRun.call(
      this,
      request,
      { ...entry, timeMs: lateMs(request.shard, request.nowMs) },
      mayMiss,
    );
  });
  await client.pipeline(parse(`MULTI; SET ${A} 1 PX 60000; SET ${B} 1 PX 60000; EXEC`));
  const [first, second] = await client.pipeline(parse(`PEXPIRETIME ${A}; PEXPIRETIME ${B}`));
  expect(second).toBe(first!);

  // The lock of C comes after the deadline, when a client may have seen A expired and then written C.
  const deadline = Number(first!.slice(1));
  const { currentTime } = Replica.prototype;
  using _ = spyOn(Replica.prototype, "currentTime").mockImplementation(function (this: Replica) {
    const { clockMs, wallMs } = currentTime.call(this);
    return { clockMs: deadline - wallMs + clockMs - 5, wallMs };
  });
  lateMs = (shard, nowMs) => (shard === 2 ? nowMs + 10 : nowMs);
  const replies = await client.pipeline(parse(`MULTI; GET ${A}; GET ${B}; SET ${C} 1; EXEC`));
  expect(replies.at(-1)).toBe("*3\r\n$-1\r\n$-1\r\n+OK");
});

test("in a repeated round, all groups judge a deadline by the batch's time", async () => {
  await using cluster = await start();
  const { client } = cluster;
  await client.pipeline(parse(`MULTI; SET ${A} 1 PX 60000; SET ${B} 1 PX 60000; EXEC`));
  // The second round has the time of B's first lock. The time of its second lock is past the deadline.
  const { lockAndRun } = Participant.prototype;
  using runs = spyOn(Participant.prototype, "lockAndRun");
  runs.mockImplementation(function (this: Participant, request, entry, mayMiss) {
    const timeMs = request.nowMs + (request.shard === 1 ? 40_000 : 0);
    return lockAndRun.call(this, request, { ...entry, timeMs }, mayMiss);
  });
  const replies = await client.pipeline(parse(`MULTI; GET ${A}; GET ${B}; SET ${C} 1; EXEC`));
  expect(replies.at(-1)).toBe(`*3\r\n${bulk("1")}\r\n${bulk("1")}\r\n+OK`);
});

test("a group responds only once it has applied its locks", async () => {
  await using cluster = await start({}, 3);
  const { decode } = PIECES_RUN;
  const applied: number[] = [];
  using _ = spyOn(PIECES_RUN, "decode").mockImplementation((reader) => {
    const hosts = cluster.nodes.map(({ node }) => node.components!.host);
    const isLocked = (key: string, shard: number) =>
      hosts.some((host) =>
        host.replicaOf(shardId(shard))!.machine!.locks.hasKey(shardId(shard), undefined, Buffer.from(key)),
      );
    applied.push([`{${A}}x`, `{${B}}x`].filter(isLocked).length);
    return decode(reader);
  });
  await cluster.client.call("MSET", `{${A}}x`, "1", `{${B}}x`, "1");
  expect(applied[0]).toBeGreaterThan(0);
  expect(applied[1]).toBe(2);
});

test("a piece logs the pages that it moves between two shards, which a split may separate", async () => {
  await using cluster = await start({ groups: 2 });
  const { client } = cluster;
  await client.call("RPUSH", A, ...Array(12).fill("x".repeat(1000)));
  using finish = spyOn(Participant.prototype, "finish");
  using runs = spyOn(Participant.prototype, "lockAndRun");
  await client.pipeline(parse(`MULTI; RENAME ${A} ${B}; SET ${C} 1; EXEC`));
  expect(await client.call("LLEN", B)).toBe(":12");
  const kinds = finish.mock.calls.flatMap(([{ mutations }]) =>
    decodeMutations(mutations).map(({ kind }) => kind),
  );
  expect(runs).toHaveBeenCalled();
  expect(kinds).toContain("putPage");
  expect(kinds).not.toContain("copyPages");
});

test("collections that bundles create one after the other get different ids", async () => {
  await using cluster = await start();
  const { client } = cluster;
  const lists = Array.from({ length: 12 }, (_, i) => `{${A}}${i}`);
  const pushes = (keys: string[]) => keys.map((key) => ["RPUSH", key, ...Array(12).fill(key.repeat(100))]);
  for (const keys of [lists.slice(0, 6), lists.slice(6)]) {
    const { release, replies } = await cluster.together(() =>
      client.pipeline([["MSET", B, "1", C, "1"], ...pushes(keys)]),
    );
    release();
    await replies;
  }
  for (const key of lists) expect(await client.call("LINDEX", key, "6")).toBe(bulk(key.repeat(100)));
});

test("if the outcome of a bundle is unknown, not even its leading read invites a retry", async () => {
  await using cluster = await start();
  const { held, replies } = await cluster.together(() =>
    cluster.client.pipeline(parse(`GET ${A}; INCR ${B}; INCR ${A}; INCR ${B}`)),
  );
  held[0]!.sink.reply(0, errorResponse("TIMEOUT", "the outcome is unknown"));
  for (const reply of (await replies)[0]!) expect(reply).toStartWith("-TIMEOUT");
});

test("the bundles of a node wait no longer than half a second for a silent coordinator", async () => {
  await using cluster = await start();
  const { handler } = cluster;
  const clients = await Array.fromAsync({ length: 5 }, () => cluster.connect());
  const held: HeldRequest[] = [];
  handler.held = held;
  const replies = [];
  for (const client of clients) {
    replies.push(client.call("MSET", A, "1", B, "1"));
    await eventually("the bundle is sent", () => held.length === replies.length);
  }
  handler.held = undefined;
  for (const request of held) handler.release(request);
  expect(await Promise.all(replies)).toEqual(Array(5).fill("+OK"));
});

test("a transaction with IMPORTMARK, whose key only names a shard, keeps all its writes", async () => {
  await using cluster = await start();
  const { client } = cluster;
  const mark = ["IMPORTMARK", B, "SET", "", "v1"];
  using runs = spyOn(Participant.prototype, "lockAndRun");
  await client.pipeline([["MULTI"], mark, ["SET", B, "x"], ["SET", C, "x"], ["EXEC"]]);
  expect(await client.call("EXISTS", B, C)).toBe(":2");
  expect(runs).not.toHaveBeenCalled();
});

test("a group cuts a piece that writes a key which it has not named", async () => {
  await using cluster = await start();
  const { lockAndRun } = Participant.prototype;
  using runs = spyOn(Participant.prototype, "lockAndRun");
  runs.mockImplementation(function (this: Participant, ...args) {
    using _ = spyOn(RedisRunner.prototype, "declaredKeys").mockReturnValue([]);
    return lockAndRun.apply(this, args);
  });
  expect(await cluster.client.call("MSET", A, "1", B, "1")).toBe("+OK");
  expect(await cluster.client.call("EXISTS", A, B)).toBe(":2");
});

test("a client that leaves during a failover does not cost the other members their replies", async () => {
  await using cluster = await start({ timings: { tickMs: 5, electionTimeoutMs: 1000 } }, 3);
  const leader = cluster.nodes.find(({ node }) => node.components!.host.replicaOf(shardId(0))!.isLeader)!;
  const { port } = cluster.nodes.find((node) => node !== leader)!;
  const [staying, leaving] = [await cluster.connect(port), await cluster.connect(port)];
  using decide = spyOn(BundleBatch.prototype, "decide").mockImplementationOnce(() => new Promise(() => {}));
  const { add } = Bundler.prototype;
  const members: Member[] = [];
  using _ = spyOn(Bundler.prototype, "add").mockImplementation(function (this: Bundler, member) {
    if (members.push(member) === 2) for (const each of members) expect(add.call(this, each)).toBe(true);
    return members.length <= 2 || add.call(this, member);
  });
  const replies = staying.pipeline(parse(`MULTI; INCR ${A}; INCR ${B}; EXEC`));
  leaving.raw.write(`MSET ${C} 1 ${D} 1\r\n`);
  await eventually("the coordinator has the bundle", () => decide.mock.calls.length > 0);
  leaving.raw.close();
  await eventually("the client has left", () => members.some(({ owner }) => owner.client.connection.hasLeft));
  const stopped = leader.node.stop();
  expect((await replies).at(-1)).toBe("*2\r\n:1\r\n:1");
  await stopped;
});

test("with a full disk, the coordinator runs no bundle of reads", async () => {
  await using cluster = await start();
  const { fs, node } = cluster.nodes[0]!;
  const { host } = node.components!;
  await cluster.client.pipeline(parse(`MSET ${A} 1 ${B} 2; PING; MGET ${A} ${B}`));
  await eventually("the locks are released", () =>
    [0, 1].every((at) => !host.replicaOf(shardId(at))!.locks.held),
  );
  fs.capacityBytes = 0;
  await eventually("the disk is full", async () => {
    (await cluster.connect()).raw.write(`SET ${D} ${LONG}\r\n`);
    return host.disk.readOnlyReason !== undefined;
  });
  using decide = spyOn(BundleBatch.prototype, "decide");
  const replies = await cluster.client.pipeline(parse(`MULTI; GET ${A}; GET ${B}; EXEC`));
  fs.capacityBytes = Number.POSITIVE_INFINITY;
  expect(replies.at(-1)).toBe(`*2\r\n${bulk("1")}\r\n${bulk("2")}`);
  expect(decide).not.toHaveBeenCalled();
});

test.each([
  ["stays whole if its group's thread is only held up", 300, 0, false],
  ["is cut once its steps have used much CPU time", 300, 1, true],
  ["is cut if it has waited long, as for a slow disk", 600, 0, true],
])("a piece %s", async (_, stallMs, cpuShare, isCut) => {
  const own = turnClock();
  let stalledMs = 0;
  const clock = { ...own, nowMs: () => own.nowMs() + stalledMs, cpuMs: () => cpuShare * stalledMs };
  await using cluster = await start({ clock });
  const { run } = Execution.prototype;
  using _run = spyOn(Execution.prototype, "run").mockImplementation(function (this: Execution, ...args) {
    run.apply(this, args);
    if (args[0]?.name === "decr" && stalledMs === 0) stalledMs = stallMs;
  });
  using ownRuns = spyOn(CoordinatorBatch.prototype, "decide");
  const replies = await cluster.client.pipeline(parse(`DECR ${A}; INCR ${B}; INCR ${A}; INCR ${B}`));
  expect(replies).toEqual([":-1", ":1", ":0", ":2"]);
  expect(ownRuns.mock.calls.length > 0).toBe(isCut);
});
