/**
 * The log command of feature level 2 for Redis commands that the leader has executed. `effects.ts` replaces
 * it at level 3.
 */
import type { ByteWriter, CborReader } from "../cbor.ts";
import {
  beginKeyBody,
  decodeKeyspace,
  decodeStamp,
  encodeStamp,
  endKeyBody,
  expectKeyBody,
} from "../client/request-fields.ts";
import type { InKeyspace, SessionStamp } from "../messages.ts";

export interface LegacyEffects extends InKeyspace {
  readonly kind: "legacyEffects";
  readonly stamp: SessionStamp;
  /**
   * How many earlier commands of the same entry are not executed, for example because they are retries. If a
   * replica counts another number, the leader has seen writes that did not happen, and the replica rejects
   * the effects.
   */
  readonly skipped: number;
  /** Whether all keys of the keyspace are deleted first. */
  readonly clears: boolean;
  readonly changes: readonly Change[];
  /** The reply in Redis' protocol. */
  readonly reply: Uint8Array;
  /** For keyspace notifications. */
  readonly events: readonly KeyEvent[];
}
export interface KeyEvent {
  readonly key: Uint8Array;
  /** The name that Redis uses. */
  readonly event: string;
}
export interface Change {
  readonly key: Uint8Array;
  /** `undefined`: the key is deleted. */
  readonly value: Uint8Array | undefined;
  /** In log time; 0: none. */
  readonly deadline: number;
}

export function encodeLegacyEffects(writer: ByteWriter, effects: LegacyEffects): void {
  beginKeyBody(writer, 8, effects);
  encodeStamp(writer, effects.stamp);
  writer.uint(effects.skipped);
  writer.bool(effects.clears);
  writer.arrayHeader(effects.changes.length * 3);
  for (const { key, value, deadline } of effects.changes) {
    writer.bytes(key);
    if (value === undefined) writer.nil();
    else writer.bytes(value);
    writer.uint(deadline);
  }
  writer.bytes(effects.reply);
  writer.arrayHeader(effects.events.length * 2);
  for (const { key, event } of effects.events) {
    writer.bytes(key);
    writer.text(event);
  }
  endKeyBody(writer, effects);
}

export function decodeLegacyEffects(reader: CborReader): LegacyEffects {
  const more = expectKeyBody(reader, 8);
  const stamp = decodeStamp(reader);
  const skipped = reader.uint();
  const clears = reader.bool();
  const changes: Change[] = [];
  for (let left = reader.arrayHeader(); left > 0; left -= 3) {
    changes.push({ key: reader.bytes(), value: reader.bytesOrNil(), deadline: reader.uint() });
  }
  const reply = reader.bytes();
  const events: KeyEvent[] = [];
  for (let left = reader.arrayHeader(); left > 0; left -= 2) {
    events.push({ key: reader.bytes(), event: reader.text() });
  }
  const keyspace = decodeKeyspace(reader, more);
  return { kind: "legacyEffects", stamp, skipped, clears, changes, reply, events, keyspace };
}
