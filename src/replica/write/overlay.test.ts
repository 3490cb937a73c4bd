import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { chargeWith } from "../../../test/support/keep-alive-charge.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { utf8 } from "../../lib/bytes.ts";
import { ApplyBuffer } from "../state/apply-buffer.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupData } from "../state/group-data.ts";
import { Overlay } from "./overlay.ts";
import { RestoredMutations } from "./restored-mutations.ts";

const VALUE_BYTES = 4 * 1024 * 1024;
const PLACE = { shard: shardId(2), keyspace: undefined, key: utf8("k"), event: "" };
const insertionAt = (offset: number) =>
  ({ ...PLACE, kind: "splice", offset, length: 0, value: utf8("a") }) as const;

function dataWithLargeValue(): GroupData {
  const data = new GroupData(shardRange(2), new EngineKeys(), new ApplyBuffer(new MemoryEngine()), "");
  const value = new Uint8Array(VALUE_BYTES);
  data.apply({ ...PLACE, kind: "put", value, deadline: 0, isCollection: false, indexedDeadline: 0 });
  return data;
}

test("a read that repeats the edits of a large value after a rollback keeps the node alive", () => {
  let keepAlives = 0;
  const overlay = new Overlay(
    dataWithLargeValue(),
    chargeWith(() => void keepAlives++),
  );
  for (let i = 0; i < 11; i++) overlay.add(insertionAt(0), 2);
  overlay.get(PLACE.shard, undefined, PLACE.key);
  overlay.truncate(10);
  keepAlives = 0;
  expect(overlay.get(PLACE.shard, undefined, PLACE.key)?.value).toHaveLength(VALUE_BYTES + 10);
  expect(keepAlives).toBe(10);
});

test.each([
  ["insertions that move a large value fill", () => 0, true],
  ["appends to a large value do not fill", (count: number) => VALUE_BYTES + count, false],
])("a hundred %s a request of a restore", (_what, offsetOf, isFull) => {
  const data = dataWithLargeValue();
  const mutations = new RestoredMutations(data, new Overlay(data), 1, false);
  for (let count = 0; count < 100; count++) mutations.add(insertionAt(offsetOf(count)), 2);
  expect(mutations.isFull).toBe(isFull);
});
