import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import { lockHashOf } from "../../protocol/log/batch-commands.ts";
import { equalBytes, nameOfBytes } from "../lib/bytes.ts";

export interface PlacedKey {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
  readonly key: Uint8Array;
}

/**
 * A map of items by their key. It goes by the hash of the key, because a string for each key would take a
 * fifth of the time of a batch. Only keys whose hash is taken get a string, so chosen collisions cannot make
 * it slow.
 */
export class KeyMap<Item extends PlacedKey> {
  readonly #items = new Map<number | string, Item>();

  get size(): number {
    return this.#items.size;
  }

  /** In the order in which their keys were first set. */
  values(): MapIterator<Item> {
    return this.#items.values();
  }

  get(placed: PlacedKey): Item | undefined {
    const item = this.#items.get(lockHashOf(placed.key));
    return item === undefined || isSameKey(item, placed) ? item : this.#items.get(nameOf(placed));
  }

  /** Returns the item that it replaces. */
  set(item: Item): Item | undefined {
    const hash = lockHashOf(item.key);
    const first = this.#items.get(hash);
    const name = first === undefined || isSameKey(first, item) ? hash : nameOf(item);
    const replaced = name === hash ? first : this.#items.get(name);
    this.#items.set(name, item);
    return replaced;
  }
}

function isSameKey(a: PlacedKey, b: PlacedKey): boolean {
  return a.shard === b.shard && a.keyspace === b.keyspace && (a.key === b.key || equalBytes(a.key, b.key));
}

function nameOf({ shard, keyspace, key }: PlacedKey): string {
  return `${shard} ${keyspace} ${nameOfBytes(key)}`;
}
