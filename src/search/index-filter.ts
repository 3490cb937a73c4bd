/** The FILTER of an index, which decides whether a key belongs to it. */
import { nameOfBytes } from "../lib/bytes.ts";
import type { Charge } from "../time/time-budget.ts";
import { chargeOfRow, isTrue as holds, type Row } from "./aggregate/values.ts";
import type { Definition } from "./definition.ts";
import { type Document, InvalidDocument } from "./document.ts";
import { SearchError } from "./errors.ts";
import { numberOf } from "./words.ts";

/** As in Redis, a document for which the filter fails, for example because it lacks a field, is left out. */
export function passesFilter(
  { filter }: Definition,
  key: Uint8Array,
  document: Document,
  charge: Charge,
): boolean {
  if (filter === undefined) return true;
  try {
    const row: Row = new Map([["__key", nameOfBytes(key)]]);
    for (const [name, source] of filter.sources) {
      const bytes = document.replyValue(source);
      if (bytes === undefined) continue;
      const text = nameOfBytes(bytes);
      row.set(name, "type" in source && source.type === "NUMERIC" ? (numberOf(text) ?? text) : text);
    }
    return holds(filter.expression(row, chargeOfRow(charge)));
  } catch (error) {
    if (error instanceof SearchError || error instanceof InvalidDocument) return false;
    throw error;
  }
}
