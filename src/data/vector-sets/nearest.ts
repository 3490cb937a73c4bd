/** Finds the elements of a vector set that are nearest to a vector. */
import { compareBytes, nameOfBytes } from "../../lib/bytes.ts";
import { Heap } from "../../lib/heap.ts";
import { HELD_ITEM_BYTES } from "../work-meter.ts";
import { decodeElement, type Element, type VectorSet } from "./vector-set.ts";
import { distanceFrom } from "./vectors.ts";

/** Gets attributes with one character for each byte. With `isHurried`, a slow test gives `undefined`. */
export type Filter = (attributes: string, isHurried?: boolean) => boolean | undefined;

export interface Query {
  /** In the stored form. */
  readonly vector: Uint8Array;
  readonly count: number;
  readonly distanceMax: number;
  readonly filter?: Filter | undefined;
  /** Whether the search must miss no neighbor. */
  readonly isExact: boolean;
}

export interface Neighbor {
  readonly name: Uint8Array;
  readonly row: number;
  readonly distance: number;
}

/** What a node keeps in memory so that a search need not read every row. */
export interface VectorCodes {
  /** Lets `nearest` read the rows that may be among the nearest. `name` identifies the key on this node. */
  search(name: string, nearest: Nearest): Generator<void, void>;
}

/** One search. Elements at the same distance are ordered by their names. */
export class Nearest {
  readonly set: VectorSet;
  readonly query: Query;
  /** No element that is further away can be among the nearest. */
  limit: number;
  readonly #distanceOf: (vector: Uint8Array) => number;
  readonly #found = new Heap<Neighbor>((a, b) => b.distance - a.distance || compareBytes(b.name, a.name));

  constructor(set: VectorSet, query: Query) {
    this.set = set;
    this.query = query;
    this.limit = query.distanceMax;
    this.#distanceOf = distanceFrom(query.vector, set.settings);
  }

  read(row: number): void {
    this.#offer(row, this.set.at(row));
  }

  *readAll(from: number, to: number): Generator<void, void> {
    for (let row = from, rows = this.set.rows(from, to); rows.next(); row++)
      yield this.#offer(row, decodeElement(rows.value(), this.set.settings)!);
  }

  /** The nearest comes first. */
  *take(): Generator<void, Neighbor[]> {
    const neighbors: Neighbor[] = [];
    while (this.#found.size > 0) yield void neighbors.push(this.#found.takeTop()!);
    return neighbors.reverse();
  }

  #offer(row: number, { name, vector, attributes }: Element): void {
    const { work } = this.set.collection;
    const { count, filter } = this.query;
    const found = this.#found;
    work.chargeBytes(4 * this.set.settings.dimensions);
    const distance = this.#distanceOf(vector);
    if (distance > this.limit || filter?.(nameOfBytes(attributes)) === false) return;
    found.add({ name: name.slice(), row, distance });
    work.hold(name.length + (found.size > count ? -found.takeTop()!.name.length : 2 * HELD_ITEM_BYTES));
    if (found.size === count) this.limit = found.top!.distance;
  }
}
