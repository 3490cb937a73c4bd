/**
 * The blocks of archived changes and of leaderless records. Those of snapshots are in
 * `protocol/client/backup-rows.ts`.
 */
import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import { decodeKey, decodeShard } from "../../../protocol/client/request-fields.ts";
import { type LogIndex, logIndex, type ShardId } from "../../../protocol/ids.ts";
import { decodeEffects, encodeEffects } from "../../../protocol/log/effects.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import type { KeyValue } from "../../../protocol/messages.ts";
import { type Catalog, catalogSchema } from "./catalog.ts";

export type Change = ArchivedEffects | { readonly kind: "catalog"; readonly catalog: Catalog };

/** One record of a group's log. Its mutations take effect together. */
export interface ArchivedEffects {
  readonly kind: "effects";
  readonly index: LogIndex;
  /** The log time of the entry, or for a part of a transaction across groups that of its commit. */
  readonly timeMs: number;
  readonly revision: number;
  readonly mutations: readonly Mutation[];
}

export interface RecordBlock {
  readonly shard: ShardId;
  /**
   * In the order of their keys. A value is an encoded record (`docs/internals/formats/quorum-records.md`).
   */
  readonly records: readonly KeyValue[];
}

export function encodeChange(writer: ByteWriter, change: Change): void {
  if (change.kind === "catalog") {
    writer.bytes(encodeObject(change.catalog));
    return;
  }
  const { index, timeMs, revision, mutations } = change;
  writer.uint(index);
  writer.uint(timeMs);
  encodeEffects(writer, { kind: "effects", revision, completion: undefined, mutations });
}

/** Byte strings may be views of `block`. Throws `ProtocolError`. */
export function decodeChanges(block: Uint8Array): Change[] {
  if (decodeCompletion(block) !== undefined) return [];
  const reader = new CborReader(block);
  const changes: Change[] = [];
  while (reader.remaining > 0) {
    if (reader.isBytes()) {
      changes.push({ kind: "catalog", catalog: catalogSchema(decodeObject(reader.bytes()), "catalog") });
      continue;
    }
    const index = logIndex(reader.uint());
    const timeMs = reader.uint();
    const { revision, mutations } = decodeEffects(reader);
    changes.push({ kind: "effects", index, timeMs, revision, mutations });
  }
  return changes;
}

/**
 * The last block of a file of changes: this file and the earlier ones hold every change up to the log time
 * `untilMs`.
 */
export function encodeCompletion(untilMs: number): Uint8Array {
  const writer = new ByteWriter();
  writer.uint(untilMs);
  return writer.copy();
}

/** `undefined`: the block holds changes. Throws `ProtocolError`. */
export function decodeCompletion(block: Uint8Array): number | undefined {
  const reader = new CborReader(block);
  if (reader.isBytes()) return undefined;
  const first = reader.uint();
  return reader.remaining === 0 ? first : undefined;
}

export function encodeRecords({ shard, records }: RecordBlock): Uint8Array {
  const writer = new ByteWriter();
  writer.uint(shard);
  for (const { key, value } of records) {
    writer.bytes(key);
    writer.bytes(value);
  }
  return writer.copy();
}

/** Byte strings may be views of `block`. Throws `ProtocolError`. */
export function decodeRecords(block: Uint8Array): RecordBlock {
  const reader = new CborReader(block);
  const shard = decodeShard(reader);
  const records: KeyValue[] = [];
  while (reader.remaining > 0) records.push({ key: decodeKey(reader), value: reader.bytes() });
  return { shard, records };
}
