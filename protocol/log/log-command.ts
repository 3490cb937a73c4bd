/**
 * The commands in a group's log. Most are records of effects (`effects.ts`).
 *
 * A command is encoded as one type byte and a body. All types are below 24, so that byte is also a CBOR
 * integer, and consecutive commands form a CBOR sequence (RFC 8742).
 *
 * A _requirement_ between two commands states the feature level that the following commands need. A node that
 * does not support that level stops, with an error that names the required version.
 */
import type { ByteWriter, CborReader } from "../cbor.ts";
import { decodeKeyspaceId, decodeShard, expectItems } from "../client/request-fields.ts";
import { expectSupport } from "../feature-level.ts";
import type { KeyspaceId, ShardId } from "../ids.ts";
import { KEYSPACES_MAX } from "../limits.ts";
import type { OpenSession } from "../messages.ts";
import { type BatchLogCommand, decodeBatchCommand, encodeBatchCommand } from "./batch-commands.ts";
import { decodeEffects, type Effects, encodeEffects } from "./effects.ts";

/**
 * Makes a group delete the keys of dropped keyspaces: those whose id is below `next` and not in `live`.
 * `drops` counts all keyspaces ever dropped, which lets a group ignore an outdated command. Clients cannot
 * send this command.
 */
export interface KeepKeyspaces {
  readonly kind: "keepKeyspaces";
  readonly drops: number;
  readonly next: KeyspaceId;
  /** The ids of the existing keyspaces, in ascending order. */
  readonly live: readonly KeyspaceId[];
}

/** Kept a group from splitting automatically below feature level 10. Only 0.9.0 and earlier propose it. */
export interface Pin {
  readonly kind: "pin";
  readonly width: number;
}

/** Moves the shards from `at` on to a new group. It is the only command in its entry. */
export interface Split {
  readonly kind: "split";
  readonly at: ShardId;
  /**
   * If set, the shards from `at` on are deleted instead of moved. Recovery uses this for a replica that has
   * missed a split, and so still has a stale copy of shards that now belong to another group.
   */
  readonly discardsChild: boolean;
}

/**
 * Marks a phase of a restore. `begin` closes the group to clients, and `finish` and `abandon` reopen it.
 * `begin` and `abandon` also delete all keys.
 */
export interface RestoreMark {
  readonly kind: "restore";
  readonly step: (typeof RESTORE_PHASES)[number];
  /**
   * Identifies the restore. `finish` and `abandon` are ignored unless their epoch is that of the active
   * restore.
   */
  readonly epoch: number;
}

/** Makes each replica keep the shard as it is at this entry, so that the replicas can be compared. */
export interface Digest {
  readonly kind: "digest";
  readonly shard: ShardId;
  /** A random number, by which the requests of the comparison refer to this entry. */
  readonly token: number;
}

/** The rest of an entry, from its first old command on. Only `src/replica/old-formats` can read it. */
export interface OldCommands {
  readonly kind: "oldCommands";
  readonly bytes: Uint8Array;
}

const RESTORE_PHASES = ["begin", "finish", "abandon"] as const;

/** The type bytes. */
const OLD_COMMANDS: readonly number[] = [1, 2, 3, 4, 5, 7, 8, 11, 12];
const OPEN_SESSION = 6;
const KEEP_KEYSPACES = 9;
const EFFECTS = 13;
const PIN = 15;
const SPLIT = 16;
const RESTORE = 17;
const BATCH_COMMAND = 18;
const DIGEST = 19;

export type LogCommand =
  | OpenSession
  | KeepKeyspaces
  | Effects
  | Pin
  | Split
  | RestoreMark
  | Digest
  | BatchLogCommand
  | OldCommands;

/**
 * The type byte of a feature level requirement. Its body is an array of the level and the first version that
 * supports the level.
 */
const REQUIRES = 10;

/**
 * Throws `ProtocolError` (TOO_LARGE, BAD_REQUEST) if `command` exceeds a limit. In that case, `writer` may
 * already hold a part of the command.
 */
export function encodeLogCommand(writer: ByteWriter, command: LogCommand): void {
  if (command.kind === "keepKeyspaces") {
    encodeKeepKeyspaces(writer, command);
    return;
  }
  if (command.kind === "effects") {
    writer.u8(EFFECTS);
    encodeEffects(writer, command);
    return;
  }
  if (command.kind === "openSession") {
    writer.u8(OPEN_SESSION);
    writer.arrayHeader(1);
    writer.uint(command.shard);
    return;
  }
  if (command.kind === "pin") {
    writer.u8(PIN);
    writer.uint(command.width);
    return;
  }
  if (command.kind === "split") {
    writer.u8(SPLIT);
    writer.arrayHeader(2);
    writer.uint(command.at);
    writer.bool(command.discardsChild);
    return;
  }
  if (command.kind === "restore") {
    writer.u8(RESTORE);
    writer.arrayHeader(2);
    writer.uint(RESTORE_PHASES.indexOf(command.step));
    writer.uint(command.epoch);
    return;
  }
  if (command.kind === "batchCommand") {
    writer.u8(BATCH_COMMAND);
    encodeBatchCommand(writer, command);
    return;
  }
  if (command.kind === "digest") {
    writer.u8(DIGEST);
    writer.arrayHeader(2);
    writer.uint(command.shard);
    writer.uint(command.token);
    return;
  }
  writer.append(command.bytes);
}

/**
 * Reads the next command. Its byte strings may be views of the reader's buffer. Throws `NewerVersionError` if
 * the command needs a feature level that this version does not support, and `ProtocolError` if it is
 * malformed.
 */
export function decodeLogCommand(reader: CborReader): LogCommand {
  let type = reader.uint();
  while (type === REQUIRES) {
    expectItems(reader, 2);
    const level = reader.uint();
    expectSupport("a command in the log of a shard", { level, since: reader.text() });
    type = reader.uint();
  }
  if (type === KEEP_KEYSPACES) return decodeKeepKeyspaces(reader);
  if (type === EFFECTS) return decodeEffects(reader);
  if (type === OPEN_SESSION) {
    expectItems(reader, 1);
    return { kind: "openSession", shard: decodeShard(reader) };
  }
  if (type === PIN) return { kind: "pin", width: reader.uint() };
  if (type === SPLIT) {
    expectItems(reader, 2);
    return { kind: "split", at: decodeShard(reader), discardsChild: reader.bool() };
  }
  if (type === RESTORE) {
    expectItems(reader, 2);
    const step = RESTORE_PHASES[reader.uint()] ?? reader.refuse("an unknown step of a restore");
    return { kind: "restore", step, epoch: reader.uint() };
  }
  if (type === BATCH_COMMAND) return decodeBatchCommand(reader);
  if (type === DIGEST) {
    expectItems(reader, 2);
    return { kind: "digest", shard: decodeShard(reader), token: reader.uint() };
  }
  if (!OLD_COMMANDS.includes(type)) reader.refuse(`type ${type}, which is not a command,`);
  return { kind: "oldCommands", bytes: reader.takeRest(reader.position - 1) };
}

function encodeKeepKeyspaces(writer: ByteWriter, { drops, next, live }: KeepKeyspaces): void {
  writer.u8(KEEP_KEYSPACES);
  writer.arrayHeader(3);
  writer.uint(drops);
  writer.uint(next);
  writer.arrayHeader(live.length);
  for (const id of live) writer.uint(id);
}

function decodeKeepKeyspaces(reader: CborReader): KeepKeyspaces {
  expectItems(reader, 3);
  const drops = reader.uint();
  const next = decodeKeyspaceId(reader);
  const count = reader.arrayHeader();
  if (count < 0 || count > KEYSPACES_MAX) reader.refuse(`a list of ${count} keyspaces`);
  const live = Array.from({ length: count }, () => decodeKeyspaceId(reader));
  return { kind: "keepKeyspaces", drops, next, live };
}
