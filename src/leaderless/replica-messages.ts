/**
 * What the replicas of leaderless keyspaces send each other, as CBOR arrays: the message's type, the `id` of
 * the request, and the fields in the order of `CODECS`. All messages of a turn of the event loop to one node
 * share a frame, whose body is these arrays one after the other. Messages can get lost, so the sender of a
 * request counts the time.
 */
import { type ByteWriter, CborReader } from "../../protocol/cbor.ts";
import { decodeKey, decodeKeyspaceId, decodeShard } from "../../protocol/client/request-fields.ts";
import { type KeyspaceId, type LogIndex, logIndex, type ShardId } from "../../protocol/ids.ts";
import type { Timestamp } from "./core/version.ts";

/** A key of a leaderless keyspace. */
export interface Place {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId;
  readonly key: Uint8Array;
}

/**
 * `membership`: the node knows a different configuration of the shard, or has no usable replica of it or of
 * the key. `readOnly`: its disk is full.
 */
const REASONS = ["membership", "readOnly"] as const;
export type RefusalReason = (typeof REASONS)[number];

/** A key with its record, or with the hash of it. */
export interface KeyRecord {
  readonly key: Uint8Array;
  readonly record: Uint8Array;
}
/** A shard, the log index of the configuration that names its replicas, and the root of its hash tree. */
export interface ShardRoot {
  readonly shard: ShardId;
  readonly version: LogIndex;
  readonly root: number;
}
export interface KeyHash {
  readonly keyspace: KeyspaceId;
  readonly key: Uint8Array;
  readonly hash: number;
}

/** By kind. `version` is the log index of the configuration that names the shard's replicas. */
interface Fields {
  /** Merge this record into yours. */
  write: Place & { readonly version: LogIndex; readonly record: Uint8Array };
  /** It is durable. */
  written: Record<never, never>;
  /** Send your record, unless it has the hash `known`. */
  read: Place & { readonly version: LogIndex; readonly known: number };
  record: { readonly record: Uint8Array | "same" | undefined };
  /** Send the records of up to `limit` keys in order, deleted ones included. */
  scan: {
    readonly shard: ShardId;
    readonly keyspace: KeyspaceId;
    readonly version: LogIndex;
    readonly start: Uint8Array;
    readonly end: Uint8Array | undefined;
    readonly limit: number;
  };
  page: { readonly more: boolean; readonly records: readonly KeyRecord[] };
  /**
   * Send the hashes of these nodes of your hash tree of the shard, after you have forgotten what was deleted
   * up to `forgotten`. `began`: the timestamp of the repair; your clock is to be ahead of it from now on. A
   * replica that knows other replicas of the shard refuses.
   */
  hashes: {
    readonly shard: ShardId;
    readonly version: LogIndex;
    readonly began: Timestamp;
    readonly forgotten: Timestamp;
    readonly level: number;
    readonly nodes: readonly number[];
  };
  /**
   * Two words a node. `forgotten`: what the replica has forgotten itself; if that is more, the asking one has
   * to follow first. `isAhead`: its clock is ahead of `began`; otherwise one of the two clocks is wrong.
   * `depth`: of its tree; it has no nodes below that.
   */
  hashed: {
    readonly forgotten: Timestamp;
    readonly isAhead: boolean;
    readonly depth: number;
    readonly hashes: Uint8Array;
  };
  /** Send the keys below these nodes of the tree. */
  below: { readonly shard: ShardId; readonly level: number; readonly nodes: readonly number[] };
  keys: { readonly keys: readonly KeyHash[] };
  /**
   * All replicas of these shards have everything up to here: deletions from before may be forgotten once they
   * are old enough.
   */
  repaired: { readonly through: Timestamp; readonly shards: readonly ShardId[] };
  refused: { readonly reason: RefusalReason; readonly version: LogIndex };
  /** Name the shards of which you have something else, or know other replicas. `began`: as in `hashes`. */
  roots: { readonly began: Timestamp; readonly roots: readonly ShardRoot[] };
  /** `isAhead`: as in `hashed`. */
  differing: { readonly isAhead: boolean; readonly shards: readonly ShardId[] };
  /**
   * A piece of the body of a frame that exceeds the frame limit. The pieces share their `id`. Needs the
   * feature `replicaFrameParts`.
   */
  part: { readonly offset: number; readonly more: boolean; readonly bytes: Uint8Array };
}

interface Header {
  readonly id: number;
  /**
   * In `record`, `hashed` and `keys`: the sender is damaged or refilling, and may lack records. Only a refill
   * uses such an answer; for all others it is a refusal. Needs the feature `rebuilds`.
   */
  readonly isIncomplete?: true;
}

export type ReplicaMessage = {
  [Kind in keyof Fields]: { readonly kind: Kind } & Header & Fields[Kind];
}[keyof Fields];

/** Is added to the type of a message that has `isIncomplete`. */
const INCOMPLETE = 64;

interface Codec<Message> {
  /** A number is never given a second meaning. */
  readonly type: number;
  readonly items: number;
  encode(writer: ByteWriter, message: Message): void;
  decode(reader: CborReader): Message;
}

const CODECS: { readonly [Kind in keyof Fields]: Codec<Fields[Kind]> } = {
  write: {
    type: 1,
    items: 5,
    encode(writer, { shard, version, keyspace, key, record }) {
      writer.uint(shard);
      writer.uint(version);
      writer.uint(keyspace);
      writer.bytes(key);
      writer.bytes(record);
    },
    decode: (reader) => ({
      shard: decodeShard(reader),
      version: logIndex(reader.uint()),
      keyspace: decodeKeyspaceId(reader),
      key: decodeKey(reader),
      record: reader.bytes(),
    }),
  },
  written: {
    type: 2,
    items: 1,
    // The message has one number, which is unused.
    encode: (writer) => writer.uint(0),
    decode: (reader) => {
      reader.uint();
      return {};
    },
  },
  read: {
    type: 3,
    items: 5,
    encode(writer, { shard, version, keyspace, key, known }) {
      writer.uint(shard);
      writer.uint(version);
      writer.uint(keyspace);
      writer.bytes(key);
      writer.uint(known);
    },
    decode: (reader) => ({
      shard: decodeShard(reader),
      version: logIndex(reader.uint()),
      keyspace: decodeKeyspaceId(reader),
      key: decodeKey(reader),
      known: reader.uint(),
    }),
  },
  record: {
    type: 4,
    items: 1,
    encode(writer, { record }) {
      if (record === undefined) writer.nil();
      else if (record === "same") writer.uint(0);
      else writer.bytes(record);
    },
    decode(reader) {
      if (reader.takeNil()) return { record: undefined };
      return { record: reader.isBytes() ? reader.bytes() : sameRecord(reader) };
    },
  },
  scan: {
    type: 5,
    items: 6,
    encode(writer, { shard, version, keyspace, start, end, limit }) {
      writer.uint(shard);
      writer.uint(version);
      writer.uint(keyspace);
      writer.bytes(start);
      if (end === undefined) writer.nil();
      else writer.bytes(end);
      writer.uint(limit);
    },
    decode: (reader) => ({
      shard: decodeShard(reader),
      version: logIndex(reader.uint()),
      keyspace: decodeKeyspaceId(reader),
      start: decodeKey(reader),
      end: reader.bytesOrNil(),
      limit: reader.uint(),
    }),
  },
  page: {
    type: 6,
    items: 2,
    encode(writer, { more, records }) {
      writer.bool(more);
      writer.arrayHeader(2 * records.length);
      for (const { key, record } of records) {
        writer.bytes(key);
        writer.bytes(record);
      }
    },
    decode: (reader) => ({
      more: reader.bool(),
      records: decodeList(reader, 2, () => ({ key: reader.bytes(), record: reader.bytes() })),
    }),
  },
  hashes: {
    type: 7,
    items: 6,
    encode(writer, { shard, version, began, forgotten, level, nodes }) {
      writer.uint(shard);
      writer.uint(version);
      writer.uint(began);
      writer.uint(forgotten);
      writer.uint(level);
      encodeNumbers(writer, nodes);
    },
    decode: (reader) => ({
      shard: decodeShard(reader),
      version: logIndex(reader.uint()),
      began: reader.uint() as Timestamp,
      forgotten: reader.uint() as Timestamp,
      level: reader.uint(),
      nodes: decodeList(reader, 1, () => reader.uint()),
    }),
  },
  hashed: {
    type: 8,
    items: 4,
    encode(writer, { forgotten, isAhead, depth, hashes }) {
      writer.uint(forgotten);
      writer.bool(isAhead);
      writer.uint(depth);
      writer.bytes(hashes);
    },
    decode: (reader) => ({
      forgotten: reader.uint() as Timestamp,
      isAhead: reader.bool(),
      depth: reader.uint(),
      hashes: reader.bytes(),
    }),
  },
  below: {
    type: 9,
    items: 3,
    encode(writer, { shard, level, nodes }) {
      writer.uint(shard);
      writer.uint(level);
      encodeNumbers(writer, nodes);
    },
    decode: (reader) => ({
      shard: decodeShard(reader),
      level: reader.uint(),
      nodes: decodeList(reader, 1, () => reader.uint()),
    }),
  },
  keys: {
    type: 10,
    items: 1,
    encode(writer, { keys }) {
      writer.arrayHeader(3 * keys.length);
      for (const { keyspace, key, hash } of keys) {
        writer.uint(keyspace);
        writer.bytes(key);
        writer.uint(hash);
      }
    },
    decode: (reader) => ({
      keys: decodeList(reader, 3, () => ({
        keyspace: decodeKeyspaceId(reader),
        key: decodeKey(reader),
        hash: reader.uint(),
      })),
    }),
  },
  repaired: {
    type: 11,
    items: 2,
    encode(writer, { through, shards }) {
      writer.uint(through);
      encodeNumbers(writer, shards);
    },
    decode: (reader) => ({
      through: reader.uint() as Timestamp,
      shards: decodeList(reader, 1, () => decodeShard(reader)),
    }),
  },
  refused: {
    type: 12,
    items: 2,
    encode(writer, { reason, version }) {
      writer.uint(REASONS.indexOf(reason));
      writer.uint(version);
    },
    decode(reader) {
      const number = reader.uint();
      const reason = REASONS[number] ?? reader.refuse(`the error code ${number}`);
      return { reason, version: logIndex(reader.uint()) };
    },
  },
  roots: {
    type: 13,
    items: 2,
    encode(writer, { began, roots }) {
      writer.uint(began);
      writer.arrayHeader(3 * roots.length);
      for (const { root, shard, version } of roots) {
        writer.uint(shard);
        writer.uint(version);
        writer.uint(root);
      }
    },
    decode: (reader) => ({
      began: reader.uint() as Timestamp,
      roots: decodeList(reader, 3, () => ({
        shard: decodeShard(reader),
        version: logIndex(reader.uint()),
        root: reader.uint(),
      })),
    }),
  },
  differing: {
    type: 14,
    items: 2,
    encode(writer, { isAhead, shards }) {
      writer.bool(isAhead);
      encodeNumbers(writer, shards);
    },
    decode: (reader) => ({
      isAhead: reader.bool(),
      shards: decodeList(reader, 1, () => decodeShard(reader)),
    }),
  },
  part: {
    type: 15,
    items: 3,
    encode(writer, { offset, more, bytes }) {
      writer.uint(offset);
      writer.bool(more);
      writer.bytes(bytes);
    },
    decode: (reader) => ({ offset: reader.uint(), more: reader.bool(), bytes: reader.bytes() }),
  },
};

const KINDS: (keyof Fields | undefined)[] = [];
for (const [kind, { type }] of Object.entries(CODECS)) KINDS[type] = kind as keyof Fields;

export function encodeReplicaMessage(writer: ByteWriter, message: ReplicaMessage): void {
  // The cast is safe: a message has the fields of its kind.
  const codec = CODECS[message.kind] as Codec<ReplicaMessage>;
  writer.arrayHeader(2 + codec.items);
  writer.uint(message.isIncomplete ? codec.type + INCOMPLETE : codec.type);
  writer.uint(message.id);
  codec.encode(writer, message);
}

/**
 * Calls `handle` for each message of a frame's body. Their byte strings may be views of it. Throws
 * `ProtocolError` (BAD_REQUEST).
 */
export function decodeReplicaMessages(body: Uint8Array, handle: (message: ReplicaMessage) => void): void {
  const reader = new CborReader(body);
  while (reader.remaining > 0) {
    const items = reader.arrayHeader();
    const type = reader.uint();
    const isIncomplete = type >= INCOMPLETE;
    const kind =
      KINDS[isIncomplete ? type - INCOMPLETE : type] ??
      reader.refuse(`a message of type ${type} between replicas`);
    const codec = CODECS[kind];
    if (items !== 2 + codec.items) reader.refuse(`a ${kind} message of ${items} items`);
    const id = reader.uint();
    // Add `kind` and `id` to the decoded object in place, because copying each message would be slow.
    const message = codec.decode(reader) as { kind?: keyof Fields; id?: number; isIncomplete?: true };
    message.kind = kind;
    message.id = id;
    if (isIncomplete) message.isIncomplete = true;
    handle(message as ReplicaMessage);
  }
}

function sameRecord(reader: CborReader): "same" {
  const number = reader.uint();
  return number === 0 ? "same" : reader.refuse(`the record ${number}`);
}

function encodeNumbers(writer: ByteWriter, numbers: readonly number[]): void {
  writer.arrayHeader(numbers.length);
  for (const number of numbers) writer.uint(number);
}

/** A list whose elements take `items` items each. */
function decodeList<T>(reader: CborReader, items: number, element: () => T): T[] {
  const count = reader.arrayHeader();
  if (count < 0 || count % items !== 0) reader.refuse(`a list of ${count} items`);
  return Array.from({ length: count / items }, element);
}
