/** Estimates the sizes of keys without reading them, so that a DUMP holds no surprise. */
import { isModuleType, KEY_TYPE_ROWS, keyTypeNamed } from "../../../protocol/key-types.ts";
import { type Words, wordsOf } from "../import/follow/units.ts";
import type { Store } from "./store.ts";

export interface Sizes {
  /** By key; 0 for a missing one. */
  readonly bytes: readonly number[];
  /** A store has refused MEMORY USAGE, so the sizes may be far too low. */
  readonly isRough: boolean;
}

const BATCH_BYTES = 4 * 1024 * 1024;
/** Without MEMORY USAGE: the assumed size of an element, and that of a key without a length. */
const ELEMENT_BYTES = 64;
const OTHER_BYTES = 16 * 1024;
const MEMORY_USAGE = wordsOf("MEMORY", "USAGE");

/** The largest memory that each key takes in one of `stores`. */
export async function sizesOf(stores: readonly Store[], database: number, keys: Words): Promise<Sizes> {
  let isRough = false;
  const measure = async (store: Store): Promise<number[]> => {
    const replies = (await store.ask(database, keys, [MEMORY_USAGE])).flat();
    if (!replies.some((reply) => reply instanceof Error)) return replies.map(Number);
    isRough = true;
    return roughSizesOf(store, database, keys);
  };
  const sizes = await Promise.all(stores.map(measure));
  return { bytes: keys.map((_, at) => Math.max(...sizes.map((ofStore) => ofStore[at]!))), isRough };
}

async function roughSizesOf(store: Store, database: number, keys: Words): Promise<number[]> {
  const types = (await store.ask(database, keys, [wordsOf("TYPE")])).flat();
  const sizes = types.map((type): number => (type === "none" || type === null ? 0 : OTHER_BYTES));
  for (const [type, indexes] of Map.groupBy(keys.keys(), (at) => keyTypeNamed(String(types[at])))) {
    const command =
      type === "string" ? "STRLEN" : type && !isModuleType(type) && KEY_TYPE_ROWS[type].lengthCommand;
    if (!command) continue;
    const lengths = await store.ask(
      database,
      indexes.map((at) => keys[at]!),
      [wordsOf(command)],
    );
    for (const [position, at] of indexes.entries())
      sizes[at] = (type === "string" ? 1 : ELEMENT_BYTES) * (Number(lengths[position]![0]) || 0);
  }
  return sizes;
}

/** Divides small keys into batches for `readSmall`, so that their values fit into memory. */
export function* inBatches<Item extends { readonly bytes: number }>(
  items: readonly Item[],
): Generator<Item[], void> {
  for (let from = 0, to = 0; from < items.length; from = to) {
    for (let bytes = 0; to < items.length && bytes < BATCH_BYTES; to++) bytes += items[to]!.bytes;
    yield items.slice(from, to);
  }
}
