import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import type { DecodedCollection, DraftKeeper } from "../../data/decoded-collection.ts";
import type { DraftCache } from "../../data/draft-cache.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";
import type { KeyNames } from "./key-names.ts";

/** What a read may know of the drafts. */
export type AppliedDrafts = Pick<Drafts, "findApplied">;

/**
 * Finds the drafts of one overlay by their keys. Drafts include uncommitted writes, so read-only requests
 * may use only `findApplied`.
 *
 * The node's `DraftCache` refers to this object through the drafts. So this object must not refer to its
 * group, which would stay in memory after its removal.
 */
export class Drafts implements DraftKeeper {
  /** The highest revision of a draft that was dropped while its key stayed. The overlay resets it. */
  lostRevision = 0;
  /**
   * The writes up to this revision are no longer pending. The group's own revision does not prove that: a
   * deposed leader may install a snapshot in which other writes have the revisions of its pending ones.
   */
  appliedRevision = 0;
  readonly #cache: DraftCache;
  readonly #names: KeyNames;
  /** By keyspace shard and name. A node may have a thousand groups, most of which never have a draft. */
  #shards: Map<number, Map<string, DecodedCollection>> | undefined;

  constructor(cache: DraftCache, names: KeyNames) {
    this.#cache = cache;
    this.#names = names;
  }

  /** The result may have expired, or hold edits that were not saved. */
  find(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): DecodedCollection | undefined {
    return this.#shards?.get(keyspaceShardOf(shard, keyspace))?.get(this.#names.of(key));
  }

  /** Like `find`, but only a draft without pending writes. */
  findApplied(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    key: Uint8Array,
  ): DecodedCollection | undefined {
    // `#names` would keep the key of the last read, and so its whole request, in memory.
    const draft = this.#shards?.get(keyspaceShardOf(shard, keyspace))?.get(nameOfBytes(key));
    return draft !== undefined && draft.revision <= this.appliedRevision ? draft : undefined;
  }

  /** Makes `draft` the draft of the key. Call it again after each save, which may change the draft's size. */
  keep(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array, draft: DecodedCollection): void {
    if (draft.keeper === undefined) {
      draft.keeper = this;
      draft.keyspaceShard = keyspaceShardOf(shard, keyspace);
      draft.name = this.#names.of(key);
      this.#shards ??= new Map();
      let byName = this.#shards.get(draft.keyspaceShard);
      if (byName === undefined) {
        byName = new Map();
        this.#shards.set(draft.keyspaceShard, byName);
      }
      const damaged = byName.get(draft.name);
      if (damaged !== undefined) this.#cache.drop(damaged);
      byName.set(draft.name, draft);
    }
    this.#cache.add(draft.root, draft);
  }

  lose(draft: DecodedCollection): void {
    this.#shards!.get(draft.keyspaceShard)!.delete(draft.name);
    draft.keeper = undefined;
    if (!draft.isReplaced) this.lostRevision = Math.max(this.lostRevision, draft.revision);
  }

  /**
   * Follows a mutation that no draft has made itself, as with DEL or EXPIRE. Returns the draft that now
   * includes the mutation, if there is one.
   */
  follow(mutation: Mutation, revision: number): DecodedCollection | undefined {
    const byName = this.#shards?.get(keyspaceShardOf(mutation.shard, mutation.keyspace));
    if (byName === undefined || byName.size === 0 || mutation.kind === "notify") return undefined;
    if (mutation.kind === "clear") for (const draft of byName.values()) this.#replace(draft);
    const draft = isKeyMutation(mutation) ? byName.get(this.#names.of(mutation.key)) : undefined;
    if (draft === undefined) return undefined;
    if (mutation.kind === "setDeadline") {
      // Many applications renew the deadline with each write.
      draft.deadline = mutation.deadline;
      draft.revision = revision;
      return draft;
    }
    if (mutation.kind === "splice") this.#cache.drop(draft);
    else this.#replace(draft);
    return undefined;
  }

  /** Drops the draft of a mutation's key. A draft is edited in place, so it cannot be rolled back. */
  undo(mutation: Mutation): void {
    const draft = isKeyMutation(mutation) && this.find(mutation.shard, mutation.keyspace, mutation.key);
    if (draft) this.#cache.drop(draft);
  }

  clear(): void {
    for (const byName of this.#shards?.values() ?? [])
      for (const draft of byName.values()) this.#cache.drop(draft);
    this.#shards = undefined;
  }

  #replace(draft: DecodedCollection): void {
    draft.isReplaced = true;
    this.#cache.drop(draft);
  }
}
