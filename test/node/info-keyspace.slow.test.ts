/** INFO lists exactly the databases that have keys, even if counting them takes long. */
import { afterEach, expect, spyOn, test } from "bun:test";
import { errorResponse } from "../../protocol/errors.ts";
import type { Clock } from "../../src/env/env.ts";
import { eventually } from "../support/eventually.ts";
import { MemoryFileSystem } from "../support/memory-fs.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { pushableClock } from "../support/server/pushable-clock.ts";
import { RespClient } from "../support/server/resp-client.ts";

const LARGE_KEYS = 20_000;
const READ_MS = 5;

let node: MemoryNode;
afterEach(() => node.node.stop());

/**
 * Lets each read of a table take `READ_MS` on the returned clock. Its timers count those reads and the turns
 * of the event loop, but not the real time that a busy machine adds to a turn.
 */
function slowDown(fs: MemoryFileSystem): Clock {
  const clock = pushableClock();
  let readMs = 0;
  const open = fs.open.bind(fs);
  fs.open = (path, mode) => {
    const file = open(path, mode);
    const read: typeof file.read = (...args) => {
      clock.push(READ_MS);
      readMs += READ_MS;
      return file.read(...args);
    };
    return mode === "read" ? { ...file, cached: undefined, read } : file;
  };
  const timer: Clock["timer"] = (delayMs, callback) => {
    let dueMs = readMs + delayMs;
    const check = (): void => {
      if (readMs >= dueMs--) callback();
      else next = clock.timer(1, check);
    };
    let next = clock.timer(0, check);
    return { cancel: () => next.cancel() };
  };
  return { ...clock, timer };
}

/** Restarts a node on a slow disk. Database 0 is large, 2 has one key, and the keys of 3 were deleted. */
async function restart(groups: number): Promise<RespClient> {
  const options = { shards: 16, groups, fs: new MemoryFileSystem(), engine: { blockBytes: 512 } };
  node = (await startMemoryNodes(1, options))[0]!;
  using client = await RespClient.connect(node.port);
  const load = async (database: string, count: number): Promise<string[]> => {
    const keys = Array.from({ length: count }, (_, i) => `key${i}`);
    await client.call("SELECT", database);
    for (let i = 0; i < count; i += 1000)
      await client.call("MSET", ...keys.slice(i, i + 1000).flatMap((key) => [key, "a value".repeat(5)]));
    await node.node.components!.engine.flush();
    return keys;
  };
  await load("0", LARGE_KEYS);
  await load("2", 1);
  await client.call("DEL", ...(await load("3", 100)));
  await node.node.stop();
  node = (await startMemoryNodes(1, { ...options, clock: slowDown(options.fs) }))[0]!;
  return RespClient.connect(node.port);
}

async function listed(client: RespClient): Promise<Record<string, number>> {
  const lines = (await client.call("INFO", "keyspace")).matchAll(/(db\d+):keys=(\d+)/g);
  return Object.fromEntries(lines.map(([, name, keys]) => [name, Number(keys)]));
}

test.each([1, 4])("the first INFO after a start lists the databases of %d groups", async (groups) => {
  using client = await restart(groups);
  const { db0, ...others } = await listed(client);
  expect(others).toEqual({ db2: 1 });
  expect(db0).toBeWithin(0.7 * LARGE_KEYS, 1.3 * LARGE_KEYS);
});

test("the first INFO after a start lists a database whose deletions outnumber its keys", async () => {
  const options = { shards: 1, groups: 1, fs: new MemoryFileSystem(), engine: { blockBytes: 512 } };
  node = (await startMemoryNodes(1, options))[0]!;
  using writer = await RespClient.connect(node.port);
  for (let first = 0; first < LARGE_KEYS; first += 1000) {
    const keys = Array.from({ length: 1000 }, (_, i) => `job${first + i}`);
    await writer.call("MSET", ...keys.flatMap((key) => [key, "1"]));
    await writer.call("DEL", ...keys);
  }
  await writer.call("SET", "state", "1");
  await node.node.components!.engine.flush();
  await node.node.stop();
  node = (await startMemoryNodes(1, { ...options, clock: slowDown(options.fs) }))[0]!;
  using client = await RespClient.connect(node.port);
  expect(Object.keys(await listed(client))).toEqual(["db0"]);
});

test("the list follows new and emptied databases while no count finishes", async () => {
  using client = await restart(1);
  const execute = node.handler.execute.bind(node.handler);
  // Only the last part of a count asks for times to live.
  spyOn(node.handler, "execute").mockImplementation((request, ...rest) => {
    if (request.kind !== "ttl") execute(request, ...rest);
  });
  await listed(client);
  await client.pipeline([["SELECT", "1"], ["SET", "new", "1"], ["SELECT", "2"], ["FLUSHDB"]]);
  await eventually(
    "INFO lists the changes",
    async () => Object.keys(await listed(client)).join() === "db0,db1",
  );
});

test("a group that fails does not hide the keys of other groups", async () => {
  using client = await restart(4);
  const execute = node.handler.execute.bind(node.handler);
  spyOn(node.handler, "execute").mockImplementation((request, sink, requestId, routing) => {
    if ((request.kind === "scan" || request.kind === "count") && request.shard! < 4)
      sink.reply(requestId, errorResponse("UNAVAILABLE", "the group has no replica that is up"));
    else execute(request, sink, requestId, routing);
  });
  expect((await listed(client)).db0).toBeGreaterThan(LARGE_KEYS / 2);
});
