/**
 * What the metadata of a hash says about the deadlines of its fields. This summary is enough to decide,
 * without reading a page, whether the key still exists and when the leader must remove fields. `hash.ts`
 * keeps the deadlines themselves.
 *
 *     state = 01, u56 first deadline, u56 last deadline, u48 fields with a deadline, u8 whether other fields exist
 */
import { KEY_TYPE_ROWS } from "../../protocol/key-types.ts";
import { readUint, writeUint } from "../lib/big-endian.ts";
import { type CollectionHeader, STATE_OFFSET } from "./collection-header.ts";
import { HASHED } from "./hashed-keys.ts";

/** A summary of the deadlines of all stored fields, including expired fields that are not removed yet. */
export interface FieldExpiry {
  readonly first: number;
  readonly last: number;
  readonly count: number;
  readonly hasPersistentFields: boolean;
}

interface Stored {
  readonly isCollection: boolean;
  readonly value: Uint8Array;
  readonly lacksValue?: boolean;
}

interface StoredWithDeadline extends Stored {
  readonly expiresAt: number;
}

export const DEADLINE_BYTES = 7;
const COUNT_BYTES = 6;
const STATE_BYTES = 2 + 2 * DEADLINE_BYTES + COUNT_BYTES;
const HASH = KEY_TYPE_ROWS.hash.number;

/**
 * Returns the log time at which a key ceases to exist, or 0 for never. That is the key's own deadline, unless
 * the key is a hash whose fields all expire earlier.
 */
export function endOf(entry: StoredWithDeadline): number {
  return entry.isCollection ? endOfKey(entry.expiresAt, fieldExpiryOf(entry)) : entry.expiresAt;
}

export function endOfKey(deadline: number, fields: FieldExpiry | undefined): number {
  return fields === undefined || fields.hasPersistentFields ? deadline : earlier(deadline, fields.last);
}

/**
 * Returns the earliest deadline of a key or of one of its fields, or 0 if there is none. The expiry index
 * lists the key under this deadline.
 */
export function firstDeadlineOf(entry: StoredWithDeadline): number {
  return firstDeadlineOfKey(entry.expiresAt, fieldExpiryOf(entry));
}

export function firstDeadlineOfKey(deadline: number, fields: FieldExpiry | undefined): number {
  return fields === undefined ? deadline : earlier(deadline, fields.first);
}

/** Whether a field may have a deadline after `fromMs`, up to and including `toMs`. */
export function mayExpireBetween(fields: FieldExpiry | undefined, fromMs: number, toMs: number): boolean {
  return fields !== undefined && fromMs < toMs && fields.first <= toMs && fields.last > fromMs;
}

/**
 * Returns the summary of a hash's field deadlines, or `undefined` if the value has no field with a deadline.
 */
export function fieldExpiryOf(stored: Stored): FieldExpiry | undefined {
  if (!stored.isCollection || stored.lacksValue) return undefined;
  const { value } = stored;
  return value[0] === HASH && value[STATE_OFFSET - 1] === STATE_BYTES
    ? decode(value, STATE_OFFSET)
    : undefined;
}

export function fieldExpiryIn({
  type,
  state,
}: Pick<CollectionHeader, "type" | "state">): FieldExpiry | undefined {
  return state.length === STATE_BYTES && type === "hash" ? decode(state, 0) : undefined;
}

export function encodeFieldExpiry({ first, last, count, hasPersistentFields }: FieldExpiry): Uint8Array {
  const state = new Uint8Array(STATE_BYTES);
  state.set(HASHED);
  let at = writeUint(state, HASHED.length, DEADLINE_BYTES, first);
  at = writeUint(state, at, DEADLINE_BYTES, last);
  at = writeUint(state, at, COUNT_BYTES, count);
  state[at] = Number(hasPersistentFields);
  return state;
}

function decode(bytes: Uint8Array, stateOffset: number): FieldExpiry {
  const at = stateOffset + HASHED.length;
  return {
    first: readUint(bytes, at, DEADLINE_BYTES),
    last: readUint(bytes, at + DEADLINE_BYTES, DEADLINE_BYTES),
    count: readUint(bytes, at + 2 * DEADLINE_BYTES, COUNT_BYTES),
    hasPersistentFields: bytes[stateOffset + STATE_BYTES - 1] === 1,
  };
}

function earlier(deadline: number, fieldDeadline: number): number {
  return deadline === 0 ? fieldDeadline : Math.min(deadline, fieldDeadline);
}
