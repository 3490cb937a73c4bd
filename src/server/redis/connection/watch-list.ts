import type { Keyspace } from "../../../../protocol/messages.ts";
import { ownedPart } from "../../../../protocol/uint8-array.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import { NO_KEY } from "../../../redis/key-specs.ts";

export interface WatchedKey {
  /** `undefined`: the default keyspace. */
  readonly database: Keyspace | undefined;
  readonly key: Uint8Array;
  /**
   * The watch token from the key's shard. `undefined`: WATCH failed, so the key counts as changed unless it
   * is watched again.
   */
  readonly token: Uint8Array | undefined;
}

/** The memory of a watched key on this node, besides two copies of the key. */
const ENTRY_BYTES = 400;

export function bytesOfWatch(key: Uint8Array): number {
  return ENTRY_BYTES + 2 * key.length;
}

/** The keys that one connection watches, each of them once. */
export class WatchList {
  bytes = 0;
  readonly #byName = new Map<string, WatchedKey>();

  get size(): number {
    return this.#byName.size;
  }

  get all(): WatchedKey[] {
    return [...this.#byName.values()];
  }

  /** A key keeps its first token, so that EXEC also notices a change between two WATCH commands. */
  add(database: Keyspace | undefined, key: Uint8Array, token: Uint8Array | undefined): void {
    const name = `${database?.id} ${nameOfBytes(key)}`;
    const known = this.#byName.get(name);
    if (known === undefined) this.bytes += bytesOfWatch(key);
    if (known?.token === undefined) this.#byName.set(name, { database, key: ownedPart(key), token });
  }

  /** Makes the next EXEC fail, without remembering the keys whose WATCH has failed. */
  abandon(): void {
    this.#byName.set("", { database: undefined, key: NO_KEY, token: undefined });
  }

  clear(): void {
    this.#byName.clear();
    this.bytes = 0;
  }
}
