/**
 * The keys and pages of a group's snapshot, as nodes send them to `flotilla backup` and as a backup stores
 * them. Rows name shards, keyspaces and keys, so that a backup does not depend on the layout of the engine.
 * `docs/internals/formats/backup.md` describes the bytes.
 */
import { ByteWriter, CborReader } from "../cbor.ts";
import { type KeyspaceId, keyspaceId, type ShardId } from "../ids.ts";
import { decodeKey, decodeShard } from "./request-fields.ts";

export type SnapshotRow = ValueRow | PageRow;

export interface ValueRow {
  readonly kind: "value";
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** In log time; 0: none. */
  readonly deadline: number;
  /** 0: the value was written below feature level 3. */
  readonly revision: number;
  readonly isCollection: boolean;
}

export interface PageRow {
  readonly kind: "page";
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
  /** The id of the collection. */
  readonly id: number;
  readonly page: number;
  readonly value: Uint8Array;
}

/** Collects rows into parts, each of which can be decoded alone. */
export class RowWriter {
  readonly #writer = new ByteWriter();
  #shard: ShardId | undefined;
  #keyspace: KeyspaceId | undefined;

  get byteLength(): number {
    return this.#writer.length;
  }

  add(row: SnapshotRow): void {
    const writer = this.#writer;
    if (row.shard !== this.#shard || row.keyspace !== this.#keyspace) {
      this.#shard = row.shard;
      this.#keyspace = row.keyspace;
      writer.nil();
      writer.uint(row.shard);
      writer.uint(row.keyspace ?? 0);
    }
    if (row.kind === "value") {
      writer.bytes(row.key);
      writer.uint(row.deadline);
      writer.uint(row.revision);
      writer.bool(row.isCollection);
    } else {
      writer.uint(row.id);
      writer.uint(row.page);
    }
    writer.bytes(row.value);
  }

  /** Returns the part, owned by the caller, and begins the next one. */
  take(): Uint8Array {
    this.#shard = undefined;
    return this.#writer.take();
  }
}

/** Byte strings may be views of `part`. Throws `ProtocolError`. */
export function decodeRows(part: Uint8Array): SnapshotRow[] {
  const reader = new CborReader(part);
  const rows: SnapshotRow[] = [];
  let shard: ShardId | undefined;
  let keyspace: KeyspaceId | undefined;
  while (reader.remaining > 0) {
    if (reader.takeNil()) {
      shard = decodeShard(reader);
      const number = reader.uint();
      keyspace = number === 0 ? undefined : keyspaceId(number);
    }
    if (shard === undefined) return reader.refuse("a row without a shard");
    if (reader.isBytes()) {
      rows.push({
        kind: "value",
        shard,
        keyspace,
        key: decodeKey(reader),
        deadline: reader.uint(),
        revision: reader.uint(),
        isCollection: reader.bool(),
        value: reader.bytes(),
      });
    } else
      rows.push({
        kind: "page",
        shard,
        keyspace,
        id: reader.uint(),
        page: reader.uint(),
        value: reader.bytes(),
      });
  }
  return rows;
}

/** The shard of a part's first row. Throws `ProtocolError`. */
export function firstShardOf(part: Uint8Array): ShardId {
  const reader = new CborReader(part);
  return reader.takeNil() ? decodeShard(reader) : reader.refuse("a row without a shard");
}
