import type { SearchIndex } from "../../../protocol/client/search-indexes.ts";
import type { KeyMutation } from "../../../protocol/log/mutations.ts";
import { definitionOf } from "../../search/definition.ts";
import { FilterIndex, type IndexedFilter } from "../feed/filter-index.ts";

/** Finds the indexes that cover a key, in a time that does not grow with the number of indexes. */
export class IndexPrefixes {
  /** The owner of a filter is the id of its index. */
  readonly #filters = new FilterIndex<string>();
  readonly #filtersById = new Map<string, readonly IndexedFilter<string>[]>();

  /** Replaces the known indexes. Returns the new ones, and the ids of those that are gone. */
  replace(indexes: readonly SearchIndex[]): {
    readonly added: readonly SearchIndex[];
    readonly removed: readonly string[];
  } {
    const ids = new Set(indexes.map(({ id }) => id));
    const removed = [...this.#filtersById.keys()].filter((id) => !ids.has(id));
    for (const id of removed) {
      for (const filter of this.#filtersById.get(id)!) this.#filters.delete(filter);
      this.#filtersById.delete(id);
    }
    const added = indexes.filter(({ id }) => !this.#filtersById.has(id));
    for (const index of added) {
      const add = (key: Uint8Array): IndexedFilter<string> =>
        this.#filters.add(index.keyspace, { key, isPrefix: true }, index.id);
      this.#filtersById.set(index.id, definitionOf(index).keyPrefixes.map(add));
    }
    return { added, removed };
  }

  /** Calls `visit` once with the id of each index that has a prefix of the key. */
  match({ keyspace, key }: KeyMutation, visit: (id: string) => void): void {
    this.#filters.match(keyspace, key, visit);
  }
}
