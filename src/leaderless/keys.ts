/**
 * Where things lie in the engine of the leaderless keyspaces. Numbers are big-endian.
 *
 * | key | value |
 * |---|---|
 * | 00 | the timestamp up to which this node's clock has reserved timestamps |
 * | 01 shard(2) keyspace(4) key | the key's record |
 * | 02 shard(2) timestamp(7) keyspace(4) key | nothing: when the record was written, it was to be dead from then on (`deadFrom`) |
 * | 03 length(1) node shard(2) keyspace(4) key | when the hint was made, in milliseconds since the epoch (8): the node may lack the key's record |
 * | 04 shard(2) | the timestamp up to which all replicas were repaired (8), and up to which dead records were forgotten (8) |
 * | 05 | what this node knows of the cluster's keyspaces |
 * | 06 shard(2) | how often this node has deleted the shard's data (4) |
 * | 07 shard(2) | the log index of the last configuration that this replica served under (8) |
 */
import {
  type KeyspaceId,
  keyspaceId,
  type NodeId,
  nodeId,
  type ShardId,
  shardId,
} from "../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../protocol/limits.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import type { Timestamp } from "./core/version.ts";
import type { Place } from "./replica-messages.ts";

const U32_RANGE = 0x1_0000_0000;
const RECORD = 1;
const DEAD = 2;
const HINT = 3;
const REPAIR = 4;
const DELETIONS = 6;
const CONFIGURATION = 7;

/** What this node knows of the cluster's keyspaces. */
export const KEYSPACES_KEY = Uint8Array.of(5);

export const CLOCK_KEY = Uint8Array.of(0);
const RECORD_PREFIX_BYTES = 7;
const PLACE_BYTES = 6;
/** The longest engine key: a hint, with a node id of up to 255 bytes. */
export const ENGINE_KEY_BYTES_MAX = 2 + 255 + PLACE_BYTES + KEY_BYTES_MAX;

export function recordKey({ shard, keyspace, key }: Place): Uint8Array {
  const bytes = new Uint8Array(RECORD_PREFIX_BYTES + key.length);
  bytes[0] = RECORD;
  writePlace(bytes, 1, shard, keyspace, key);
  return bytes;
}

/** Up to but not including which key a keyspace's records of a shard lie. */
export function endOfRecords(shard: ShardId, keyspace: KeyspaceId): Uint8Array {
  return recordKey({ shard, keyspace: (keyspace + 1) as KeyspaceId, key: new Uint8Array(0) });
}

export function placeOfRecord(engineKey: Uint8Array): Place {
  return readPlace(engineKey, 1);
}

export const ALL_RECORDS = Uint8Array.of(RECORD);

/** The key ranges that are deleted when a shard's data is cleared. */
export function spansOfShard(
  shard: ShardId,
): readonly { readonly gte: Uint8Array; readonly lt: Uint8Array }[] {
  return [RECORD, DEAD, REPAIR].map((kind) => ({ gte: ofShard(kind, shard), lt: ofShard(kind, shard + 1) }));
}

export function recordsOfShard(shard: ShardId): { readonly gte: Uint8Array; readonly lt: Uint8Array } {
  return { gte: ofShard(RECORD, shard), lt: ofShard(RECORD, shard + 1) };
}

export function deadKey({ shard, keyspace, key }: Place, since: Timestamp): Uint8Array {
  const bytes = new Uint8Array(1 + 2 + 7 + 4 + key.length);
  bytes[0] = DEAD;
  writeShard(bytes, 1, shard);
  writeTimestamp(bytes, 3, since);
  writeU32(bytes, 10, keyspace);
  bytes.set(key, 14);
  return bytes;
}

/** The dead records of a shard since before `timestamp`. */
export function deadBefore(
  shard: ShardId,
  timestamp: Timestamp,
): { readonly gte: Uint8Array; readonly lt: Uint8Array } {
  const lt = new Uint8Array(10);
  lt.set(ofShard(DEAD, shard));
  writeTimestamp(lt, 3, timestamp);
  return { gte: ofShard(DEAD, shard), lt };
}

export const ALL_DEAD = Uint8Array.of(DEAD);

/** A key that sorts after all dead records of a shard. */
export function endOfDead(shard: ShardId): Uint8Array {
  return ofShard(DEAD, shard + 1);
}

export function timestampOfDead(engineKey: Uint8Array): Timestamp {
  return (((engineKey[3]! << 16) | (engineKey[4]! << 8) | engineKey[5]!) * U32_RANGE +
    readU32(engineKey, 6)) as Timestamp;
}

export function placeOfDead(engineKey: Uint8Array): Place {
  const shard = shardId((engineKey[1]! << 8) | engineKey[2]!);
  return { shard, keyspace: keyspaceId(readU32(engineKey, 10)), key: engineKey.slice(14) };
}

export function hintPrefix(node: NodeId): Uint8Array {
  const name = utf8(node);
  return Uint8Array.of(HINT, name.length, ...name);
}

export function hintKey(node: NodeId, { shard, keyspace, key }: Place): Uint8Array {
  const prefix = hintPrefix(node);
  const bytes = new Uint8Array(prefix.length + PLACE_BYTES + key.length);
  bytes.set(prefix);
  writePlace(bytes, prefix.length, shard, keyspace, key);
  return bytes;
}

export const ALL_HINTS = Uint8Array.of(HINT);

export function readHint(engineKey: Uint8Array): { readonly node: NodeId; readonly place: Place } {
  const end = 2 + engineKey[1]!;
  return { node: nodeId(fromUtf8(engineKey.subarray(2, end))), place: readPlace(engineKey, end) };
}

export function repairKey(shard: ShardId): Uint8Array {
  return ofShard(REPAIR, shard);
}

export function deletionsKey(shard: ShardId): Uint8Array {
  return ofShard(DELETIONS, shard);
}

export function configurationKey(shard: ShardId): Uint8Array {
  return ofShard(CONFIGURATION, shard);
}

function ofShard(kind: number, shard: number): Uint8Array {
  return Uint8Array.of(kind, shard >> 8, shard & 0xff);
}

function writePlace(
  bytes: Uint8Array,
  at: number,
  shard: ShardId,
  keyspace: KeyspaceId,
  key: Uint8Array,
): void {
  writeShard(bytes, at, shard);
  writeU32(bytes, at + 2, keyspace);
  bytes.set(key, at + PLACE_BYTES);
}

function readPlace(bytes: Uint8Array, at: number): Place {
  return {
    shard: shardId((bytes[at]! << 8) | bytes[at + 1]!),
    keyspace: keyspaceId(readU32(bytes, at + 2)),
    key: bytes.slice(at + PLACE_BYTES),
  };
}

function writeShard(bytes: Uint8Array, at: number, shard: ShardId): void {
  bytes[at] = shard >> 8;
  bytes[at + 1] = shard;
}

function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

function readU32(bytes: Uint8Array, at: number): number {
  return bytes[at]! * 0x100_0000 + ((bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!);
}

function writeTimestamp(bytes: Uint8Array, at: number, timestamp: Timestamp): void {
  const high = Math.floor(timestamp / U32_RANGE);
  bytes[at] = high >>> 16;
  bytes[at + 1] = high >>> 8;
  bytes[at + 2] = high;
  writeU32(bytes, at + 3, timestamp % U32_RANGE);
}
