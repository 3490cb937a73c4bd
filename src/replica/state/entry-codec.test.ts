import { afterEach, expect, test } from "bun:test";
import { REQUEST_KINDS } from "../../../protocol/client/request-kinds.ts";
import {
  type FeatureName,
  FIRST_RELEASE,
  NewerVersionError,
  THIS_PROGRAM,
} from "../../../protocol/features.ts";
import { INDEX_ZERO } from "../../../protocol/ids.ts";
import { encodeRequirement, type LogCommand } from "../../../protocol/log/log-command.ts";
import { EntryBuffers } from "../log/entry-buffers.ts";
import { EntryEncoder, EntryReader } from "./entry-codec.ts";

const key = new Uint8Array([1]);
const stamp = { session: 0, sequence: 0, acknowledgedBelow: 0 };
const remove: LogCommand = { kind: "delete", stamp, key, keyspace: undefined };
const increment: LogCommand = { kind: "increment", stamp, key, delta: 1n, keyspace: undefined };

/** The entry that holds `commands`. */
function entryOf(...commands: readonly LogCommand[]): Uint8Array {
  const batch = new EntryEncoder(new EntryBuffers(1024));
  for (const command of commands) batch.add(command);
  return batch.take(1, INDEX_ZERO);
}

function readAll(entry: Uint8Array, program = THIS_PROGRAM): LogCommand[] {
  const reader = new EntryReader(program);
  reader.open(entry);
  const commands: LogCommand[] = [];
  for (let command = reader.next(); command !== undefined; command = reader.next()) commands.push(command);
  return commands;
}

const row = REQUEST_KINDS.increment as { feature?: FeatureName };
afterEach(() => {
  delete row.feature;
});

test("an entry says once which feature level its commands need", () => {
  const plain = entryOf(remove, increment, increment);
  // As if INCR were new.
  row.feature = "programs";
  const entry = entryOf(remove, increment, increment);
  expect(entry.length - plain.length).toBe("\x0a\x82\x02\x650.2.0".length);
  expect(readAll(entry)).toEqual([remove, increment, increment]);
  expect(readAll(entryOf(remove), FIRST_RELEASE)).toEqual([remove]);
  expect(() => readAll(entry, FIRST_RELEASE)).toThrow(NewerVersionError);
});

test("a command of a later version stops the node with the version that it needs", () => {
  const buffers = new EntryBuffers(1024);
  const writer = buffers.lend();
  encodeRequirement(writer, { level: THIS_PROGRAM.featureLevel + 1, since: "3.1.0" });
  writer.u8(23);
  const batch = new EntryEncoder(buffers);
  batch.addRaw(writer.view());
  expect(() => readAll(batch.take(1, INDEX_ZERO))).toThrow("start the node with Flotilla 3.1.0 or later");
});
