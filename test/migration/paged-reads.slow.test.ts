/** Changes a collection before each request with which a mirror or a comparison reads it in pages. */
import { afterAll, expect, test } from "bun:test";
import type { CollectionType } from "../../protocol/key-types.ts";
import { connect } from "../../src/client/client.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { pagesOf, Vanished } from "../../src/migration/export/read-collection.ts";
import type { CommandSender } from "../../src/migration/stream-entries.ts";
import { type Chunk, chunksOf } from "../../src/migration/values.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

type Command = (string | number)[];

const LENGTH = 600;
/** The claimed size of each collection, which makes its pages short. */
const BYTES = 4 * 1024 * 1024;
const [only] = await startMemoryNodes(1, { shards: 1 });
const client = await connect(`127.0.0.1:${only!.port}`, laneTimeouts().client);
afterAll(async () => {
  client.close();
  await only!.node.stop();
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

/** Each change has steps, which come before consecutive requests of the reader. */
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

/** `undefined`: the reader had ended before the request `first`. */
async function readDuring(
  type: string,
  steps: Command[][],
  first: number,
): Promise<Chunk[] | Error | undefined> {
  let requests = 0;
  const commandBytes = async (command: Command): Promise<unknown> => {
    for (const change of steps[requests++ - first] ?? []) await client.command(change);
    return client.commandBytes(command);
  };
  const parts = pagesOf(
    testJob(),
    { commandBytes } as CommandSender,
    utf8("k"),
    type as CollectionType,
    BYTES,
  );
  const result = await Array.fromAsync(chunksOf({ type: "parts", parts })).catch((error: Error) => error);
  return requests > first ? result : undefined;
}

function expectValid(chunks: readonly Chunk[]): void {
  const members = chunks.flatMap((chunk): Uint8Array[] => {
    if (chunk.type === "set") return [...chunk.elements];
    if (chunk.type === "hash") return chunk.elements.map(([field]) => field);
    return chunk.type === "zset" ? chunk.elements.map(({ member }) => member) : [];
  });
  expect(new Set(members.map((member) => fromUtf8(member))).size).toBe(members.length);
  const last = chunks.at(-1)!;
  const length = chunks.reduce((sum, { elements }) => sum + elements.length, 0);
  if (last.type === "stream") expect(last.state().entriesAdded).toBeGreaterThanOrEqual(length);
}

test.each(Object.keys(FILL).flatMap((type) => Object.keys(changesOf(type, "k")).map((name) => [type, name])))(
  "%s, %s: the pages are a valid value",
  async (type, name) => {
    for (let first = 0; ; first++) {
      for (const command of [["DEL", "k"], ...FILL[type]!("k", LENGTH)]) await client.command(command);
      const result = await readDuring(type, changesOf(type, "k")[name]!, first);
      if (result === undefined) return expect(first).toBeGreaterThan(3);
      if (!(result instanceof Error)) expectValid(result);
      else if (name.startsWith("now")) expect(result.message).toContain("changed its type");
      else expect([name.startsWith("deleted"), result instanceof Vanished]).toEqual([true, true]);
    }
  },
);
