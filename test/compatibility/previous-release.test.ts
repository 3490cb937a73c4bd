/** The engine of the previous release reads today's stores, and today's server has its Redis replies. */
import { expect, test } from "bun:test";
import { connect } from "../../src/client/client.ts";
import { consoleLog } from "../../src/env/console-log.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { type LsmEnv, openLsm } from "../../src/storage/lsm.ts";
import { open } from "../../src/storage/open.ts";
import { inlineBackground } from "../support/inline-background.ts";
import { MemoryFileSystem } from "../support/memory-fs.ts";
import { endOfReply } from "../support/server/random/replies.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { serverPerTest } from "../support/server/test-server.ts";
import { releasedSources } from "./earlier-release.ts";
import { engineEntries, unpackReleased } from "./released-data.ts";

const startServer = serverPerTest();

const IN_TABLE = utf8("in a table");
const IN_WAL = utf8("in the WAL");

async function writeStore(fs: MemoryFileSystem, revision: number, isCollection: boolean): Promise<LsmEnv> {
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  const engine = await openLsm(env, "/d", { blockBytes: 1 });
  const batch = engine.newBatch();
  batch.put(IN_TABLE, IN_TABLE, 2e12, revision, isCollection);
  batch.put(utf8("last block"), utf8("plain"));
  engine.writeUnlogged(batch);
  await engine.compact();
  batch.clear();
  batch.put(IN_WAL, IN_WAL, 2e12);
  await engine.write(batch);
  await engine.close();
  return env;
}

/** The cases whose replies differ because of a change in CHANGELOG.md. */
const CHANGED_CASES = {
  REDIS_CASES: [
    ...["copy c1 c1 db 3", "copy none c1 db 3", "copy c1 c1 db 3", "get c1", "expiretime c1"],
    ...["copy c1 c1 replace db 3", "getdel c1", "copy '' '' db 0", "getdel ''"],
    "client no-evict on",
    ...["config set HZ 20 maxmemory 100mb", "config get hz", "config get maxmemory"],
    ...["config set maxmemory 0 maxmemory-policy ALLKEYS-LRU", "config get maxmemory-policy"],
  ],
  OWN_CASES: ["cluster keyslot foo", "cluster keyslot x{foo}y"],
};

/** Of an error, only the code is a promise. */
function withoutErrorText(reply: string): string {
  return reply.startsWith("-") ? reply.split(" ")[0]! : reply;
}

for (const { version, commit, root } of await releasedSources()) {
  const released: { openLsm: typeof openLsm } = await import(`${root}/src/storage/lsm.ts`);

  test(`${version} reads a store that has no revisions or collections left`, async () => {
    const fs = new MemoryFileSystem();
    await writeStore(fs, 7, true);
    const engine = await released.openLsm(await writeStore(fs, 0, false), "/d");
    for (const key of [IN_TABLE, IN_WAL]) expect(engine.getSync(key)).toEqual(key);
    await engine.close();
  });

  test(`${version} reads a table with revisions and collections`, async () => {
    const engine = await released.openLsm(await writeStore(new MemoryFileSystem(), 7, true), "/d");
    for (const key of [IN_TABLE, IN_WAL]) expect(engine.getSync(key)).toEqual(key);
    await engine.close();
  });

  test(`${version} opens an embedded store that today's code has changed`, async () => {
    using data = await unpackReleased(commit, "engine");
    const directory = data.path;
    const store = await open(directory);
    await store.put(Buffer.from("z"), Buffer.from("new"));
    await store.compact();
    await store.close();
    const earlier: { open: typeof open } = await import(`${root}/src/storage/open.ts`);
    const again = await earlier.open(directory);
    const entries = [...again.scanSync()].map(([key, value]) => [
      String(Buffer.from(key)),
      String(Buffer.from(value)),
    ]);
    expect(entries).toEqual([...engineEntries(), ["z", "new"]]);
    await again.close();
  });

  test(`the client library of ${version} is told to upgrade when it meets a newer type`, async () => {
    const address = `127.0.0.1:${(await startServer()).port}`;
    const earlier: { connect: typeof connect } = await import(`${root}/src/client/client.ts`);
    await using old = await earlier.connect(address);
    await using current = await connect(address);
    const watcher = old.watch({ prefix: "" });
    await watcher.ready;
    await old.put("plain", "1");
    await old.command(["TS.ADD", "series", 1, 1]);

    const types = (client: typeof old, prefix: string) =>
      Array.fromAsync(client.scan({ prefix, withTypes: true }), ({ type }) => type);
    const refusal = { code: "UNSUPPORTED_VERSION", message: expect.stringContaining("know time series") };
    await expect(types(old, "")).rejects.toMatchObject(refusal);
    await expect(Array.fromAsync(watcher)).rejects.toMatchObject(refusal);
    expect(await types(old, "p")).toEqual([undefined]);
    expect(await types(current, "")).toEqual([undefined, "timeseries"]);
  });

  test.each(["REDIS_CASES", "OWN_CASES"] as const)(
    `today's server has the Redis replies of ${version}: %s`,
    async (list) => {
      const released: typeof import("../support/server/redis-cases.ts") = await import(
        `${root}/test/support/server/redis-cases.ts`
      );
      expect(released[list].length).toBeGreaterThan(30);
      using client = await RespClient.connect((await startServer()).port);
      // The cases expect an empty slow log, but on a busy machine SLOWLOG RESET itself may be slow.
      await client.call("CONFIG", "SET", "slowlog-log-slower-than", "-1");
      const changed: string[] = [];
      for (const [command, reply] of released[list]) {
        client.raw.write(`${command}\r\n`);
        // A command such as SUBSCRIBE has several replies.
        const expected = Buffer.from(reply);
        let found = "";
        for (let at = 0; at < expected.length; at = endOfReply(expected, at)!) {
          found += `${Buffer.from(await client.next(), "latin1")}\r\n`;
        }
        if (withoutErrorText(found) !== withoutErrorText(reply)) changed.push(command);
      }
      expect(changed).toEqual(CHANGED_CASES[list]);
    },
  );
}
