/** A real node in this process. Each test makes one function throw, as a bug would. */

import { afterAll, afterEach, beforeAll, expect, mock, spyOn, test } from "bun:test";
import { ByteWriter } from "../../protocol/cbor.ts";
import { nodeId } from "../../protocol/ids.ts";
import { type ClientRequest, NO_SESSION } from "../../protocol/messages.ts";
import { RespWriter } from "../../protocol/resp/resp.ts";
import { FIXED_LIMITS } from "../../protocol/step-limits.ts";
import { AccessControl } from "../../src/cluster/access/access-control.ts";
import { PasswordChecks } from "../../src/cluster/access/password-checks.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import { FileError } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemMemoryUse } from "../../src/env/system-limits.ts";
import { AssertionError } from "../../src/lib/assert.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { failureResponse } from "../../src/net/request-failure.ts";
import { createNode, type FlotillaNode } from "../../src/node/node.ts";
import { ScriptCache } from "../../src/redis/lua/script-cache.ts";
import { Execution } from "../../src/redis/runner/execution.ts";
import { LogSyncError } from "../../src/replica/log/log-errors.ts";
import { GroupReader } from "../../src/replica/read/group-reader.ts";
import { Forwarder } from "../../src/routing/forwarder.ts";
import { ScatterGather } from "../../src/server/redis/connection/scatter-gather.ts";
import { KeyCounts } from "../../src/server/redis/diagnostics/key-counts.ts";
import { memberAt } from "../../src/settings/config.ts";
import { corrupt } from "../../src/storage/storage-error.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { inlineBackground } from "../support/inline-background.ts";
import { MemoryFileSystem } from "../support/memory-fs.ts";
import { BinaryClient } from "../support/server/binary-client.ts";
import { MemoryLog } from "../support/server/memory-log.ts";
import { RespClient } from "../support/server/resp-client.ts";

const INTERNAL = "-ERR the request failed because of an internal error; see the log of the node";
const port = freePorts(1)[0]!;
const log = new MemoryLog();
const fatal: Error[] = [];
let node: FlotillaNode;

beforeAll(async () => {
  const fs = new MemoryFileSystem();
  const env = {
    clock: systemClock(),
    fs,
    random: seededRandom(1),
    background: inlineBackground(fs),
    transport: bunTransport(),
    log,
    memoryUse: systemMemoryUse,
  };
  const member = memberAt(nodeId("n1"), "127.0.0.1", port);
  const config = {
    ...member,
    dataDirectory: "/data",
    members: [member],
    shards: 1,
    logLevel: "error",
  } as const;
  node = createNode(env, config, { onFatal: (error) => void fatal.push(error) });
  await node.start();
  await node.ready();
});
afterEach(() => {
  mock.restore();
  expect(fatal).toEqual([]);
});
afterAll(() => node.stop());

/** The next call of the method throws or rejects. With `isAfter`, it does its work first. */
function plantBug({ prototype }: { readonly prototype: object }, method: string, isAfter = false): void {
  const methods = prototype as Record<string, (...args: unknown[]) => unknown>;
  const original = methods[method]!;
  log.lines.length = 0;
  spyOn(methods, method).mockImplementationOnce(function (this: unknown, ...args) {
    if (isAfter) original.apply(this, args);
    const bug = new TypeError("planted bug");
    if (original.constructor.name === "AsyncFunction") return Promise.reject(bug);
    throw bug;
  });
}

test.each<[string, string[], Parameters<typeof plantBug>]>([
  ["before the command starts", ["EVAL", "return 1", "0"], [ScriptCache, "add"]],
  ["in the middle of a reply", ["TIME"], [RespWriter, "arrayHeader", true]],
  ["in routing", ["SET", "a", "1"], [Forwarder, "execute"]],
  ["after a request was accepted", ["INCR", "n"], [Forwarder, "execute", true]],
  ["in one of several requests", ["MGET", "a", "b"], [Forwarder, "execute"]],
  ["in the middle of a log entry", ["SET", "a", "1"], [ByteWriter, "bytes"]],
  ["while a response is written", ["INCR", "n"], [RespWriter, "integer", true]],
  ["in a callback", ["MGET", "a"], [ScatterGather, "reply"]],
  ["in the promise of INFO", ["INFO"], [KeyCounts, "latest"]],
  ["in the promise of a user change", ["ACL", "SETUSER", "user", ">password"], [PasswordChecks, "hash"]],
  ["in a read on the leader", ["KEYS", "*"], [GroupReader, "read"]],
])("an exception %s fails one Redis command", async (_where, command, bug) => {
  using client = await RespClient.connect(port);
  await client.call("SET", "k", "before");
  plantBug(...bug);
  // READWRITE keeps the later commands out of the first one's batch.
  const replies = await client.pipeline([command, ["READWRITE"], ["SET", "k", "after"], ["GET", "k"]]);
  expect(replies).toEqual([INTERNAL, "+OK", "+OK", "$5\r\nafter"]);
  expect(log.lines.join()).toContain("planted bug");
});

test("a command that fails with requests in flight gets only one reply", async () => {
  using client = await RespClient.connect(port);
  await client.call("SET", "last", "1");
  plantBug(ScatterGather, "reply");
  // These keys are too many for one step.
  const keys = [...Array<string>(FIXED_LIMITS.mutationsMax).fill("k"), "last"];
  expect(await client.call("DEL", ...keys)).toBe(INTERNAL);
  await eventually("all requests have run", async () => (await client.call("GET", "last")) === "$-1");
  expect(await client.call("SET", "a", "1")).toBe("+OK");
});

test("an exception in routing fails all commands of a batch", async () => {
  using client = await RespClient.connect(port);
  plantBug(Forwarder, "execute");
  const set = ["SET", "a", "1"];
  expect(await client.pipeline([set, set])).toEqual([INTERNAL, INTERNAL]);
  expect(await client.call(...set)).toBe("+OK");
});

test("an exception on the leader rolls a script back", async () => {
  using client = await RespClient.connect(port);
  plantBug(Execution, "publish");
  const script = [
    "EVAL",
    "local n = redis.call('incr', KEYS[1]) redis.call('publish', 'c', n) return n",
    "1",
    "count",
  ];
  expect(await client.pipeline([script, script])).toEqual([INTERNAL, ":1"]);
});

const PUT = {
  kind: "put",
  stamp: NO_SESSION,
  condition: "always",
  key: utf8("k"),
  value: utf8("v"),
} as const;

test.each<[string, ClientRequest, Parameters<typeof plantBug>]>([
  ["in routing", PUT, [Forwarder, "execute"]],
  ["after a request was accepted", PUT, [Forwarder, "execute", true]],
  ["while a response is written", PUT, [ByteWriter, "bool"]],
  [
    "in a read on the leader",
    { kind: "get", key: utf8("k"), consistency: "linearizable" },
    [GroupReader, "read"],
  ],
])("an exception %s fails one binary request", async (_where, request, bug) => {
  const client = await BinaryClient.connect(port);
  client.send(request, 1);
  plantBug(...bug);
  expect(await client.next()).toMatchObject({ id: 1, response: { error: "INTERNAL" } });
  client.send(PUT, 2);
  expect(await client.next()).toEqual({ id: 2, response: { kind: "boolean", value: true } });
  client.raw.close();
});

test("an exception during a login closes the connection, so that nothing runs as the former user", async () => {
  using redis = await RespClient.connect(port);
  plantBug(AccessControl, "authenticate");
  redis.raw.write("AUTH user password\r\nPING\r\n");
  expect(await redis.raw.end()).toBe(`${INTERNAL}\r\n`);

  const binary = await BinaryClient.connect(port);
  plantBug(AccessControl, "authenticate");
  binary.send({ kind: "authenticate", user: "user", password: utf8("password") }, 1);
  binary.send(PUT, 2);
  expect(await binary.next()).toMatchObject({ id: 1, response: { error: "INTERNAL" } });
  await expect(binary.next()).rejects.toThrow("the connection ended");
});

test("a broken invariant and a failing disk are not caught", () => {
  const broken = new AssertionError("broken");
  for (const error of [broken, new FileError("EIO", "read"), new LogSyncError("sync")]) {
    expect(() => failureResponse(error, log)).toThrow(error);
  }
});

test("a damaged table fails only its request", () => {
  expect(failureResponse(corrupt("table", 0, "checksum"), log).message).toContain("is damaged");
});
