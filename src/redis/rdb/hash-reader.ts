/**
 * Reads hashes whose fields may have deadlines. Times are milliseconds since the Unix epoch.
 *
 * | type | written by | content |
 * |---|---|---|
 * | 22 | Valkey 9 | a count; for each field its name, its value, and its deadline in 8 bytes, or -1 |
 * | 22 | release candidates of Redis 7.4 | a count; for each field its deadline or 0, its name and its value |
 * | 23 | release candidates of Redis 7.4 | a listpack with the name, the value, and the deadline or 0 of each field |
 * | 24 | Redis 7.4 | a base time in 8 bytes, and then as 22, but each deadline is stored as 1 + its distance from the base |
 * | 25 | Redis 7.4 | the earliest deadline in 8 bytes, and then as 23 |
 */
import { FIELD_DEADLINE_MS_MAX } from "../commands/field-options.ts";
import { readSigned } from "./byte-source.ts";
import { bytesOf, listpackItems } from "./listpack.ts";
import type { RdbInput } from "./primitives.ts";
import { malformed, RDB_TYPE, type RdbField } from "./value.ts";

export const TIME_BYTES = 8;
const VALKEY_NO_DEADLINE = -1;

export function* fieldsWithDeadlines(
  input: RdbInput,
  type: number,
  isValkey: boolean,
): Generator<RdbField, void> {
  const time = (): number => Number(readSigned(input.source, TIME_BYTES));
  const baseMs = type >= RDB_TYPE.hashWithDeadlines ? time() : 1;
  if (type === RDB_TYPE.earlyHashListpackWithDeadlines || type === RDB_TYPE.hashListpackWithDeadlines)
    return yield* packedFields(input.string());
  const count = input.count();
  if (count === 0) malformed("the collection is empty");
  for (let i = 0; i < count; i++) {
    if (isValkey) {
      const [name, value, deadlineMs] = [input.string(), input.string(), time()];
      yield deadlineMs === VALKEY_NO_DEADLINE ? [name, value] : [name, value, checked(deadlineMs)];
    } else {
      const stored = input.count();
      const [name, value] = [input.string(), input.string()];
      yield stored === 0 ? [name, value] : [name, value, checked(baseMs + stored - 1)];
    }
  }
}

function* packedFields(listpack: Uint8Array): Generator<RdbField, void> {
  const items = listpackItems(listpack);
  const next = () => items.next().value ?? malformed("the last field is incomplete");
  let isEmpty = true;
  for (const first of items) {
    isEmpty = false;
    const [name, value, stored] = [bytesOf(first), bytesOf(next()), next()];
    if (stored instanceof Uint8Array) malformed("the deadline of a field is not a number");
    yield Number(stored) === 0 ? [name, value] : [name, value, checked(Number(stored))];
  }
  if (isEmpty) malformed("the collection is empty");
}

function checked(deadlineMs: number): number {
  return deadlineMs < 0 ? malformed("the deadline of a field is negative") : fieldDeadlineOf(deadlineMs);
}

/**
 * Limits a time to the range of `RdbField`. Valkey has deadlines of 63 bits, and Redis takes 0 for "none".
 */
export function fieldDeadlineOf(deadlineMs: number): number {
  return Math.min(Math.max(1, deadlineMs), FIELD_DEADLINE_MS_MAX);
}
