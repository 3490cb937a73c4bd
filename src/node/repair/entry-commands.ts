/** Decodes and encodes the log entries of a data group. */

import { ByteWriter } from "../../../protocol/cbor.ts";
import { INDEX_ZERO } from "../../../protocol/ids.ts";
import { LARGE_FRAME_BYTES_MAX } from "../../../protocol/limits.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import { decodeMutations, isKeyMutation, type KeyMutation } from "../../../protocol/log/mutations.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import { assert } from "../../lib/assert.ts";
import { readU64 } from "../../replica/log/log-segment.ts";
import { EntryEncoder, EntryReader } from "../../replica/state/entry-codec.ts";

export function commandsOf({ kind, data }: Entry): LogCommand[] {
  const commands: LogCommand[] = [];
  if (kind !== "commands") return commands;
  const reader = new EntryReader();
  reader.open(data);
  for (let command = reader.next(); command !== undefined; command = reader.next()) commands.push(command);
  return commands;
}

/** The changes of keys in an entry, including those that it commits for other groups. */
export function writesOf(entry: Entry): KeyMutation[] {
  return commandsOf(entry)
    .flatMap((logged) => {
      if (logged.kind === "effects") return logged.mutations;
      return logged.kind === "batchCommand" && logged.command.kind === "commit"
        ? decodeMutations(logged.command.mutations)
        : [];
    })
    .filter(isKeyMutation)
    .filter(({ kind }) => kind !== "notify");
}

/** The highest revision that an entry writes, or 0. */
export function revisionOf(entry: Entry): number {
  return commandsOf(entry).findLast((command) => command.kind === "effects")?.revision ?? 0;
}

/** The log time of an entry, or 0 if it has none. */
export function timeOf({ kind, data }: Entry): number {
  return kind === "commands" ? readU64(data, 0) : 0;
}

export function encodeCommands(commands: readonly LogCommand[], timeMs: number): Uint8Array {
  const encoder = new EntryEncoder({
    lend: () => new ByteWriter(),
    giveBack: () => {},
    copy: (bytes) => bytes,
  });
  for (const command of commands)
    assert(encoder.add(command, LARGE_FRAME_BYTES_MAX), "a repaired log entry is too long");
  return encoder.take(timeMs, INDEX_ZERO);
}
