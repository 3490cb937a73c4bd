import { expect, spyOn, test } from "bun:test";
import { groupId, indexPlus, shardId } from "../../../protocol/ids.ts";
import { problemOfChunks } from "../../../test/sim/checks/stored-chunks.ts";
import { TestStore, takeBackup } from "../../../test/support/backups.ts";
import { eventually } from "../../../test/support/eventually.ts";
import type { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { keyPerShard, split } from "../../../test/support/server/groups.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import {
  damageBlocks,
  type RunningNode,
  repairedNode,
  runEngine,
  startOn,
} from "../../../test/support/stopped-node.ts";
import { failReads, openStore } from "../../../test/support/storage/damaged-store.ts";
import { storedData } from "../../../test/support/stored-data.ts";
import { testJob } from "../../../test/support/test-job.ts";
import { restore } from "../../backup/restore/restore.ts";
import type { Client } from "../../client/client.ts";
import { DamageRecord, readDamage } from "../../cluster/damage/damage-record.ts";
import { FileError } from "../../env/env.ts";
import { systemClock } from "../../env/system-clock.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { exportFile } from "../../migration/export/export.ts";
import { jsonLinesOutput } from "../../migration/export/json-lines.ts";
import { encodeMeta, readMeta, shardsInMeta } from "../../replica/group-meta.ts";
import { Participant } from "../../replica/locks/participant.ts";
import { DATA_PREFIX_BYTES, metaKey, SECTIONS, spanOfShards } from "../../replica/state/engine-keys.ts";
import { makeDurableDirectory } from "../../storage/files/durable-directory.ts";
import { readManifest } from "../../storage/manifest/manifest.ts";
import type { DataEntry } from "../../storage/tools/data-block.ts";
import { readableEntries } from "../../storage/tools/readable-entries.ts";

const LOG = "/data/raft-log";
const HOUR_MS = 3_600_000;
const names = (count: number, prefix: string): string[] =>
  Array.from({ length: count }, (_, n) => `${prefix}${String(n).padStart(4, "0")}`);
const FIELDS = names(600, "field");
const has = (bytes: Uint8Array, text: string): boolean => Buffer.from(bytes).includes(text);
const sectionOf = ({ key }: DataEntry): number | undefined => key[DATA_PREFIX_BYTES];
const isMeta = (entry: DataEntry): boolean => sectionOf(entry) === undefined;
const isMiddlePage = (entry: DataEntry): boolean =>
  sectionOf(entry) === SECTIONS.pages && [8, 9, 10].includes(entry.key.at(-1)!);
const isValueOf = (name: string) => (entry: DataEntry) =>
  sectionOf(entry)! < SECTIONS.pages && has(entry.key, name);
const textOf = async (client: Client, key: string) => fromUtf8((await client.get(key)) ?? utf8("missing"));

function putAll(client: Client, value: string, ttlMs?: number): Promise<unknown> {
  return Promise.all(
    names(200, "key").map((key) => client.put(key, value.padEnd(100), ttlMs ? { ttlMs } : {})),
  );
}

function fillHash(client: Client, key: string, value: string): Promise<unknown> {
  return client.command(["HSET", key, ...FIELDS.flatMap((field) => [field, value.padEnd(30)])]);
}

/** Runs `body` on a new node. Returns its disk as after a kill, with the data of its default keyspace. */
async function killedAfter(body: (node: RunningNode) => Promise<unknown>, options?: MemoryNodeOptions) {
  await using node = await startOn(undefined, options);
  await body(node);
  const data = await storedData(node.client);
  await node.node.components!.logStore.noteEnd();
  return { fs: node.fs.copy(), data };
}

/** Checks that the node on `fs` serves, exports, backs up and restores. Returns the default keyspace. */
async function servedData(fs: MemoryFileSystem, options?: MemoryNodeOptions): Promise<Map<string, unknown>> {
  await using node = await startOn(fs, options);
  await using copy = await startOn();
  using store = new TestStore();
  const data = await storedData(node.client);
  const { engine, host } = node.node.components!;
  const withChunks = new Set(host.replicas.flatMap(({ machine }) => [...(machine?.data.withChunks ?? [])]));
  expect(problemOfChunks(engine, { gte: Uint8Array.of(1) }, withChunks)).toBeUndefined();
  await takeBackup(node.client, store);
  await restore(store, copy.client, testJob());
  expect(await storedData(copy.client)).toEqual(data);
  const file = {
    path: `${store.location}/all`,
    format: jsonLinesOutput,
    keyspace: "default",
    prefix: undefined,
  } as const;
  expect(await exportFile(testJob(), node.client, file)).toMatchObject({ keys: data.size });
  await node.client.put("written", "after the repair");
  await node.client.delete("written");
  return data;
}

function changedKeys(before: Map<string, unknown>, after: Map<string, unknown>): string[] {
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((key) => !Bun.deepEquals(before.get(key), after.get(key)))
    .sort();
}

/** Flips a bit in the log record that holds `text`. */
function damageRecord(fs: MemoryFileSystem, text: string): void {
  const path = fs
    .list(LOG)
    .map((name) => `${LOG}/${name}`)
    .find((file) => file.endsWith(".log") && has(fs.readFile(file), text))!;
  fs.flip(path, Buffer.from(fs.readFile(path)).indexOf(text), 1);
}

function removeAll(fs: MemoryFileSystem, directory: string): void {
  for (const name of fs.list(directory)) fs.remove(`${directory}/${name}`);
  fs.removeDirectory(directory);
}

test("the directory of a killed node has no problems, by whichever of its folders it is named", async () => {
  const { fs } = await killedAfter(async (node) => {
    await fillHash(node.client, "hash", "old");
    await node.client.put("long", "x".repeat(200_000));
    await node.client.command(["SETRANGE", "long", 5, "y"]);
    await node.flush();
    await fillHash(node.client, "hash", "new");
    await node.client.command(["COPY", "hash", "copy"]);
    await split(node, 1);
    await fillHash(node.client, "copy", "newer");
    await putAll(node.client, "value", HOUR_MS);
  });
  for (const path of ["/data", "/data/engine", LOG]) {
    expect((await runEngine(fs, "verify", path)).out).toMatch(/^no problems: .*the Raft log$/m);
    expect(await runEngine(fs, "repair", path, "--yes")).toEqual({
      code: 0,
      out: "nothing to repair\n",
      err: "",
    });
  }
});

test.each<[string, (fs: MemoryFileSystem) => unknown, RegExp]>([
  ["a flipped bit", (fs) => damageRecord(fs, "early"), /^$/],
  ["no note of its end", (fs) => fs.remove(`${LOG}/end`), /^$/],
  ["an unreadable page", (fs) => failReads(fs, `${LOG}/${fs.list(LOG)[0]}`, 4096), /^$/],
  ["no files", (fs) => removeAll(fs, LOG), /after a clean stop of the node, there were none/],
])("a log with %s loses no write that the tables have", async (_, damage, losses) => {
  const { fs, data } = await killedAfter(async ({ client, flush }) => {
    await client.put("first", "early");
    await putAll(client, "value");
    await fillHash(client, "hash", "value");
    await flush();
  });
  const heal = damage(fs);
  // The new log has files of the same names.
  fs.onOperation = (operation) => void (operation === "rename" && typeof heal === "function" && heal());
  expect(await repairedNode(fs)).toMatch(losses);
  expect(await servedData(fs)).toEqual(data);
});

test("a gap in the log loses the later writes, names their keys, and repeats no revision", async () => {
  let issued = 0;
  const { fs, data } = await killedAfter(async ({ client, flush, node }) => {
    await putAll(client, "value");
    await flush();
    await client.put("before", "kept");
    await client.put("inside", "in the gap");
    await client.put("after\n", "behind the gap");
    issued = node.components!.replicas.ledData[0]!.revision;
  });
  damageRecord(fs, "in the gap");
  const losses = await repairedNode(fs);
  expect(losses).toMatch(/the writes after \d{4}-.*Z are lost/);
  expect(losses).toContain('database 0, key "after\\x0a": loses the writes');
  {
    await using node = await startOn(fs);
    await node.client.get("before");
    expect(node.node.components!.replicas.ledData[0]!.revision).toBeGreaterThan(issued);
  }
  expect(changedKeys(data, await servedData(fs))).toEqual(["after\n", "inside"]);
});

test("a split whose entry is behind a gap is repeated", async () => {
  const [low, high] = keyPerShard(2) as [string, string];
  const { fs, data } = await killedAfter(async (node) => {
    await node.client.put(high, "kept");
    await node.flush();
    await node.client.put(low, "in the gap");
    await split(node, 1);
    await node.client.put(high, "in the child");
  });
  damageRecord(fs, "in the gap");
  expect(await repairedNode(fs)).toContain(`key "${high}": loses the writes`);
  expect(changedKeys(data, await servedData(fs))).toEqual([low, high].sort());
});

test("a collection that lacks a page is named and deleted, also if the log edits it", async () => {
  const { fs, data } = await killedAfter(async ({ client, flush }) => {
    for (const key of ["{t}broken", "{t}intact"]) await fillHash(client, key, key);
    await flush();
    await client.command(["COPY", "{t}broken", "{t}copy"]);
    for (const key of ["{t}broken", "{t}intact"]) await fillHash(client, key, "edited");
    await client.command(["RENAME", "{t}broken", "{t}renamed"]);
  });
  damageBlocks(fs, (entry) => isMiddlePage(entry) && has(entry.value, "{t}broken"));
  const losses = await repairedNode(fs);
  for (const key of ["{t}broken", "{t}copy", "{t}renamed"])
    expect(losses).toContain(`database 0, key "${key}": deleted`);
  expect(changedKeys(data, await servedData(fs))).toEqual(["{t}copy", "{t}renamed"]);
});

test("a collection that a repair of the bare store has left without a page is found", async () => {
  const { fs } = await killedAfter(async ({ client, flush }) => {
    await fillHash(client, "hash", "value");
    await flush();
  });
  damageBlocks(fs, isMiddlePage);
  fs.rename("/data/engine", "/store");
  await runEngine(fs, "repair", "/store", "--yes");
  fs.rename("/store", "/data/engine");
  expect((await runEngine(fs, "verify", "/data")).out).toContain('database 0, key "hash": the value lacks');
});

test("a collection with an older version of a page is deleted, although its tree is complete", async () => {
  const { fs } = await killedAfter(async ({ client, flush }) => {
    for (const value of ["first", "second"]) {
      await fillHash(client, "hash", value);
      await flush();
    }
  });
  damageBlocks(fs, isMiddlePage);
  expect(await repairedNode(fs)).toContain('key "hash": deleted');
  expect((await servedData(fs)).size).toBe(0);
});

test.each<[string, number, (entry: DataEntry) => boolean]>([
  ["a chunk", 1, (entry) => sectionOf(entry) === SECTIONS.chunks && has(entry.value, "mark0")],
  ["the newer version of a chunk", 3, (entry) => has(entry.value, "mark2")],
  ["its directory", 1, (entry) => sectionOf(entry) === SECTIONS.directories && has(entry.key, "long")],
  ["its head", 1, isValueOf("long")],
])("a long string that lacks %s is deleted with all its chunks", async (_, rounds, isDamaged) => {
  const { fs } = await killedAfter(async ({ client, flush }) => {
    await client.put("long", "x".repeat(600_000));
    for (let round = 0; round < rounds; round++) {
      // These rows keep the metas, the head and the directory in different blocks.
      await putAll(client, "value", HOUR_MS);
      for (const offset of [300_000, 0])
        await client.command(["SETRANGE", "long", offset, offset ? `mark${round}` : "y"]);
      await flush();
    }
  });
  damageBlocks(fs, isDamaged);
  expect(await repairedNode(fs)).toMatch(/key "long": deleted|may be missing/);
  expect((await servedData(fs)).has("long")).toBe(false);
});

test("older values and deleted keys that a lost block uncovers are named, and are never edited", async () => {
  const { fs, data } = await killedAfter(async ({ client, flush }) => {
    await putAll(client, "first".repeat(100));
    await flush();
    await putAll(client, "second");
    await client.delete("key0100");
    await client.put("key0101", "long".repeat(1000));
    await flush();
    await client.command(["SETRANGE", "key0101", 3000, "edit"]);
  });
  damageBlocks(fs, (entry) => isValueOf("key0100")(entry) || isValueOf("key0101")(entry));
  const losses = await repairedNode(fs);
  expect(losses).toMatch(/database 0, shard \d: the keys after "key0\d+" up to "key0\d+" may be missing/);
  expect(losses).toContain('key "key0100": may have an older value, or may have been deleted');
  expect(losses).toContain('key "key0101": deleted');
  const served = await servedData(fs);
  expect([served.has("key0100"), served.has("key0101")]).toEqual([true, false]);
  for (const key of changedKeys(data, served)) expect(losses).toContain(`key "${key}"`);
});

/** Writes two tables, and returns the path of the first. The second one has the newest metas. */
async function flushBelowMetas({ client, flush, node }: RunningNode): Promise<string> {
  await flush();
  const tables = node.components!.engine.files().filter(({ kind }) => kind === "table");
  for (const key of keyPerShard(2, "unused")) await client.command(["SET", key, "", "XX"]);
  await flush();
  return tables.toSorted((a, b) => a.number - b.number).at(-1)!.path;
}

test.each<[string, string[], string[]]>([
  [
    "copies",
    ["HSET", "{t}a", ...names(300, "more").flatMap((name) => [name, name])],
    ["COPY", "{t}a", "{t}b"],
  ],
  ["edits under a new name", ["RENAME", "{t}a", "{t}b"], ["HSET", "{t}b", "field0300", "edited"]],
  ["deletes under a new name", ["RENAME", "{t}a", "{t}b"], ["DEL", "{t}b"]],
])(
  "an older version of a collection stays as it was, if the log %s the lost one",
  async (_, lost, logged) => {
    let older = new Map<string, unknown>();
    let table = "";
    const { fs } = await killedAfter(async (node) => {
      const { client, flush } = node;
      await fillHash(client, "{t}a", "first");
      older = await storedData(client);
      await flush();
      await client.command(lost as [string]);
      table = await flushBelowMetas(node);
      await client.command(logged as [string]);
    });
    fs.remove(table);
    expect(await repairedNode(fs)).toContain('key "{t}a": may have an older value');
    expect(changedKeys(older, await servedData(fs))).toEqual([]);
  },
);

test("a lost collection that a transaction across groups has created is not taken for a new one", async () => {
  const [low, high] = keyPerShard(2) as [string, string];
  let table = "";
  const { fs } = await killedAfter(
    async (node) => {
      const { client } = node;
      await fillHash(client, low, "value");
      await client.command(["RENAME", low, high]);
      await client.command(["HLEN", high]);
      table = await flushBelowMetas(node);
      await client.command(["RENAME", high, `{${high}}renamed`]);
    },
    { groups: 2 },
  );
  fs.remove(table);
  const losses = await repairedNode(fs);
  expect((await servedData(fs, { groups: 2 })).size).toBe(0);
  expect(losses).toContain(`key "{${high}}renamed": deleted`);
});

test.each(["log", "tables"])(
  "an unfinished commit across groups in the %s deletes the lost key that it edits, and writes the others",
  async (place) => {
    const [low, high] = keyPerShard(2) as [string, string];
    const options = { groups: 2 };
    await using node = await startOn(undefined, options);
    const { client, flush } = node;
    await fillHash(client, high, "value");
    await flush();
    let fs: MemoryFileSystem;
    {
      const { finish } = Participant.prototype;
      using finishes = spyOn(Participant.prototype, "finish");
      finishes.mockImplementation(function (this: Participant, request, entry) {
        return finish.call(this, request.commitMs > 0 ? { ...request, shards: [] } : request, entry);
      });
      const script =
        "redis.call('HSET', KEYS[1], 'field0300', 'x') redis.call('MSET', KEYS[2], 1, KEYS[3], 2)";
      await client.command(["EVAL", script, 3, high, low, `{${high}}other`]);
      if (place === "tables") await flush();
      await node.node.components!.logStore.noteEnd();
      fs = node.fs.copy();
    }
    expect((await runEngine(fs, "verify", "/data")).code).toBe(0);
    damageBlocks(fs, isMiddlePage);
    expect(await repairedNode(fs)).toContain(`key "${high}": deleted`);
    const served = await servedData(fs, options);
    expect([...served.keys()].sort()).toEqual([low, `{${high}}other`].sort());
  },
);

test("the expiry index and the count of a limited database match the keys that are left", async () => {
  const { fs } = await killedAfter(async ({ client, flush, node }) => {
    await client.limitKeyspace("default", { bytes: 1e9, whenFull: "refuse" });
    await putAll(client, "value", HOUR_MS);
    await eventually(
      "the keys are counted",
      () => node.components!.replicas.ledData[0]!.counters.dump().length > 1,
    );
    await flush();
  });
  damageBlocks(fs, (entry) => isValueOf("key0100")(entry));
  damageBlocks(fs, (entry) => sectionOf(entry) === SECTIONS.expiry && has(entry.key, "key0199"));
  await repairedNode(fs);
  const rows = [...readableEntries(fs, "/data/engine", readManifest(fs, "/data/engine")!.tables)].map(
    ({ entry }) => entry,
  );
  const keysIn = (section: number) =>
    rows
      .filter((row) => sectionOf(row) === section)
      .map(({ key }) => fromUtf8(key.slice(-7)))
      .sort();
  expect(keysIn(0).length).toBeWithin(50, 200);
  expect(keysIn(SECTIONS.expiry)).toEqual(keysIn(0));
  await using node = await startOn(fs);
  expect(Number(await node.client.command(["DBSIZE"]))).toBe(keysIn(0).length);
});

test("a session does not confirm a lost write to its retry", async () => {
  const sessionsOf = ({ node }: RunningNode) =>
    node.components!.host.replicaOf(shardId(0))!.machine!.sessions.of(shardId(0)).size;
  const { fs } = await killedAfter(async (node) => {
    await putAll(node.client, "value");
    await node.flush();
    expect(sessionsOf(node)).toBeGreaterThan(0);
  });
  damageBlocks(fs, isValueOf("key0199"));
  expect(await repairedNode(fs)).not.toContain("receipts");
  await using node = await startOn(fs);
  expect(sessionsOf(node)).toBe(0);
});

test("a group whose newest meta is lost applies no entry twice", async () => {
  const { fs, data } = await killedAfter(async ({ client, flush }) => {
    // A block ends behind a long value, so the metas share theirs with this key alone.
    for (let round = 0; round < 3; round++) {
      await client.put(keyPerShard(2, "a")[0]!, "long".repeat(2000));
      for (let n = 0; n < 300; n++) await client.command(["RPUSH", "list", `element ${round} ${n}`]);
      if (round < 2) await flush();
    }
  });
  damageBlocks(fs, isMeta);
  await repairedNode(fs);
  expect(changedKeys(data, await servedData(fs))).toEqual([]);
});

test("without any meta, the node keeps its data, and its databases under new names", async () => {
  const { fs } = await killedAfter(async (node) => {
    await node.client.put(keyPerShard(2, "a")[0]!, "long".repeat(2000));
    await node.client.createKeyspace("jobs", { colocated: true });
    await putAll(await node.client.keyspace("jobs"), "job");
    await split(node, 1);
    await putAll(node.client, "value");
    await node.flush();
  });
  damageBlocks(fs, isMeta);
  removeAll(fs, LOG);
  expect(await repairedNode(fs)).toContain("its keys are in the database recovered-1");
  expect((await servedData(fs)).size).toBe(200);
  await using node = await startOn(fs);
  const jobs = await node.client.keyspace("recovered-1");
  for (const key of names(10, "key")) expect(await textOf(jobs, key)).toStartWith("job");
});

test.each([/\/(engine|raft-log)\//, /\.table$|\/raft-log\//])(
  "without the files %p, the plan says that all keys are lost",
  async (files) => {
    const { fs } = await killedAfter(async ({ client, flush }) => {
      await putAll(client, "value");
      await flush();
    });
    for (const path of fs.paths()) if (files.test(path)) fs.remove(path);
    for (const command of ["verify", "repair"])
      expect((await runEngine(fs, command, "/data")).out).not.toMatch(/CURRENT|clean stop/);
    expect(await repairedNode(fs)).toMatch(/^all keys of the Raft keyspaces are lost$/m);
    expect((await servedData(fs)).size).toBe(0);
  },
);

test("without tables, the plan says that only the keys in the log survive", async () => {
  const { fs } = await killedAfter(async ({ client }) => {
    await client.put("before", "kept");
    await client.put("inside", "in the gap");
    await client.put("after", "behind the gap");
  });
  removeAll(fs, "/data/engine");
  expect(await repairedNode(fs.copy())).not.toContain("all keys");
  damageRecord(fs, "in the gap");
  expect(await repairedNode(fs)).toContain("are lost, except for those that the Raft log still has");
  expect([...(await servedData(fs)).keys()]).toEqual(["before"]);
});

test("a leaderless database loses a named range, and survives the loss of the cluster metadata", async () => {
  const { fs } = await killedAfter(
    async ({ client }) => {
      await client.createKeyspace("carts", { mode: "quorum" });
      const carts = await client.keyspace("carts");
      for (const key of names(400, "cart")) await carts.put(key, "x".repeat(300));
    },
    { engine: { memtableBytes: 64 * 1024, level0Tables: 10 } },
  );
  const lost = damageBlocks(fs, ({ key }) => has(key, "cart0050"), "/data/quorum").filter(({ key }) =>
    has(key, "cart"),
  );
  for (const directory of [LOG, "/data/engine"]) removeAll(fs, directory);
  expect(await repairedNode(fs)).toMatch(/database carts, shard \d: the keys after "cart00\d\d" up to/);
  await using node = await startOn(fs);
  const carts = await node.client.keyspace("carts");
  const values = await Promise.all(names(400, "cart").map((key) => carts.get(key)));
  expect(values.filter((value) => value === undefined)).toHaveLength(lost.length);
});

test("a lost leaderless engine is reported, and the files of its unfinished rebuild are preserved", async () => {
  const { fs } = await killedAfter(async ({ client }) => {
    await client.createKeyspace("carts", { mode: "quorum" });
    await (await client.keyspace("carts")).put("old", "1");
  });
  makeDurableDirectory(fs, "/data/damaged-quorum");
  fs.rename("/data/quorum", "/data/damaged-quorum/1");
  expect(await repairedNode(fs)).toContain("quorum: ");
  expect(fs.list("/data/lost/1/damaged-quorum/1")).toContain("CURRENT");
  await using node = await startOn(fs);
  const carts = await node.client.keyspace("carts");
  await carts.put("new", "2");
  expect([await textOf(carts, "old"), await textOf(carts, "new")]).toEqual(["missing", "2"]);
});

test("an unfinished rebuild of the leaderless engine is reported as a loss", async () => {
  await using node = await startOn();
  await node.client.createKeyspace("carts", { mode: "quorum" });
  await (await node.client.keyspace("carts")).put("key", "1");
  const fs = node.fs.copy();
  new DamageRecord({ fs, log: node.log, clock: systemClock() }, "/data").setRebuilding("quorum", true);
  expect(await repairedNode(fs)).toContain("any key of a leaderless database may be missing");
});

test("a repair clears the findings of the node, also if their damage is gone", async () => {
  await using node = await startOn();
  const fs = node.fs.copy();
  const record = new DamageRecord({ fs, log: node.log, clock: systemClock() }, "/data");
  record.add("engine", "000007.table", "cannot read");
  record.setRebuilding("engine", true);
  expect((await runEngine(fs, "verify", "/data")).out).toContain(
    "000007.table: the node has recorded damage",
  );
  expect((await runEngine(fs, "repair", "/data", "--yes")).code).toBe(0);
  expect(readDamage(fs, "/data")).toEqual({ findings: [], rebuilding: [] });
});

test("a member is not repaired, and is told the remedy for its damage", async () => {
  const nodes = await startMemoryNodes(2);
  await Promise.all(nodes.map(({ node }) => node.stop()));
  const { fs } = nodes[0]!;
  damageBlocks(fs, isMeta);
  const files = fs.paths();
  for (const path of ["/data", "/data/engine"]) {
    expect(await runEngine(fs, "repair", path, "--yes")).toMatchObject({
      code: 2,
      err: expect.stringContaining("it rebuilds its tables"),
    });
    expect((await runEngine(fs, "verify", path)).out).not.toContain("engine repair");
  }
  expect(fs.paths()).toEqual(files);
  fs.remove(`${LOG}/end`);
  expect((await runEngine(fs, "repair", "/data")).err).toContain("so replace it");
  const procedure = /other members down.*copy.*compare.*docs\/damage.md#repair-the-last-copy/;
  expect((await runEngine(fs, "repair", "/data")).err).toMatch(procedure);
  expect((await runEngine(fs, "repair", "/data", "--last-copy")).out).toMatch(procedure);
  await repairedNode(fs, "--last-copy");
});

/** Marks a group as a node does when it gives up the group's data, `skipped` entries before its last one. */
async function markLost(
  fs: MemoryFileSystem,
  group: number,
  skipped: number,
  deletesRows: boolean,
): Promise<void> {
  const engine = await openStore(fs, "/data/engine");
  const meta = readMeta(engine, groupId(group))!;
  const batch = engine.newBatch();
  batch.put(metaKey(groupId(group)), encodeMeta({ ...meta, lostAfter: indexPlus(meta.applied, -skipped) }));
  if (deletesRows) batch.deleteRange(...spanOfShards(shardsInMeta(groupId(group), meta)));
  engine.writeUnlogged(batch);
  await engine.flush();
  await engine.close();
}

test("an unfinished rebuild returns to the old tables, and keeps the groups that have arrived", async () => {
  const [low, high] = keyPerShard(2) as [string, string];
  const { fs, data } = await killedAfter(
    async ({ client, flush, node, fs: disk }) => {
      await putAll(client, "old");
      await client.put(low, "deleted later");

      disk.makeDirectory("/data/damaged");
      await node.components!.engine.checkpoint("/data/damaged/1");
      await client.delete(low);
      await client.put(`{${low}}new`, "only in the new engine");
      await client.put(high, "only in the log");
      await flush();
    },
    { groups: 2 },
  );
  await markLost(fs, 2, 0, true);
  damageRecord(fs, "only in the new engine");
  await repairedNode(fs);
  expect([fs.exists("/data/damaged"), await servedData(fs, { groups: 2 })]).toEqual([false, data]);
});

test("an unfinished rebuild returns to the tables of its last attempt that had all data", async () => {
  const { fs, data } = await killedAfter(async ({ client, flush, node, fs: disk }) => {
    disk.makeDirectory("/data/damaged");
    for (const attempt of [1, 2]) {
      await putAll(client, `before attempt ${attempt}`);
      await node.components!.engine.checkpoint(`/data/damaged/${attempt}`);
    }
    await client.put("last", "only in the log");
    await flush();
  });
  await markLost(fs, 1, 0, true);
  const engine = await openStore(fs, "/data/engine");
  await engine.checkpoint("/data/damaged/3");
  await engine.close();
  damageRecord(fs, "before attempt 2");
  await repairedNode(fs);
  expect(changedKeys(data, await servedData(fs))).toEqual([]);
});

test("the keys that an interrupted entry edits are lost, and later entries are applied", async () => {
  const { fs, data } = await killedAfter(async ({ client, flush }) => {
    await fillHash(client, "hash", "first");
    await client.command(["HSET", "hash", "field0300", "second"]);
    await flush();
    await client.put("later", "kept");
  });
  await markLost(fs, 1, 1, false);
  expect(await repairedNode(fs)).toContain('key "hash": deleted');
  expect(changedKeys(data, await servedData(fs))).toEqual(["hash"]);
});

test("a repair can be repeated after a power loss at any operation", async () => {
  const { fs: damaged, data } = await killedAfter(async ({ client, flush }) => {
    await client.put("first", "early");
    for (const value of ["first", "second"]) {
      await fillHash(client, "hash", value);
      await flush();
    }
    await fillHash(client, "hash", "third");
    await client.put("last", "only in the log");
  });
  damageBlocks(damaged, isMiddlePage);
  damageRecord(damaged, "early");
  for (let at = 1; ; at++) {
    const fs = damaged.copy();
    let count = 0;
    let survivor: MemoryFileSystem | undefined;
    fs.onOperation = (_operation, path) => {
      if (++count !== at) return;
      survivor = fs.crash(seededRandom(at));
      throw new FileError("EIO", `${path}: the power failed`);
    };
    await runEngine(fs, "repair", "/data", "--yes");
    if (survivor === undefined) return expect(at).toBeGreaterThan(30);
    expect([at, (await runEngine(survivor, "repair", "/data", "--yes")).code]).toEqual([at, 0]);
    await using node = await startOn(survivor);
    expect([at, changedKeys(data, await storedData(node.client))]).toEqual([at, ["hash"]]);
  }
});

test("after random damage, the node serves all its keys, and a key that it has changed was reported", async () => {
  const random = seededRandom(testSeed("node repair"));
  const { fs: whole, data } = await killedAfter(async (node) => {
    for (let round = 0; round < 4; round++) {
      const replies = Array.from({ length: 400 }, () => {
        const key = `${random.below(12)}`;
        const members = Array.from({ length: 20 }, () => `member ${random.below(400)}`.padEnd(30));
        const commands = [
          ["HSET", `hash${key}`, ...members],
          ["ZADD", `zset${key}`, ...members.flatMap((member) => [random.below(100), member])],
          ["ZREM", `zset${key}`, ...members],
          ["RPUSH", `list${key}`, ...members],
          ["LPOP", `list${key}`, 15],
          ["APPEND", `text${key}`, members.join()],
          ["SET", `text${random.below(200)}`, members[0]!, "PX", HOUR_MS],
          ["PEXPIRE", `hash${key}`, HOUR_MS],
          ["DEL", `${["hash", "zset", "list", "text"][random.below(4)]}${random.below(100)}`],
        ];
        return node.client.command(commands[random.below(commands.length)]! as [string]);
      });
      await Promise.all(replies);
      if (round === 1) await split(node, 1);
      if (round < 3) await node.flush();
    }
  });
  const files = whole.paths().filter((path) => /\.(table|log|manifest)$/.test(path));
  for (let run = 0; run < Number(process.env.RUNS ?? 6); run++) {
    const fs = whole.copy();
    for (let count = 1 + random.below(3); count > 0; count--) {
      const path = files[random.below(files.length)]!;
      if (!fs.exists(path)) continue;
      if (random.below(5) === 0) fs.remove(path);
      else
        fs.flip(
          path,
          random.below(random.below(3) === 0 ? 200 : fs.readFile(path).length) % fs.readFile(path).length,
          1,
        );
    }
    if ((await runEngine(fs, "verify", "/data")).code === 0) continue;
    const losses = await repairedNode(fs);
    const served = await servedData(fs);
    // Only ranges and gaps can stand for keys of which nothing is readable.
    const isSummary = (key: string) =>
      /the writes.* are lost|manifest/.test(losses) ||
      (!served.has(key) && losses.includes("may be missing"));
    const unreported = changedKeys(data, served).filter(
      (key) => !losses.includes(`key "${key}"`) && !isSummary(key),
    );
    expect([run, unreported]).toEqual([run, []]);
  }
});
