/**
 * The keys that compiled scripts have used lately, decoded to JavaScript strings on the leader
 * (`docs/internals/decisions/compiled-scripts.md`).
 *
 * A hot key is never the only copy. Each write changes the decoded value, and at once logs exactly the
 * mutations that the ordinary command would log. For example, `HINCRBY job:1 tries 1` replaces one string in
 * a `SmallHash` and logs one splice. So the leader may drop a hot key at any time, and it does so whenever
 * anything else writes the key.
 *
 * Hot keys include uncommitted writes, so only write transactions have them.
 */
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { isKeyMutation, type KeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { hasExpired } from "../deadlines.ts";
import type { EventName } from "../events.ts";
import { type KeyEntry, NO_EVENT, type Transaction } from "../transaction.ts";
import { decodeValue, HotKey, type HotValue, MISSING, OTHER } from "./hot-key.ts";
import type { HotKeyMemory } from "./hot-key-memory.ts";
import { isSmallHash, SmallHash } from "./small-hash.ts";

/** What hot keys need of their transaction. */
export interface HotKeyStore extends Transaction {
  readonly hotKeys: HotKeys | undefined;
  /**
   * Returns the key's entry even if it has expired. Returns `OTHER` if only ordinary commands may change it.
   */
  peek(hot: HotKey): KeyEntry | undefined | typeof OTHER;
  /** Whether an ordinary write in the shard reads the value that it replaces. */
  readsOldValues(shard: ShardId): boolean;
  /** Like `noteRead`, without hashing the key again. */
  noteReadOf(hot: HotKey): void;
  /** Logs a mutation of a hot key. `editedBytes` counts toward the step's limit on edited values. */
  logHot(hot: HotKey, mutation: KeyMutation, editedBytes: number): void;
}

const NAME_BYTES_MAX = 256;
/** The estimated memory of a key and of a string, besides their text. */
const KEY_OVERHEAD_BYTES = 192;
const STRING_OVERHEAD_BYTES = 64;

export class HotKeys {
  readonly transaction: HotKeyStore;
  readonly #memory: HotKeyMemory;
  readonly #nameOf: (key: Uint8Array) => string;
  readonly #byKeyspace = new Map<KeyspaceId | undefined, Map<string, HotKey>>();
  /** The mutation that a hot key is logging, which leaves the key valid. */
  #own: Mutation | undefined;

  constructor(transaction: HotKeyStore, memory: HotKeyMemory, nameOf: (key: Uint8Array) => string) {
    this.transaction = transaction;
    this.#memory = memory;
    this.#nameOf = nameOf;
  }

  /** Call it before a command, and never while one holds a key. */
  trim(): void {
    this.#memory.trim();
  }

  /** Returns the key if it is in the cache, without any check. */
  find(name: string): HotKey | undefined {
    return this.#byKeyspace.get(this.transaction.keyspace)?.get(name);
  }

  /**
   * Returns `undefined` if the key needs the ordinary commands, for example because it has expired. Throws
   * `DataError` like `Transaction.get`. Set `isBlind` if the command does not depend on the old value, so
   * that it waits for the disk no more than the ordinary command.
   */
  open(name: string, isBlind = false): HotKey | undefined {
    if (name.length > NAME_BYTES_MAX) return undefined;
    const { scope, nowMs } = this.transaction;
    const known = this.find(name);
    const hot = known ?? this.#create(name);
    scope.expectUnlocked(scope.use(hot.shard), hot.key);
    if (known === undefined) {
      if (isBlind && !this.transaction.readsOldValues(hot.shard)) return undefined;
      this.#load(hot);
    }
    return hot.value === OTHER || hasExpired(hot.deadline, nowMs) ? undefined : hot;
  }

  /** `text` may have at most `STRING_BYTES_MAX` characters. */
  putString(hot: HotKey, text: string, deadline: number, event: EventName): void {
    this.#put(hot, bytesOfName(text), deadline, false, event);
    this.#memory.add(Math.max(0, text.length - memoryOfString(hot.value)));
    hot.value = text;
  }

  /**
   * Sets fields of a key that is missing or holds a hash. Returns how many are new, or `undefined` if the
   * hash would not stay small. Nothing has changed in that case.
   */
  setFields(hot: HotKey, pairs: readonly string[], event: EventName): number | undefined {
    const hash = hot.value instanceof SmallHash ? hot.value : new SmallHash();
    if (!hash.hasRoomFor(pairs)) return undefined;
    const { shard, key } = hot;
    const { keyspace } = this.transaction;
    const before = hash.items.length;
    const splices = hash.set(pairs);
    // The transaction may refuse the edit before it logs anything. The key must not keep the edit then.
    hot.value = OTHER;
    if (splices === undefined) this.#put(hot, hash.encode(), hot.deadline, true, event);
    else {
      let unreported = event;
      for (const { offset, length, value } of splices) {
        const splice = {
          kind: "splice",
          shard,
          keyspace,
          key,
          event: unreported,
          offset,
          length,
          value,
        } as const;
        this.#edit(hot, splice, hash.bytes);
        unreported = NO_EVENT;
      }
    }
    hot.value = hash;
    this.#memory.add(memoryOf(pairs));
    return (hash.items.length - before) / 2;
  }

  /** The key must exist, and `deadline` must be in the future. */
  setDeadline(hot: HotKey, deadline: number): void {
    const { shard, key, value, deadline: indexedDeadline } = hot;
    const { keyspace } = this.transaction;
    const bytes = value instanceof SmallHash ? value.bytes : (value as string).length;
    this.#edit(
      hot,
      { kind: "setDeadline", shard, keyspace, key, event: "expire", deadline, indexedDeadline },
      bytes,
    );
    hot.deadline = deadline;
  }

  /** The key must exist. */
  delete(hot: HotKey): void {
    const { shard, key, deadline: indexedDeadline } = hot;
    const { keyspace } = this.transaction;
    this.#log(hot, { kind: "delete", shard, keyspace, key, event: "del", indexedDeadline }, 0);
    hot.value = MISSING;
    hot.deadline = 0;
  }

  notify(hot: HotKey, event: EventName): void {
    const { shard, key } = hot;
    this.#log(hot, { kind: "notify", shard, keyspace: this.transaction.keyspace, key, event }, 0);
  }

  /** Must hear of every mutation of the transaction. */
  logged(mutation: Mutation): void {
    if (this.#byKeyspace.size === 0 || mutation === this.#own) return;
    if (mutation.kind === "clear") this.clear();
    if (!isKeyMutation(mutation) || mutation.kind === "notify") return;
    const keys = this.#byKeyspace.get(mutation.keyspace);
    const hot = keys?.get(this.#nameOf(mutation.key));
    // A busy key of another type stays known as such, so that it is not read again after each write.
    if (hot !== undefined && (hot.value !== OTHER || mayBecomeHot(mutation))) keys!.delete(hot.name);
  }

  clear(): void {
    this.#byKeyspace.clear();
    this.#memory.leave(this);
  }

  #create(name: string): HotKey {
    const key = bytesOfName(name);
    return new HotKey(name, key, this.transaction.scope.shardOf(key));
  }

  #load(hot: HotKey): void {
    const { transaction } = this;
    const entry = transaction.peek(hot);
    if (entry === OTHER) hot.value = OTHER;
    else if (entry !== undefined) {
      hot.value = decodeValue(entry);
      hot.deadline = entry.expiresAt;
      hot.revision = entry.revision;
    }
    let keys = this.#byKeyspace.get(transaction.keyspace);
    if (keys === undefined) {
      keys = new Map();
      this.#byKeyspace.set(transaction.keyspace, keys);
      this.#memory.join(this);
    }
    keys.set(hot.name, hot);
    this.#memory.add(KEY_OVERHEAD_BYTES + 2 * hot.name.length + memoryOfValue(hot.value));
  }

  #put(hot: HotKey, value: Uint8Array, deadline: number, isCollection: boolean, event: EventName): void {
    const { shard, key, deadline: indexedDeadline } = hot;
    const { keyspace, revision } = this.transaction;
    this.#log(
      hot,
      { kind: "put", shard, keyspace, key, event, value, deadline, isCollection, indexedDeadline },
      0,
    );
    hot.deadline = deadline;
    hot.revision = revision;
  }

  /** The value's `bytes` count as edited only at the key's first write in a transaction. */
  #edit(hot: HotKey, mutation: KeyMutation, bytes: number): void {
    const { revision } = this.transaction;
    this.#log(hot, mutation, hot.revision === revision ? 0 : bytes);
    hot.revision = revision;
  }

  #log(hot: HotKey, mutation: KeyMutation, editedBytes: number): void {
    this.#own = mutation;
    this.transaction.logHot(hot, mutation, editedBytes);
  }
}

/** Only the writes of a group's leader have hot keys. Reads and the coordinator do not. */
export function hotKeysOf(transaction: Transaction): HotKeys | undefined {
  return (transaction as Partial<HotKeyStore>).hotKeys;
}

function mayBecomeHot(mutation: KeyMutation): boolean {
  if (mutation.kind !== "put") return mutation.kind === "delete";
  return !mutation.isCollection || isSmallHash(mutation.value);
}

function memoryOfValue(value: HotValue): number {
  return value instanceof SmallHash ? memoryOf(value.items) : memoryOfString(value);
}

function memoryOfString(value: HotValue): number {
  return typeof value === "string" ? value.length : 0;
}

function memoryOf(strings: readonly string[]): number {
  let bytes = 0;
  for (const { length } of strings) bytes += STRING_OVERHEAD_BYTES + length;
  return bytes;
}
