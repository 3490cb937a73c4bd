import type { Keyspace } from "../../../../protocol/messages.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";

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

/** The keys that one connection watches, each of them once. */
export class WatchList {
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
    if (this.#byName.get(name)?.token === undefined) this.#byName.set(name, { database, key, token });
  }

  clear(): void {
    this.#byName.clear();
  }
}
