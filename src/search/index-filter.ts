/** The FILTER of an index, which decides whether a key belongs to it. */
import { nameOfBytes } from "../lib/bytes.ts";
import type { Charge } from "../time/time-budget.ts";
import { chargeOfRow, isTrue as holds, type Row } from "./aggregate/values.ts";
import type { Definition, Field } from "./definition.ts";
import { type Document, InvalidDocument } from "./document.ts";
import { SearchError } from "./errors.ts";
import { numberOf } from "./words.ts";

/** As in Redis, a document is left out if the filter fails, for example in a sum with a missing field. */
export function passesFilter(
  { filter, grammar }: Definition,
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
      const isNumber =
        "type" in source &&
        (source.type === "NUMERIC" || (grammar === 2 && isBoolean(document, source, text)));
      row.set(name, isNumber ? (numberOf(text) ?? text) : text);
    }
    return holds(filter.expression(row, chargeOfRow(charge)));
  } catch (error) {
    if (error instanceof SearchError || error instanceof InvalidDocument) return false;
    throw error;
  }
}

/** A boolean of JSON is 0 or 1 in a reply, but its tag is a word. */
function isBoolean(document: Document, field: Field, text: string): boolean {
  return field.type === "TAG" && (text === "0" || text === "1") && document.valuesOf(field)[0]!.length > 1;
}
