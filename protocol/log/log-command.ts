/**
 * The commands in a group's log: records of effects (`effects.ts`), `openSession`, `keepKeyspaces`, `pin`,
 * `split`, `restore`, and those of transactions across groups (`batch-commands.ts`). Below feature level 3
 * the log holds writes as clients sent them, and `legacy-effects.ts`, instead of records.
 *
 * A command is its type as one byte, which is itself a CBOR integer (the types of writes are below 24), and
 * its body. So commands back to back are a CBOR sequence (RFC 8742): `decodeLogCommand` reads one after the
 * other until nothing remains.
 *
 * Between them may be a note that the following ones need a feature level. A node that does not support it
 * stops there, and its message names the version that it needs.
 */
import type { ByteWriter, CborReader } from "../cbor.ts";
import { decodeKeyspaceId, decodeShard, expectItems } from "../client/request-fields.ts";
import { kindOfType, REQUEST_KINDS } from "../client/request-kinds.ts";
import { expectSupport, type FeatureLevel, levelOf, type Program, THIS_PROGRAM } from "../features.ts";
import type { KeyspaceId, ShardId } from "../ids.ts";
import { KEYSPACES_MAX } from "../limits.ts";
import type { Call, RestoreData, WriteRequest } from "../messages.ts";
import { type BatchLogCommand, decodeBatchCommand, encodeBatchCommand } from "./batch-commands.ts";
import { decodeEffects, type Effects, encodeEffects } from "./effects.ts";
import { decodeLegacyEffects, encodeLegacyEffects, type LegacyEffects } from "./legacy-effects.ts";

/**
 * Tells a shard which keyspaces exist after the drop number `drops`: of those below `next`, only the `live`
 * ones. The shard deletes all keys of the others. Nodes propose it themselves; no client can send it.
 */
export interface KeepKeyspaces {
  readonly kind: "keepKeyspaces";
  readonly drops: number;
  readonly next: KeyspaceId;
  /** Ascending. */
  readonly live: readonly KeyspaceId[];
}

/** Records that a client has used several shards atomically, so that the group no longer splits by itself. */
export interface Pin {
  readonly kind: "pin";
  /** The number of shards that the group had. A pin that follows a split has no effect. */
  readonly width: number;
}

/** Moves the shards from `at` on to a new group. It is the only command in its entry. */
export interface Split {
  readonly kind: "split";
  readonly at: ShardId;
  /**
   * Deletes these shards instead. A group that was recovered from an outdated replica does that if its child
   * still exists.
   */
  readonly discardsChild: boolean;
}

/**
 * `begin` closes the group to clients, and the other steps open it. `begin` and `abandon` delete all keys.
 */
export interface RestoreMark {
  readonly kind: "restore";
  readonly step: (typeof RESTORE_PHASES)[number];
  /** Identifies the restore. The end of another one has no effect. */
  readonly epoch: number;
}

const RESTORE_PHASES = ["begin", "finish", "abandon"] as const;

/** Types that no write has. */
const KEEP_KEYSPACES = 9;
const LEGACY_EFFECTS = 12;
const EFFECTS = 13;
const PIN = 15;
const SPLIT = 16;
const RESTORE = 17;
const BATCH_COMMAND = 18;

/** The writes that the log holds as clients sent them. */
export type LoggedWrite = Exclude<WriteRequest, Call | RestoreData>;

export type LogCommand =
  | LoggedWrite
  | KeepKeyspaces
  | Effects
  | LegacyEffects
  | Pin
  | Split
  | RestoreMark
  | BatchLogCommand;

/** The type of the note. Its body is an array of the level and the first version that supports it. */
const REQUIRES = 10;

/** The feature level that a command needs; `undefined`: the first one. */
export function requirementOf(command: LogCommand): FeatureLevel | undefined {
  if (command.kind === "keepKeyspaces") return undefined;
  if (command.kind === "effects") return levelOf("effects");
  if (command.kind === "pin" || command.kind === "split") return levelOf("groups");
  if (command.kind === "restore") return levelOf("restore");
  if (command.kind === "batchCommand") return levelOf("coordinator");
  const feature = command.kind === "legacyEffects" ? "calls" : REQUEST_KINDS[command.kind].feature;
  return feature === undefined ? undefined : levelOf(feature);
}

/** Writes the note that the following commands need `level`. */
export function encodeRequirement(writer: ByteWriter, { level, since }: FeatureLevel): void {
  writer.u8(REQUIRES);
  writer.arrayHeader(2);
  writer.uint(level);
  writer.text(since);
}

/**
 * Throws `ProtocolError` (TOO_LARGE, BAD_REQUEST) if `command` is outside of the limits; part of it may be
 * written then.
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
  if (command.kind === "legacyEffects") {
    writer.u8(LEGACY_EFFECTS);
    encodeLegacyEffects(writer, command);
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
  const kind = REQUEST_KINDS[command.kind];
  writer.u8(kind.type);
  kind.encode(writer, command);
}

/**
 * Reads one command from the reader's position and leaves the reader behind it. Byte strings may be views of
 * the reader's buffer. Throws `NewerVersionError` if it needs a feature level that `program` does not
 * support, and `ProtocolError`.
 */
export function decodeLogCommand(reader: CborReader, program: Program = THIS_PROGRAM): LogCommand {
  let type = reader.uint();
  while (type === REQUIRES) {
    expectItems(reader, 2);
    const level = reader.uint();
    expectSupport(program, "a command in the log of a shard", { level, since: reader.text() });
    type = reader.uint();
  }
  if (type === KEEP_KEYSPACES) return decodeKeepKeyspaces(reader);
  if (type === EFFECTS) return decodeEffects(reader);
  if (type === LEGACY_EFFECTS) return decodeLegacyEffects(reader);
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
  const kind = kindOfType(type);
  if (kind?.access !== "write") return reader.refuse(`type ${type}, which is not a write,`);
  // The type of a call is no CBOR integer of one byte, so it can't come here.
  return kind.decode(reader) as LoggedWrite;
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
