import { compareBytes } from "../../lib/bytes.ts";
import { firstHead, keyHead, orderByPrefix } from "../key-heads.ts";
import { endsBefore } from "../key-range.ts";
import type { Table } from "./table.ts";

/**
 * Disjoint tables in key order: a table of level 0, or all of a deeper level. Immutable.
 *
 * Each read begins with a search for the table that can have its key. It uses the heads of the tables' bounds
 * (`key-heads.ts`): comparing whole keys would take a fifth of the time of a get that finds nothing.
 */
export class SortedRun {
  readonly level: number;
  readonly tables: readonly Table[];
  readonly #prefix: Uint8Array;
  readonly #smallest: Int32Array;
  readonly #largest: Int32Array;

  /** `tables` must not be empty. */
  constructor(level: number, tables: readonly Table[]) {
    this.level = level;
    this.tables = tables;
    const first = tables[0]!.meta.smallestKey;
    const last = tables.at(-1)!.meta.largestKey;
    let prefix = 0;
    while (prefix < first.length && first[prefix] === last[prefix]) prefix++;
    this.#prefix = first.slice(0, prefix);
    const headOf = (key: Uint8Array): number => keyHead(key, prefix, key.length);
    this.#smallest = Int32Array.from(tables, ({ meta }) => headOf(meta.smallestKey));
    this.#largest = Int32Array.from(tables, ({ meta }) => headOf(meta.largestKey));
  }

  /** The only table that can have `key`. */
  tableOf(key: Uint8Array): Table | undefined {
    const prefix = this.#prefix;
    if (orderByPrefix(prefix, 0, prefix.length, key) !== 0) return undefined;
    const head = keyHead(key, prefix.length, key.length);
    const index = this.#search(key, head);
    if (index === this.tables.length) return undefined;
    const table = this.tables[index]!;
    const smallest = this.#smallest[index]!;
    const begins = smallest === head ? compareBytes(table.meta.smallestKey, key) <= 0 : smallest < head;
    return begins ? table : undefined;
  }

  /** The index of the first table that does not end before `key`; the number of tables if there is none. */
  firstNotBelow(key: Uint8Array): number {
    const prefix = this.#prefix;
    const order = orderByPrefix(prefix, 0, prefix.length, key);
    if (order !== 0) return order < 0 ? 0 : this.tables.length;
    return this.#search(key, keyHead(key, prefix.length, key.length));
  }

  /** As `firstNotBelow`, for a key that begins with the prefix. */
  #search(key: Uint8Array, head: number): number {
    const largest = this.#largest;
    let low = firstHead(largest, 0, largest.length, head);
    while (low < largest.length && largest[low] === head && endsBefore(this.tables[low]!.meta, key)) low++;
    return low;
  }
}
