import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { utf8 } from "../../lib/bytes.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupSpace } from "./group-space.ts";
import { EntriesPart, PartReader } from "./snapshot-format.ts";

test("entries keep their deadline, revision and type from a part to the engine", () => {
  const entries = [
    { value: utf8("early"), expiresAt: 5, revision: 0, isCollection: false },
    { value: utf8("string"), expiresAt: 0, revision: 2 ** 40, isCollection: false },
    { value: utf8("type"), expiresAt: 7, revision: 3, isCollection: true },
  ];
  const part = new EntriesPart(100);
  for (const entry of entries) part.add(Uint8Array.of(0, ...entry.value), entry);
  const [shard, engine, keys] = [shardId(0), new MemoryEngine(), new EngineKeys()];
  const space = new GroupSpace({ shards: shardRange(shard), writeBack() {} }, engine, keys);
  const writer = space.receive(() => {});
  new PartReader().read(part.take(), (key, entry) => writer.add(shard, key, entry));
  writer.finish();
  space.switchBank();
  for (const entry of entries) expect(engine.getEntry(keys.of(shard, undefined, entry.value))).toEqual(entry);
});

test("a part holds the longest key after the id of its keyspace", () => {
  const part = new EntriesPart(100);
  part.add(new Uint8Array(1 + KEY_BYTES_MAX), {
    value: utf8("v"),
    expiresAt: 0,
    revision: 1,
    isCollection: false,
  });
  const lengths: number[] = [];
  new PartReader().read(part.take(), (key) => void lengths.push(key.length));
  expect(lengths).toEqual([1 + KEY_BYTES_MAX]);
});

test.each([
  ["a key that is lower than the one before", [["b", "a"]], "keys out of order"],
  ["a repeated key", [["a", "a"]], "keys out of order"],
  ["a lower key in the next part", [["b"], ["a"]], "keys out of order"],
  ["an earlier shard", [[2, "a", 1, "a"]], "shards out of order"],
  [
    "a shard that begins twice",
    [
      [1, "b"],
      [1, "a"],
    ],
    "shards out of order",
  ],
  ["a lower key in the next shard", [["b", 1, "a"]], undefined],
])("the order of %s", (_, parts, refusal) => {
  const [writer, reader] = [new EntriesPart(100), new PartReader()];
  const read = () => {
    for (const items of parts) {
      for (const item of items) {
        if (typeof item === "number") writer.beginShard(item);
        else writer.add(utf8(item), { value: utf8("v"), expiresAt: 0, revision: 1, isCollection: false });
      }
      const part = writer.take();
      reader.read(part, () => {});
      // The connection reuses its buffer.
      part.fill(0);
    }
  };
  if (refusal === undefined) expect(read).not.toThrow();
  else expect(read).toThrow(refusal);
});
