/**
 * The fields that several request bodies have in common, as CBOR items. `request-kinds.ts` puts the bodies
 * together.
 */
import type { ByteWriter, CborReader } from "../cbor.ts";
import { ProtocolError } from "../errors.ts";
import { isNodeId, type KeyspaceId, keyspaceId, type NodeId, type ShardId, shardId } from "../ids.ts";
import {
  KEY_BYTES_MAX,
  KEYSPACE_ID_MAX,
  LARGE_VALUE_BYTES_MAX,
  REPLICAS_MAX,
  SHARDS_MAX,
} from "../limits.ts";
import {
  ANY_DEADLINE,
  type Call,
  type Consistency,
  type DeadlineCondition,
  type Expiry,
  type InKeyspace,
  NO_SESSION,
  type PutCondition,
  type PutWith,
  type Query,
  type QuorumLevel,
  type QuorumWrite,
  type SessionStamp,
} from "./data-messages.ts";
import { encodedCommandsOf } from "./local-pipeline.ts";

const CONSISTENCIES = ["linearizable", "stale", "lease"] as const satisfies readonly Consistency[];
const QUORUM_LEVELS = ["one", "quorum", "all"] as const satisfies readonly QuorumLevel[];
/** On the wire, `one`, `quorum` and `all` are 16, 17 and 18. A level of n replicas is 32 + n. */
const FIRST_QUORUM_LEVEL = 16;
const FIRST_REPLICA_COUNT = 32;
const CONDITIONS = ["always", "ifAbsent", "ifPresent"] as const satisfies readonly PutCondition[];
const EXPIRIES = ["clear", "keep", "after", "at"] as const satisfies readonly Expiry[];
/** The conditions of an `expire` request. The index of a condition is its bit on the wire. */
const DEADLINE_CONDITIONS = ["ifNone", "ifSome", "ifLater", "ifEarlier"] as const;

/**
 * Writes the array header of a request on keys. The caller then writes `count` items, and calls `endKeyBody`.
 * The header also counts the optional items that `endKeyBody` writes: the keyspace, unless it is the default,
 * and the consistency level and context of a leaderless write.
 */
export function beginKeyBody(writer: ByteWriter, count: number, { keyspace, quorum }: InKeyspace): void {
  const more = keyspace === undefined ? 0 : quorum === undefined ? 1 : 3;
  writer.arrayHeader(count + more);
}

export function endKeyBody(writer: ByteWriter, { keyspace, quorum }: InKeyspace): void {
  if (keyspace === undefined) return;
  writer.uint(keyspace);
  if (quorum === undefined) return;
  if (quorum.level === undefined) writer.nil();
  else encodeQuorumLevel(writer, quorum.level);
  if (quorum.context === undefined) writer.nil();
  else writer.bytes(quorum.context);
}

/**
 * Reads the array header of a request body with `count` required items. Returns how many optional items
 * follow: 0, 1 (a keyspace) or 3 (also a consistency level and a context). Throws `ProtocolError`.
 */
export function expectKeyBody(reader: CborReader, count: number): number {
  const found = reader.arrayHeader();
  const more = found - count;
  if (more === 0 || more === 1 || more === 3) return more;
  return reader.refuse(
    `an array of ${found < 0 ? "unknown length" : `${found} items`} instead of ${count}, or ${count + 1} with a keyspace,`,
  );
}

/** Reads the optional keyspace at the end of a body. `more` is the result of `expectKeyBody`. */
export function decodeKeyspace(reader: CborReader, more: number): KeyspaceId | undefined {
  return more > 0 ? decodeKeyspaceId(reader) : undefined;
}

/** Reads the consistency level and context of a leaderless write. `more` is the result of `expectKeyBody`. */
export function decodeQuorumWrite(reader: CborReader, more: number): QuorumWrite | undefined {
  if (more < 3) return undefined;
  const level = reader.takeNil() ? undefined : decodeQuorumLevel(reader);
  return { level, context: reader.bytesOrNil() };
}

export function decodeKeyspaceId(reader: CborReader): KeyspaceId {
  const id = reader.uint();
  if (id < 1 || id > KEYSPACE_ID_MAX) reader.refuse(`the keyspace ${id}`);
  return keyspaceId(id);
}

/** Throws `ProtocolError` (BAD_REQUEST) unless an array of `count` items begins here. */
export function expectItems(reader: CborReader, count: number): void {
  const found = reader.arrayHeader();
  if (found !== count) {
    reader.refuse(`an array of ${found < 0 ? "unknown length" : `${found} items`} instead of ${count}`);
  }
}

/** Writes a key. Throws `ProtocolError` (TOO_LARGE). A key may be empty. */
export function encodeKey(writer: ByteWriter, key: Uint8Array): void {
  checkLength("key", key.length, KEY_BYTES_MAX);
  writer.bytes(key);
}

export function decodeKey(reader: CborReader): Uint8Array {
  const key = reader.bytes();
  checkLength("key", key.length, KEY_BYTES_MAX);
  return key;
}

export function encodeValue(writer: ByteWriter, value: Uint8Array): void {
  checkLength("value", value.length, LARGE_VALUE_BYTES_MAX);
  writer.bytes(value);
}

export function decodeValue(reader: CborReader): Uint8Array {
  const value = reader.bytes();
  checkLength("value", value.length, LARGE_VALUE_BYTES_MAX);
  return value;
}

export function encodeValueOrNil(writer: ByteWriter, value: Uint8Array | undefined): void {
  if (value === undefined) writer.nil();
  else encodeValue(writer, value);
}

export function decodeValueOrNil(reader: CborReader): Uint8Array | undefined {
  return reader.takeNil() ? undefined : decodeValue(reader);
}

/** Writes the fields that the requests `call` and `query` have in common. */
export function encodeCommands(writer: ByteWriter, request: Call | Query): void {
  encodeKey(writer, request.key);
  const commands = encodedCommandsOf(request);
  writer.bytes(commands);
  // The format reserves this item.
  writer.nil();
  writer.uint(request.protocolVersion);
}

export function decodeCommands(reader: CborReader): Pick<Call, "key" | "commands" | "protocolVersion"> {
  const key = decodeKey(reader);
  const commands = reader.bytes();
  if (!reader.takeNil()) reader.refuse("an item other than null after the commands");
  const protocolVersion = reader.uint();
  if (protocolVersion !== 2 && protocolVersion !== 3) {
    return reader.refuse(`the version ${protocolVersion} of Redis' protocol`);
  }
  return { key, commands, protocolVersion };
}

export function encodeStamp(writer: ByteWriter, stamp: SessionStamp): void {
  writer.uint(stamp.session);
  writer.uint(stamp.sequence);
  writer.uint(stamp.acknowledgedBelow);
}

export function decodeStamp(reader: CborReader): SessionStamp {
  const session = reader.uint();
  const sequence = reader.uint();
  const acknowledgedBelow = reader.uint();
  // Writes without a session are frequent, so they share one stamp object to save an allocation.
  if (session === 0 && sequence === 0 && acknowledgedBelow === 0) return NO_SESSION;
  return { session, sequence, acknowledgedBelow };
}

export function encodeConsistency(writer: ByteWriter, consistency: Consistency): void {
  const raft = (CONSISTENCIES as readonly Consistency[]).indexOf(consistency);
  if (raft >= 0) writer.uint(raft);
  else encodeQuorumLevel(writer, consistency as QuorumLevel);
}

export function decodeConsistency(reader: CborReader): Consistency {
  const number = reader.uint();
  return CONSISTENCIES[number] ?? quorumLevelOf(number) ?? reader.refuse(`the consistency ${number}`);
}

export function encodeQuorumLevel(writer: ByteWriter, level: QuorumLevel): void {
  if (typeof level !== "number") {
    writer.uint(FIRST_QUORUM_LEVEL + QUORUM_LEVELS.indexOf(level));
  } else if (Number.isInteger(level) && level >= 1 && level <= REPLICAS_MAX) {
    writer.uint(FIRST_REPLICA_COUNT + level);
  } else {
    throw new ProtocolError(
      "BAD_REQUEST",
      `${level} replicas are asked for, from 1 to ${REPLICAS_MAX} are allowed`,
    );
  }
}

export function decodeQuorumLevel(reader: CborReader): QuorumLevel {
  const number = reader.uint();
  return quorumLevelOf(number) ?? reader.refuse(`the consistency ${number} of a write`);
}

function quorumLevelOf(number: number): QuorumLevel | undefined {
  const replicas = number - FIRST_REPLICA_COUNT;
  if (replicas >= 1 && replicas <= REPLICAS_MAX) return replicas;
  return QUORUM_LEVELS[number - FIRST_QUORUM_LEVEL];
}

export function encodeCondition(writer: ByteWriter, condition: PutCondition): void {
  writer.uint(CONDITIONS.indexOf(condition));
}

export function decodeCondition(reader: CborReader): PutCondition {
  const number = reader.uint();
  return CONDITIONS[number] ?? reader.refuse(`the put condition ${number}`);
}

export function encodeExpiry(
  writer: ByteWriter,
  { expiry, expiryMs }: Pick<PutWith, "expiry" | "expiryMs">,
): void {
  const isTime = expiry === "after" || expiry === "at";
  if (!Number.isSafeInteger(expiryMs) || expiryMs < 0 || (!isTime && expiryMs !== 0)) {
    throw new ProtocolError(
      "BAD_REQUEST",
      `invalid deadline ${expiry} ${expiryMs}: use a whole number of milliseconds`,
    );
  }
  writer.uint(EXPIRIES.indexOf(expiry));
  writer.uint(expiryMs);
}

export function decodeExpiry(reader: CborReader): Expiry {
  const number = reader.uint();
  return EXPIRIES[number] ?? reader.refuse(`the kind of deadline ${number}`);
}

export function decodeExpiryMs(reader: CborReader, expiry: Expiry): number {
  const ms = reader.uint();
  if (ms !== 0 && (expiry === "clear" || expiry === "keep")) reader.refuse(`the deadline ${expiry} ${ms}`);
  return ms;
}

export function encodeDeadlineCondition(writer: ByteWriter, condition: DeadlineCondition): void {
  let bits = 0;
  for (const [bit, name] of DEADLINE_CONDITIONS.entries()) if (condition[name]) bits |= 1 << bit;
  writer.uint(bits);
}

export function decodeDeadlineCondition(reader: CborReader): DeadlineCondition {
  const bits = reader.uint();
  if (bits === 0) return ANY_DEADLINE;
  if (bits >= 1 << DEADLINE_CONDITIONS.length) reader.refuse(`the conditions ${bits} of a deadline`);
  const [ifNone, ifSome, ifLater, ifEarlier] = DEADLINE_CONDITIONS.map(
    (_name, bit) => (bits & (1 << bit)) !== 0,
  );
  return { ifNone: ifNone!, ifSome: ifSome!, ifLater: ifLater!, ifEarlier: ifEarlier! };
}

export function decodeShard(reader: CborReader): ShardId {
  const shard = reader.uint();
  if (shard >= SHARDS_MAX) reader.refuse(`shard ${shard}, of at most ${SHARDS_MAX},`);
  return shardId(shard);
}

export function encodeShardOrNil(writer: ByteWriter, shard: ShardId | undefined): void {
  if (shard === undefined) writer.nil();
  else writer.uint(shard);
}

export function decodeShardOrNil(reader: CborReader): ShardId | undefined {
  return reader.takeNil() ? undefined : decodeShard(reader);
}

export function decodeNode(reader: CborReader): NodeId {
  const node = reader.text();
  if (!isNodeId(node)) reader.refuse(`the node id ${JSON.stringify(node.slice(0, 64))}`);
  return node;
}

function checkLength(what: string, length: number, max: number): void {
  if (length > max) {
    throw new ProtocolError("TOO_LARGE", `a ${what} has ${length} bytes, at most ${max} are allowed`);
  }
}
