/** Changes a collection before each request with which an export reads it in pages, and loads the files. */
import { afterAll, expect, spyOn, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "../../src/client/client.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { exportFile } from "../../src/migration/export/export.ts";
import { RdbOutput } from "../../src/migration/export/rdb-output.ts";
import { readRdbFile } from "../../src/migration/import/redis/rdb-source.ts";
import { chunksOf } from "../../src/migration/values.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { furtherPeers } from "../support/server/redis-peers.ts";
import { testJob } from "../support/test-job.ts";

type Command = (string | number)[];

const LENGTH = 600;
const PEERS = furtherPeers().filter(({ name, version }) => name.startsWith("Redis") && version >= 7);
const directory = mkdtempSync(join(tmpdir(), "flotilla-export-"));
const [only] = await startMemoryNodes(1, { shards: 1 });
const writer = await connect(`127.0.0.1:${only!.port}`, laneTimeouts().client);
// Without these two commands, the export reads every collection in pages.
await writer.command(["ACL", "SETUSER", "paged", "on", ">secret", "~*", "+@all", "-dump", "-memory"]);
const reader = await connect(`127.0.0.1:${only!.port}`, {
  user: "paged",
  password: "secret",
  ...laneTimeouts().client,
});
afterAll(async () => {
  writer.close();
  reader.close();
  await only!.node.stop();
  rmSync(directory, { recursive: true });
});

const names = (length: number): string[] => Array.from({ length }, (_, at) => `m${at}`);
const entries = (key: string, length: number, sequence = 0): Command[] => [
  ["EVAL", `for i = 1, ${length} do redis.call('XADD', KEYS[1], i .. '-${sequence}', 'f', i) end`, 1, key],
];

const FILL: Readonly<Record<string, (key: string, length: number) => Command[]>> = {
  list: (key, length) => [["RPUSH", key, ...names(length)]],
  set: (key, length) => [["SADD", key, ...names(length)]],
  hash: (key, length) => [["HSET", key, ...names(length).flatMap((name) => [name, "v"])]],
  zset: (key, length) => [["ZADD", key, ...names(length).flatMap((name, at) => [at, name])]],
  stream: (key, length) => [
    ...entries(key, length >> 4, length),
    ...["g", "h"].flatMap((group) => [
      ["XGROUP", "CREATE", key, group, 0],
      ["XREADGROUP", "GROUP", group, "c", "COUNT", 5, "STREAMS", key, ">"],
    ]),
  ],
};

/** Each change has steps, which come before consecutive requests of the export. */
function changesOf(type: string, key: string): Record<string, Command[][]> {
  const fill = FILL[type]!;
  const deletion = [["DEL", key]];
  const changes: Record<string, Command[][]> = {
    deleted: [deletion],
    shrunk: [[...deletion, ...fill(key, 100)]],
    grown: [[...deletion, ...fill(key, 2 * LENGTH)]],
    "deleted and created again": [deletion, fill(key, 100)],
    "now a string": [[["SET", key, "text"]]],
    "now another type": [[...deletion, ...FILL[type === "set" ? "hash" : "set"]!(key, 100)]],
  };
  if (type !== "stream") return changes;
  const denser = Array.from({ length: 60 }, (_, at) => ["XADD", key, `1-${at}`, "f", "v"]);
  return {
    ...changes,
    "more entries below the last id": [[...deletion, ...denser]],
    "group destroyed": [[["XGROUP", "DESTROY", key, "g"]]],
    claimed: [[["XAUTOCLAIM", key, "g", "other", 0, 0]]],
    trimmed: [[["XTRIM", key, "MAXLEN", 0]]],
  };
}

/** Returns the warnings; `undefined`: the export had ended before the request `first`. */
async function exportDuring(path: string, steps: Command[][], first: number): Promise<string[] | undefined> {
  const send = reader.commandBytes.bind(reader);
  let requests = 0;
  using _ = spyOn(reader, "commandBytes").mockImplementation((async (command: Command) => {
    for (const change of steps[requests++ - first] ?? []) await writer.command(change);
    return send(command);
  }) as typeof send);
  const job = testJob();
  const format = (...args: ConstructorParameters<typeof RdbOutput>) => new RdbOutput(...args);
  await exportFile(job, reader, { path, format, keyspace: undefined, prefix: utf8("k") });
  return requests > first ? job.warnings : undefined;
}

/** Reads all values, which fails for an empty collection or impossible counters. */
async function expectDistinctMembers(path: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const batch of readRdbFile(path, testJob())) {
    for (const item of batch) {
      if (item.kind !== "key") throw new Error(`unexpected ${item.kind}`);
      keys.push(fromUtf8(item.key));
      if (item.value.type === "string") continue;
      const members = (await Array.fromAsync(chunksOf(item.value))).flatMap((chunk): Uint8Array[] => {
        if (chunk.type === "set") return [...chunk.elements];
        if (chunk.type === "hash") return chunk.elements.map(([field]) => field);
        return chunk.type === "zset" ? chunk.elements.map(({ member }) => member) : [];
      });
      expect(new Set(members.map((member) => fromUtf8(member))).size).toBe(members.length);
    }
  }
  return keys;
}

/** `redis-check-rdb` loads each value as the server does. It is the server's program under another name. */
function expectRedisLoads(path: string): void {
  for (const peer of PEERS) {
    const { exitCode, stdout } = Bun.spawnSync([peer.path, path], { argv0: "redis-check-rdb" });
    expect(exitCode, `${peer.name}: ${stdout}`).toBe(0);
  }
}

test.each(Object.keys(FILL).flatMap((type) => Object.keys(changesOf(type, "k")).map((name) => [type, name])))(
  "%s, %s: the file can be loaded",
  async (type, name) => {
    const path = join(directory, "dump.rdb");
    for (let first = 0; ; first++) {
      for (const command of [["DEL", "k"], ["SET", "k2", "v"], ...FILL[type]!("k", LENGTH)])
        await writer.command(command);
      const warnings = await exportDuring(path, changesOf(type, "k")[name]!, first);
      if (warnings === undefined) return expect(first).toBeGreaterThan(3);
      const keys = await expectDistinctMembers(path);
      expectRedisLoads(path);
      expect(keys).toContain("k2");
      const skipped = warnings.filter((line) => line.startsWith("skipped"));
      if (name.startsWith("now")) for (const line of skipped) expect(line).toContain("changed its type");
      else expect(skipped).toEqual([]);
      if (!name.startsWith("deleted") && skipped.length === 0) expect(keys).toContain("k");
    }
  },
);
