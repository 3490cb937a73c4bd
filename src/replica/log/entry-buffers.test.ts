import { expect, test } from "bun:test";
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { logIndex } from "../../../protocol/ids.ts";
import { SHARDS_MAX } from "../../../protocol/limits.ts";
import { utf8 } from "../../lib/bytes.ts";
import { EntryEncoder } from "../state/entry-codec.ts";
import { EntryBuffers } from "./entry-buffers.ts";

const FLOOR = logIndex(7);

/** The commands of an entry, read back. */
function rest(buffers: EntryBuffers, data: Uint8Array): string {
  buffers.reader.open(data);
  return new TextDecoder().decode(buffers.reader.rest());
}

test("batches built at the same time do not mix", () => {
  const buffers = new EntryBuffers(1024);
  const batches = Array.from({ length: 5 }, () => new EntryEncoder(buffers));
  for (let round = 0; round < 3; round++) {
    for (const [at, batch] of batches.entries()) batch.addRaw(utf8(`${round} of ${at}`));
    // One is dropped: its commands must not turn up elsewhere.
    batches[round]!.clear();
    for (const [at, batch] of batches.entries()) {
      const data = batch.take(1000 + at, FLOOR);
      expect(rest(buffers, data)).toBe(at === round ? "" : `${round} of ${at}`);
      expect(buffers.reader.timeMs).toBe(1000 + at);
      expect(buffers.reader.replicatedIndex).toBe(FLOOR);
    }
  }
});

test("an empty batch holds no writer", () => {
  const buffers = new EntryBuffers(1024);
  const batches = Array.from({ length: 5 }, () => new EntryEncoder(buffers));
  const writer = buffers.lend();
  buffers.giveBack(writer);
  for (const batch of batches) {
    batch.addRaw(utf8("x"));
    batch.take(1, FLOOR);
    batch.addRaw(utf8("y"));
    batch.clear();
  }
  expect(buffers.lend()).toBe(writer);
  expect(buffers.lend()).not.toBe(writer);
});

/** Borrows `count` writers at the same time, writes `bytesOf` into each, and returns them. */
function round(buffers: EntryBuffers, count: number, bytesOf: (at: number) => number): Set<ByteWriter> {
  const writers = Array.from({ length: count }, () => buffers.lend());
  for (const [at, writer] of writers.entries()) writer.append(new Uint8Array(bytesOf(at)));
  for (const writer of writers) buffers.giveBack(writer);
  return new Set(writers);
}

test("all shards of a node can gather again and again with the same writers", () => {
  const buffers = new EntryBuffers(1024);
  const first = round(buffers, SHARDS_MAX, () => 1000);
  for (let i = 0; i < 3; i++) {
    const next = round(buffers, SHARDS_MAX, () => 1000);
    expect([...next].filter((writer) => first.has(writer)).length).toBe(SHARDS_MAX);
  }
});

test("unused writers are bounded", () => {
  const buffers = new EntryBuffers(1024);
  const first = round(buffers, 3 * SHARDS_MAX, () => 1000);
  const next = round(buffers, 3 * SHARDS_MAX, () => 1000);
  expect([...next].filter((writer) => first.has(writer)).length).toBe(2 * SHARDS_MAX);
});
