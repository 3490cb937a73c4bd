/** The memory of a key or prefix besides its name, and of each client that tracks it. */
const KEY_BYTES = 300;
const ITEM_BYTES = 100;

export function bytesOfPrefix(prefix: string): number {
  return KEY_BYTES + ITEM_BYTES + prefix.length;
}

/**
 * Which clients may have cached which keys. Names have one character for each byte. As in Redis, the database
 * plays no part.
 */
export class TrackingTable<Client> {
  /** The memory of all keys. */
  bytes = 0;
  /** The number of pairs of a key and a client. */
  itemCount = 0;
  /** The oldest key comes first. */
  readonly #keys = new Map<string, Set<Client>>();
  readonly #keysOf = new Map<Client, Set<string>>();
  readonly #prefixes = new Map<string, Set<Client>>();
  /** By length: the number of prefixes. */
  readonly #prefixLengths = new Map<number, number>();
  /** Kept between evictions, because a new iterator would pass all deleted entries again. */
  #oldest: Iterator<string> | undefined;
  #removalsSinceEviction = 0;

  get keyCount(): number {
    return this.#keys.size;
  }

  get prefixCount(): number {
    return this.#prefixes.size;
  }

  /** The client's part of `bytes`, in proportion to its keys. */
  bytesOf(client: Client): number {
    const count = this.#keysOf.get(client)?.size ?? 0;
    return count === 0 ? 0 : Math.round((this.bytes * count) / this.itemCount);
  }

  has(key: string, client: Client): boolean {
    return this.#keys.get(key)?.has(client) === true;
  }

  add(key: string, client: Client): void {
    if (this.has(key, client)) return;
    this.#count(key, 1, addTo(this.#keys, key, client));
    addTo(this.#keysOf, client, key);
  }

  remove(key: string, client: Client): void {
    if (!this.has(key, client)) return;
    this.#count(key, -1, removeFrom(this.#keys, key, client));
    removeFrom(this.#keysOf, client, key);
    // An iterator that does not advance keeps every earlier version of the table in memory.
    if (++this.#removalsSinceEviction > this.#keys.size) this.#oldest = undefined;
  }

  removeKeysOf(client: Client): void {
    for (const key of this.#keysOf.get(client) ?? []) this.remove(key, client);
  }

  addPrefix(prefix: string, client: Client): void {
    if (addTo(this.#prefixes, prefix, client)) this.#countLength(prefix, 1);
  }

  removePrefix(prefix: string, client: Client): void {
    if (removeFrom(this.#prefixes, prefix, client)) this.#countLength(prefix, -1);
  }

  /** Visits the clients that have read the key, and those with a prefix of it. */
  forEachClient(key: string, visit: (client: Client) => void): void {
    this.#keys.get(key)?.forEach(visit);
    for (const length of this.#prefixLengths.keys())
      if (length <= key.length) this.#prefixes.get(key.slice(0, length))?.forEach(visit);
  }

  /** Calls `evict` for each client of the oldest key; it must remove the key. The table must have a key. */
  evictOldest(evict: (key: string, client: Client) => void): void {
    const oldest = this.#oldest ?? this.#keys.keys();
    const key: string = oldest.next().value;
    for (const client of this.#keys.get(key)!) evict(key, client);
    this.#oldest = oldest;
    this.#removalsSinceEviction = 0;
  }

  #count({ length }: string, change: number, isOnlyClient: boolean): void {
    this.itemCount += change;
    // Each client may have its own copy of the name.
    this.bytes += change * (ITEM_BYTES + length + (isOnlyClient ? KEY_BYTES : 0));
  }

  #countLength({ length }: string, change: number): void {
    const count = (this.#prefixLengths.get(length) ?? 0) + change;
    if (count === 0) this.#prefixLengths.delete(length);
    else this.#prefixLengths.set(length, count);
  }
}

/** Returns whether the key is new. */
function addTo<Key, Member>(sets: Map<Key, Set<Member>>, key: Key, member: Member): boolean {
  const set = sets.get(key);
  if (set === undefined) sets.set(key, new Set([member]));
  else set.add(member);
  return set === undefined;
}

/** Returns whether the member was the last one of the key. */
function removeFrom<Key, Member>(sets: Map<Key, Set<Member>>, key: Key, member: Member): boolean {
  const set = sets.get(key);
  return set?.delete(member) === true && set.size === 0 && sets.delete(key);
}
