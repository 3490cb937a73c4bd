/** The session table as plain data, in a group's meta and in snapshots. */

import { decodedError, ERRORS, type ErrorName, ProtocolError } from "../../../protocol/errors.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import { text, whole } from "../../../protocol/schema.ts";
import { copiedValue } from "../../data/responses.ts";

/** A response in a session's memory, or the length of a value that `StoredReplies` holds. */
export type KeptResponse = WriteResponse | { readonly kind: "stored"; readonly bytes: number };

export type SessionDump = readonly [
  next: number,
  rows: readonly (readonly [
    id: number,
    lastUsedMs: number,
    acknowledgedBelow: number,
    responses: readonly (readonly [sequence: number, response: PlainResponse])[],
  ])[],
];

type PlainResponse =
  | boolean
  | bigint
  | number
  | readonly [valueOrStoredBytes: Uint8Array | null | number]
  | readonly [error: ErrorName, message: string];

export function toPlain(response: KeptResponse): PlainResponse {
  if (response.kind === "stored") return [response.bytes];
  if (response.kind === "value") return [response.value ?? null];
  return response.kind === "error" ? [response.error, response.message] : response.value;
}

export function fromPlain(plain: PlainResponse): KeptResponse {
  if (typeof plain === "boolean") return { kind: "boolean", value: plain };
  if (typeof plain !== "object") return { kind: "integer", value: BigInt(plain) };
  if (plain.length === 2) return decodedError(...plain);
  const [value] = plain;
  return typeof value === "number" ? { kind: "stored", bytes: value } : copiedValue(value ?? undefined);
}

/** Throws `ProtocolError` (BAD_REQUEST) unless `dump` is a `SessionDump` within the limits. */
export function validateSessionDump(dump: unknown, sessionsMax: number, responsesMax: number): void {
  const [next, rows] = items(dump, "sessions", 2);
  number(next, "the next session id");
  const sessions = items(rows, "sessions");
  let count = 0;
  for (const row of sessions) {
    const [id, lastUsedMs, acknowledgedBelow, responses] = items(row, "a session", 4);
    number(id, "a session id");
    if (typeof lastUsedMs !== "number") throw malformed("a session's last use");
    number(acknowledgedBelow, "a session's acknowledged sequence number");
    for (const pair of items(responses, "responses")) {
      const [sequence, response] = items(pair, "a response", 2);
      number(sequence, "a sequence number");
      validateResponse(response, "a response");
      count++;
    }
  }
  if (sessions.length > sessionsMax || count > responsesMax) {
    throw new ProtocolError(
      "BAD_REQUEST",
      `${sessions.length} sessions with ${count} responses are too many`,
    );
  }
}

const number = whole(0, Number.MAX_SAFE_INTEGER);

function validateResponse(plain: unknown, path: string): void {
  if (typeof plain === "boolean" || typeof plain === "bigint" || Number.isInteger(plain)) return;
  if (Array.isArray(plain) && plain.length === 1) {
    if (plain[0] !== null && !(plain[0] instanceof Uint8Array)) number(plain[0], path);
    return;
  }
  const [error, message] = items(plain, path, 2);
  if (!Object.hasOwn(ERRORS, text(error, path))) throw malformed(path);
  text(message, path);
}

/** Checks that `value` is an array, of `length` items if given. */
function items(value: unknown, path: string, length?: number): readonly unknown[] {
  if (!Array.isArray(value) || (length !== undefined && value.length !== length)) throw malformed(path);
  return value;
}

function malformed(path: string): ProtocolError {
  return new ProtocolError("BAD_REQUEST", `malformed dump: ${path}`);
}
