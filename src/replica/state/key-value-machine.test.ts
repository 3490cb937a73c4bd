import { expect, test } from "bun:test";
import { logIndex, shardId } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { chargeWith } from "../../../test/support/keep-alive-charge.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { utf8 } from "../../lib/bytes.ts";
import { EntryBuffers } from "../log/entry-buffers.ts";
import { ApplyBuffer } from "./apply-buffer.ts";
import { EngineKeys } from "./engine-keys.ts";
import { EntryEncoder, EntryReader } from "./entry-codec.ts";
import { KeyValueMachine } from "./key-value-machine.ts";

const keys = new EngineKeys();

test("a mutation that copies very many pages keeps the node alive", () => {
  let keepAlives = 0;
  const machine = KeyValueMachine.create(shardRange(2), new ApplyBuffer(new MemoryEngine()), keys, {
    charge: chargeWith(() => void keepAlives++),
  });
  const place = { shard: shardId(2), keyspace: undefined };
  for (let page = 0; page < 5000; page++)
    machine.data.apply({ ...place, kind: "putPage", id: 2, page, value: utf8("a") });
  const mutations = [{ ...place, kind: "copyPages", id: 3, fromShard: place.shard, fromId: 2 } as const];
  const batch = new EntryEncoder(new EntryBuffers(1024));
  batch.add({ kind: "effects", revision: 2, completion: undefined, mutations });
  const reader = new EntryReader();
  reader.open(batch.take(1, logIndex(0)));
  machine.apply(reader, undefined);
  expect(keepAlives).toBe(5);
});

test("a few splices that each move a large value keep the node alive", () => {
  let keepAlives = 0;
  const machine = KeyValueMachine.create(shardRange(2), new ApplyBuffer(new MemoryEngine()), keys, {
    charge: chargeWith(() => void keepAlives++),
  });
  const place = { shard: shardId(2), keyspace: undefined, key: utf8("k"), event: "" };
  const value = new Uint8Array(4 * 1024 * 1024);
  machine.data.apply({ ...place, kind: "put", value, deadline: 0, isCollection: false, indexedDeadline: 0 });
  const mutations = Array(10).fill({ ...place, kind: "splice", offset: 0, length: 0, value: utf8("a") });
  const batch = new EntryEncoder(new EntryBuffers(1024));
  batch.add({ kind: "effects", revision: 2, completion: undefined, mutations });
  const reader = new EntryReader();
  reader.open(batch.take(1, logIndex(0)));
  machine.apply(reader, undefined);
  expect(keepAlives).toBe(10);
});
