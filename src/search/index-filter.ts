/** The FILTER of an index, which decides whether a key belongs to it. */
import { nameOfBytes } from "../lib/bytes.ts";
import type { Charge } from "../time/time-budget.ts";
import { chargeOfRow, isTrue as holds, type Row, valueOfText } from "./aggregate/values.ts";
import type { Definition } from "./definition.ts";
import { type Document, InvalidDocument } from "./document.ts";
import { SearchError } from "./errors.ts";

/** As in Redis, a document is left out if the filter fails, for example in a sum with a missing field. */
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
      const isNumeric = "type" in source && source.type === "NUMERIC";
      row.set(name, valueOfText(nameOfBytes(bytes), isNumeric, source.marksNumbers));
    }
    return holds(filter.expression(row, chargeOfRow(charge)));
  } catch (error) {
    if (error instanceof SearchError || error instanceof InvalidDocument) return false;
    throw error;
  }
}
