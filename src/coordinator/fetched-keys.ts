import {
  type Found,
  isKeyNeed,
  type KeyNeed,
  type Need,
  type Room,
} from "../../protocol/client/participant-requests.ts";
import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import { BATCH_REVISIONS } from "../../protocol/log/batch-commands.ts";
import type { ErrorResponse } from "../../protocol/messages.ts";
import { type ShardRange, shardsIn } from "../../protocol/shard-range.ts";
import { usageOf } from "../data/collection-header.ts";
import type { DraftCache } from "../data/draft-cache.ts";
import { TransactionAborted } from "../data/errors.ts";
import { fieldExpiryOf, mayExpireBetween } from "../data/field-expiry.ts";
import type { KeyEntry, KeyRange, ScanPage } from "../data/transaction.ts";
import { nameOfBytes } from "../lib/bytes.ts";
import { keyspaceShardOf } from "../replica/state/keyspace-shards.ts";
import type { FullShards } from "../replica/write/size-change.ts";
import type { StoredKeys } from "../replica/write/stored-keys.ts";
import { FetchedCollection, readWhole } from "./fetched-collection.ts";
import { FetchedScans } from "./fetched-scans.ts";
import { KeyMap, type PlacedKey } from "./key-map.ts";
import { Misses } from "./misses.ts";

type Place = Pick<Need, "shard" | "keyspace">;

interface FetchedKey extends PlacedKey {
  /** It may have expired. */
  readonly entry: KeyEntry | undefined;
  /** The tokens of WATCH that were valid when the key was locked. */
  readonly validTokens: ReadonlySet<string> | undefined;
  /** How often the time of the batch had been set when the key was fetched. */
  readonly timeChanges: number;
}

/** A batch that has fetched this much fetches only the pages that its runs have missed. */
const READ_AHEAD_BYTES_MAX = 32 * 1024 * 1024;
/** What a key or a page counts besides its bytes. */
const ITEM_BYTES = 128;
/** Once a batch has fetched this much, it fetches a string or document only after a run has missed it. */
const EAGER_BYTES_MAX = 16 * 1024 * 1024;
/**
 * The fields of a hash stop counting for `expiresUntil` once the time was set this often after its fetch.
 * They may expire every millisecond, and a step whose keys or scans depend on the time would then never end.
 */
const FIELD_TIME_CHANGES_MAX = 4;

type FoundHead = Extract<Found, { kind: "head" | "documentHead" }>;

/** A locked string or document whose value was not fetched. Reading the value is a miss. */
class KeyHead implements KeyEntry {
  readonly isCollection: boolean;
  readonly lacksValue = true;
  readonly expiresAt: number;
  readonly revision: number;
  readonly #need: KeyNeed;
  readonly #miss: (need: Need) => never;

  constructor(need: KeyNeed, found: FoundHead, miss: (need: Need) => never) {
    this.isCollection = found.kind === "documentHead";
    this.expiresAt = found.expiresAt;
    this.revision = found.revision;
    this.#need = need;
    this.#miss = miss;
  }

  get needOfValue(): Need {
    return { ...this.#need, kind: "key", tokens: [] };
  }

  get value(): Uint8Array {
    return this.#miss(this.needOfValue);
  }
}

/**
 * The locked keys of a batch, below the overlay of its writes. Commands cannot wait for the network, so each
 * read returns at once: an unfetched key counts as missing, and an unfetched value, page or scan fails.
 * `misses` records both, and the batch then fetches them.
 */
export class FetchedKeys implements StoredKeys {
  readonly spansGroups = true;
  readonly revision = BATCH_REVISIONS;
  /** So a write reads the key that it replaces, and thereby locks it. */
  readonly withDependents = { has: (): boolean => true };
  readonly shards: ShardRange;
  readonly draftCache: DraftCache;
  /** Those of the current run. */
  misses = new Misses(0);
  /** Once it is set, a miss aborts its step with this message. */
  exhausted: string | undefined;
  bytes = 0;
  /** The size of the pages that runs have read. */
  usedBytes = 0;
  /**
   * A group counts each key that it returns as used. If the batch has a request with NO-TOUCH, it asks the
   * groups not to, and collects here the keys that do count.
   */
  readonly touched: KeyNeed[] | undefined;
  /**
   * By keyspace with a size limit: the least room among the groups from which the batch has fetched a key,
   * except those that must not grow.
   */
  readonly #roomBytes = new Map<KeyspaceId | undefined, number>();
  /** By keyspace: the shards of fetched keys whose groups are full. */
  readonly #fullShards = new Map<KeyspaceId | undefined, Map<ShardId, { mayGrow: boolean }>>();
  /** The time of the batch, for scans. */
  #nowMs = 0;
  #timeChanges = 0;
  /** How many rounds have missed pages, and values. */
  #pageRounds = 0;
  #valueRounds = 0;
  #hasHeads = false;
  readonly #miss = (need: Need): never => this.#missing(need).fail(need);
  readonly #keys = new KeyMap<FetchedKey>();
  readonly #collections = new Map<string, FetchedCollection>();
  readonly #scans = new Map<string, FetchedScans>();
  /** By `nameOf`: the errors for the items that their groups cannot read. */
  readonly #unreadable = new Map<string, ErrorResponse>();
  /** By `keyspaceShardOf`. */
  readonly #lockedShards = new Set<number>();

  constructor(shards: ShardRange, draftCache: DraftCache, isNoTouch = false) {
    this.touched = isNoTouch ? [] : undefined;
    this.shards = shards;
    this.draftCache = draftCache;
  }

  /** Fetched scans hold the keys that were alive at the former time. */
  setTime(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#timeChanges++;
    this.#scans.clear();
  }

  /** Whether a key or field that is alive at the time of the batch may have expired at `laterMs`. */
  expiresUntil(laterMs: number): boolean {
    for (const { entry, timeChanges } of this.#keys.values()) {
      if (entry === undefined) continue;
      if (entry.expiresAt > this.#nowMs && entry.expiresAt <= laterMs) return true;
      if (this.#timeChanges - timeChanges >= FIELD_TIME_CHANGES_MAX) continue;
      if (mayExpireBetween(fieldExpiryOf(entry), this.#nowMs, laterMs)) return true;
    }
    return false;
  }

  /** How many bytes the batch may add to a keyspace, outside the shards that must not grow. */
  roomIn(keyspace: KeyspaceId | undefined): number {
    return this.#roomBytes.get(keyspace) ?? Number.POSITIVE_INFINITY;
  }

  fullShardsIn(keyspace: KeyspaceId | undefined): FullShards | undefined {
    return this.#fullShards.get(keyspace);
  }

  noteRoom({ shard, keyspace }: Need, { kind, bytes }: Room): void {
    const mayGrow = bytes > 0;
    if (mayGrow) this.#roomBytes.set(keyspace, Math.min(bytes, this.roomIn(keyspace)));
    if (mayGrow && kind === "room") return;
    this.#fullShards.set(keyspace, (this.#fullShards.get(keyspace) ?? new Map()).set(shard, { mayGrow }));
  }

  has(need: Need): boolean {
    switch (need.kind) {
      case "head":
        return this.#keys.get(need) !== undefined;
      case "key": {
        const fetched = this.#keys.get(need);
        return fetched !== undefined && !fetched.entry?.lacksValue;
      }
      case "shard":
        return this.#lockedShards.has(keyspaceShardOf(need.shard, need.keyspace));
      case "page":
        return this.#collectionOf(need, need.id).pages.has(need.page);
      case "scan":
        return this.#scansOf(need, need.keysOnly).has(need.start);
    }
  }

  /**
   * Whether a run's result is still valid, now that the batch has fetched the data that the run lacked. The
   * run assumed that each unfetched key was missing, and that its keyspace had `roomBytes` of room. The
   * result is valid if these guesses were right, its other needs are fetched, and no command failed for lack
   * of data.
   */
  confirms({ guesses, others, errors, roomBytes }: Misses): boolean {
    if (errors > 0 || !others.every((need) => this.has(need))) return false;
    return guesses.values().every((need) => {
      const fetched = this.#keys.get(need);
      if (fetched === undefined || fetched.entry !== undefined) return false;
      return this.roomIn(need.keyspace) >= roomBytes && !this.fullShardsIn(need.keyspace)?.has(need.shard);
    });
  }

  /** What to ask a participant for. */
  orHead(need: Need): Need {
    const isDeferred =
      this.bytes > EAGER_BYTES_MAX && need.kind === "key" && this.#keys.get(need) === undefined;
    return isDeferred ? { ...need, kind: "head" } : need;
  }

  /** Keeps the bytes of `found`. */
  add(need: Need, found: Found): void {
    if (isKeyNeed(need) && "unchanged" in found) {
      this.#addKey(need, found);
      return;
    }
    this.bytes += ITEM_BYTES;
    if (need.kind === "page" && found.kind === "page")
      this.#addPage(this.#collectionOf(need, need.id), need.page, found.value);
    else if (need.kind === "scan" && found.kind === "scan") {
      this.#scansOf(need, need.keysOnly).add(need.start, found);
      for (const { key, value } of found.entries) this.bytes += ITEM_BYTES + key.length + value.length;
    } else this.#lockedShards.add(keyspaceShardOf(need.shard, need.keyspace));
  }

  /** From now on, a step that uses `need` fails with `error`. */
  addUnreadable(need: Need, error: ErrorResponse): void {
    this.#unreadable.set(nameOf(need), error);
  }

  /** Further values and pages to fetch with those that the runs have missed. */
  readAhead(missed: readonly Need[]): Need[] {
    return [...this.#valuesAhead(missed), ...this.#pagesAhead(missed)];
  }

  /** The unfetched pages whose numbers are known, of the collections that fit into `bytesMax` as a whole. */
  remainingPages(bytesMax: number): Need[] {
    let bytesLeft = bytesMax;
    return [...this.#collections.values()].flatMap((collection) => {
      if (collection.bytes > bytesLeft) return [];
      bytesLeft -= collection.bytes;
      return collection.remaining().filter((need) => !this.#unreadable.has(nameOf(need)));
    });
  }

  /**
   * A run ends at the first value that it misses. So the second round with such a miss fetches all values.
   */
  #valuesAhead(missed: readonly Need[]): Need[] {
    const isValue = (need: Need): boolean => need.kind === "key" && this.#keys.get(need) !== undefined;
    if (!this.#hasHeads || !missed.some(isValue) || this.#valueRounds++ === 0) return [];
    return [...this.#keys.values()].flatMap(({ entry }) =>
      entry instanceof KeyHead ? entry.needOfValue : [],
    );
  }

  #pagesAhead(needs: readonly Need[]): Need[] {
    const pages = needs.filter((need) => need.kind === "page");
    if (pages.length === 0 || this.bytes > READ_AHEAD_BYTES_MAX) return [];
    const neighbors = [...Map.groupBy(pages, (need) => this.#collectionOf(need, need.id))].flatMap(
      ([collection, missed]) => collection.readAhead(new Set(missed.map(({ page }) => page))),
    );
    return [...neighbors, ...readWhole(this.#collections.values(), this.#pageRounds++)];
  }

  get(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): KeyEntry | undefined {
    const fetched = this.#keys.get({ shard, keyspace, key });
    if (fetched !== undefined) return fetched.entry;
    const need: KeyNeed = { kind: "key", shard, keyspace, key, tokens: [] };
    this.#missing(need).guess(need);
    return undefined;
  }

  touch(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): void {
    this.touched?.push({ kind: "head", shard, keyspace, key: new Uint8Array(key), tokens: [] });
  }

  getPage(shard: ShardId, keyspace: KeyspaceId | undefined, id: number, page: number): Uint8Array {
    const collection = this.#collectionOf({ shard, keyspace }, id);
    const bytes = collection.pages.get(page) ?? this.#miss(collection.needOf(page));
    this.usedBytes += bytes.length;
    return bytes;
  }

  readonly findPage = this.getPage;

  scan(shard: ShardId, keyspace: KeyspaceId | undefined, range: KeyRange): ScanPage {
    const { keysOnly } = range;
    const page = this.#scansOf({ shard, keyspace }, keysOnly).read(range);
    if ("entries" in page) return page;
    const scan = { kind: "scan", keyspace, keysOnly, nowMs: this.#nowMs } as const;
    const misses = this.#missing({ ...scan, shard, start: page.missing, limit: 0 });
    // A scan visits all shards, and each would cost a round of its own.
    for (const other of shardsIn(this.shards)) {
      const place = { shard: other, keyspace };
      const scans = this.#scansOf(place, keysOnly);
      const start = other === shard ? page.missing : scans.nextStart(range.start);
      if (start === undefined) continue;
      misses.others.push({ kind: "shard", ...place }, { ...scan, ...place, start, limit: scans.limit });
    }
    return misses.fail();
  }

  isUnchanged(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    key: Uint8Array,
    exists: boolean,
    token: string,
  ): boolean {
    const fetched = this.#keys.get({ shard, keyspace, key });
    const hasExpiredSince = fetched?.entry !== undefined && !exists && token.startsWith("+");
    return fetched?.validTokens?.has(token) === true && !hasExpiredSince;
  }

  #missing(need: Need): Misses {
    const error = this.#unreadable.size > 0 ? this.#unreadable.get(nameOf(need)) : undefined;
    if (error !== undefined) throw new TransactionAborted(error.error, error.message);
    if (this.exhausted !== undefined) throw new TransactionAborted("TOO_LARGE", this.exhausted);
    return this.misses;
  }

  #addKey(need: KeyNeed, found: Extract<Found, { kind: "key" }> | FoundHead): void {
    const head = this.#keys.get(need);
    const entry = found.kind === "key" ? found.entry : new KeyHead(need, found, this.#miss);
    const { shard, keyspace, key, tokens } = need;
    const validTokens =
      tokens.length === 0 ? head?.validTokens : new Set(tokens.filter((_, index) => found.unchanged[index]));
    this.#keys.set({ shard, keyspace, key, entry, validTokens, timeChanges: this.#timeChanges });
    if (head === undefined) this.bytes += ITEM_BYTES + need.key.length;
    this.#hasHeads ||= found.kind !== "key";
    if (found.kind !== "key" || entry === undefined) return;
    this.bytes += entry.value.length;
    const id = entry.isCollection ? usageOf(entry.value).id : 0;
    if (id === 0) return;
    const collection = new FetchedCollection(need, entry.value);
    this.#collections.set(`${keyspaceShardOf(need.shard, need.keyspace)} ${id}`, collection);
    for (const { page, value } of found.pages) this.#addPage(collection, page, value);
  }

  #addPage({ pages }: FetchedCollection, page: number, value: Uint8Array): void {
    pages.set(page, value);
    this.bytes += value.length;
  }

  /** A command learns the id of a collection from its key, so that is fetched. */
  #collectionOf({ shard, keyspace }: Place, id: number): FetchedCollection {
    return this.#collections.get(`${keyspaceShardOf(shard, keyspace)} ${id}`)!;
  }

  #scansOf({ shard, keyspace }: Place, keysOnly: boolean): FetchedScans {
    const name = `${keyspaceShardOf(shard, keyspace)} ${keysOnly}`;
    if (!this.#scans.has(name)) this.#scans.set(name, new FetchedScans());
    return this.#scans.get(name)!;
  }
}

/** A key and its head have the same name. */
export function nameOf(need: Need): string {
  if (isKeyNeed(need)) return `key ${need.shard} ${need.keyspace} ${nameOfBytes(need.key)}`;
  const place = `${need.kind} ${need.shard} ${need.keyspace}`;
  if (need.kind === "scan") return `${place} ${need.keysOnly} ${nameOfBytes(need.start)}`;
  return need.kind === "page" ? `${place} ${need.id} ${need.page}` : place;
}
