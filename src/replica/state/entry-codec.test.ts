import { expect, test } from "bun:test";
import { THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { INDEX_ZERO } from "../../../protocol/ids.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import { EntryBuffers } from "../log/entry-buffers.ts";
import { EntryEncoder, EntryReader } from "./entry-codec.ts";

/** Reads an entry in which a requirement of `level` precedes a pin. */
function readAfterRequirement(level: number, since: string): LogCommand | undefined {
  const buffers = new EntryBuffers(1024);
  const writer = buffers.lend();
  writer.u8(10);
  writer.arrayHeader(2);
  writer.uint(level);
  writer.text(since);
  const encoder = new EntryEncoder(buffers);
  encoder.addRaw(writer.view());
  encoder.add({ kind: "pin", width: 4 });
  const reader = new EntryReader();
  reader.open(encoder.take(1, INDEX_ZERO));
  return reader.next();
}

test("a requirement that this version meets is skipped", () => {
  expect(readAfterRequirement(3, "0.3.0")).toEqual({ kind: "pin", width: 4 });
});

test("a command of a later version stops the node with the version that it needs", () => {
  expect(() => readAfterRequirement(THIS_PROGRAM.featureLevel + 1, "3.1.0")).toThrow(
    "start the node with Flotilla 3.1.0 or later",
  );
});
