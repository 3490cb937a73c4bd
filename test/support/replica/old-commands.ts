/** Log commands of feature levels 1 and 2, which are writes in the encoding of the binary protocol. */
import { spyOn } from "bun:test";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { REQUEST_KINDS } from "../../../protocol/client/request-kinds.ts";
import { logIndex } from "../../../protocol/ids.ts";
import type { OldCommands } from "../../../protocol/log/log-command.ts";
import type { ClientResponse, WriteRequest } from "../../../protocol/messages.ts";
import { EntryBuffers } from "../../../src/replica/log/entry-buffers.ts";
import { EntryEncoder, EntryReader } from "../../../src/replica/state/entry-codec.ts";
import type { KeyValueMachine } from "../../../src/replica/state/key-value-machine.ts";

export type LoggedWrite = Exclude<WriteRequest, { kind: "call" | "restoreData" | "transaction" }>;

/** A `Uint8Array` is an encoded command. */
export function oldCommands(...writes: readonly (LoggedWrite | Uint8Array)[]): OldCommands {
  const writer = new ByteWriter();
  for (const write of writes) {
    if (write instanceof Uint8Array) writer.append(write);
    else {
      writer.u8(REQUEST_KINDS[write.kind].type);
      REQUEST_KINDS[write.kind].encode(writer, write as never);
    }
  }
  return { kind: "oldCommands", bytes: writer.copy() };
}

/** Applies an entry of old commands. Returns the responses that the sessions of the writes get. */
export function replay(
  machine: KeyValueMachine,
  timeMs: number,
  writes: readonly (LoggedWrite | Uint8Array)[],
): ClientResponse[] {
  const encoder = new EntryEncoder(new EntryBuffers(4096));
  encoder.add(oldCommands(...writes));
  const reader = new EntryReader();
  reader.open(encoder.take(timeMs, logIndex(0)));
  const table = machine.sessions.of(machine.data.shards.first);
  using lookup = spyOn(table, "lookup");
  using remember = spyOn(table, "remember");
  machine.apply(reader, undefined);
  const executed = remember.mock.calls.map(([, , response]) => response);
  return lookup.mock.results.map(({ value }) => (value as ClientResponse | undefined) ?? executed.shift()!);
}
