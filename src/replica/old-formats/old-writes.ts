/** What each write of feature levels 1 and 2 does to the keys. At these levels, every value is a string. */

import { errorResponse } from "../../../protocol/errors.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import { equalBytes, nameOfBytes, utf8 } from "../../lib/bytes.ts";
import type { OldExpiry, OldWrite } from "./old-commands.ts";

export interface OldKeys {
  /** Returns `undefined` if the key is missing or has expired. The caller owns the value. */
  get(key: Uint8Array): OldEntry | undefined;
  /** Without a value, it deletes the key. */
  set(key: Uint8Array, value: Uint8Array | undefined, deadline: number): void;
  clear(): void;
}

interface OldEntry {
  readonly value: Uint8Array;
  /** In log time; 0 for none. */
  readonly deadline: number;
}

type Write<Kind> = Extract<OldWrite, { kind: Kind }>;

const NOT_AN_INTEGER = errorResponse("NOT_AN_INTEGER", "value is not an integer or out of range");
const OVERFLOW = errorResponse("NOT_AN_INTEGER", "the sum would overflow 64 bits");
const INTEGER = /^(0|-?[1-9]\d{0,18})$/;
const INTEGER_BYTES_MAX = 20;

/** Executes a write at the log time `nowMs`. */
export function executeOldWrite(write: OldWrite, keys: OldKeys, nowMs: number): WriteResponse {
  switch (write.kind) {
    case "put":
    case "expire": {
      const entry = keys.get(write.key);
      const deadline = deadlineOf(write.expiry, entry, nowMs);
      const value = write.kind === "put" ? putValue(write, entry) : expiringValue(write, entry, deadline);
      const isOver = deadline !== 0 && deadline <= nowMs;
      if (value !== undefined) keys.set(write.key, isOver ? undefined : value, deadline);
      return write.answersOld ? valueResponse(entry?.value) : booleanResponse(value !== undefined);
    }
    case "delete": {
      const exists = keys.get(write.key) !== undefined;
      if (exists) keys.set(write.key, undefined, 0);
      return booleanResponse(exists);
    }
    case "increment":
      return increment(write, keys);
    case "compareAndSet": {
      const { key, expected, value } = write;
      const current = keys.get(key)?.value;
      const matches = current && expected ? equalBytes(current, expected) : current === expected;
      if (matches && (value ?? current) !== undefined) keys.set(key, value, 0);
      return booleanResponse(matches);
    }
    case "clear":
      keys.clear();
      return booleanResponse(true);
    case "batch":
    case "results":
      if (write.kind === "results" && write.clears) keys.clear();
      for (const { key, value, deadline } of write.changes) keys.set(key, value, deadline);
      return write.kind === "results" ? valueResponse(write.reply) : booleanResponse(true);
  }
}

function deadlineOf({ kind, ms }: OldExpiry, entry: OldEntry | undefined, nowMs: number): number {
  if (kind === "clear") return 0;
  if (kind === "keep") return entry?.deadline ?? 0;
  return Math.min(Math.max(1, kind === "after" ? nowMs + ms : ms), Number.MAX_SAFE_INTEGER);
}

/** The value to store, or `undefined` if the condition fails. */
function putValue({ condition, value }: Write<"put">, entry: OldEntry | undefined): Uint8Array | undefined {
  return condition === (entry === undefined ? "ifPresent" : "ifAbsent") ? undefined : value;
}

/** The value to store with the new deadline, or `undefined` if the key is missing or a condition fails. */
function expiringValue(
  { conditions }: Write<"expire">,
  entry: OldEntry | undefined,
  deadline: number,
): Uint8Array | undefined {
  if (entry === undefined) return undefined;
  const before = entry.deadline || Number.POSITIVE_INFINITY;
  const after = deadline || Number.POSITIVE_INFINITY;
  const holds = [entry.deadline === 0, entry.deadline !== 0, after > before, after < before];
  return holds.every((isTrue, bit) => isTrue || (conditions & (1 << bit)) === 0) ? entry.value : undefined;
}

function increment({ key, delta }: Write<"increment">, keys: OldKeys): WriteResponse {
  const entry = keys.get(key);
  const text = entry === undefined ? "0" : nameOfBytes(entry.value.subarray(0, INTEGER_BYTES_MAX + 1));
  if (!INTEGER.test(text) || !isInt64(BigInt(text))) return NOT_AN_INTEGER;
  const value = BigInt(text) + delta;
  if (!isInt64(value)) return OVERFLOW;
  keys.set(key, utf8(String(value)), entry?.deadline ?? 0);
  return { kind: "integer", value };
}

function isInt64(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value;
}

function booleanResponse(value: boolean): WriteResponse {
  return { kind: "boolean", value };
}

function valueResponse(value: Uint8Array | undefined): WriteResponse {
  return { kind: "value", value, ageMs: 0 };
}
