import type { SearchIndex } from "../../../protocol/client/search-indexes.ts";
import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { keyAfter } from "../../../protocol/key-after.ts";
import { storedBytesOf, typeOf } from "../../data/collection-header.ts";
import { UNMETERED } from "../../data/work-meter.ts";
import { compareBytes, prefixEnd, startsWith } from "../../lib/bytes.ts";
import { type Definition, definitionOf } from "../../search/definition.ts";
import {
  type Content,
  contentFor,
  type Document,
  EXCLUDED,
  type InvalidDocument,
  readDocument,
} from "../../search/document.ts";
import { passesFilter } from "../../search/index-filter.ts";
import { isLabelIndex, readLabels } from "../../search/label-index.ts";
import type { StoredKey } from "../../search/segment/segment.ts";
import type { Snapshot } from "../../storage/engine.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import type { Charge } from "../../time/time-budget.ts";
import { ReadTransaction } from "../read/read-transaction.ts";
import { prefixBytesOf } from "../state/engine-keys.ts";
import type { GroupData } from "../state/group-data.ts";

/** A listing ends at this many keys, or once their documents have this many bytes. */
export const LISTED_KEYS_MAX = 64;
const LISTED_BYTES_MAX = 256 * 1024;
const DELETED_KEYS_MAX = 2048;
const SORTED_ENTRIES_PER_STEP = 4096;
const FIRST_KEY = new Uint8Array(0);

/** A place in the order of a group's keys. It stands just before `key`. */
export type Frontier = StoredKey;

export function startOf(shard: ShardId): Frontier {
  return { shard, key: FIRST_KEY };
}

export function isBefore({ shard, key }: StoredKey, frontier: Frontier): boolean {
  return (shard - frontier.shard || compareBytes(key, frontier.key)) < 0;
}

/** The keys of one index in one group. Reads block on the disk, so callers check `mustYield` between them. */
export class Documents {
  readonly data: GroupData;
  readonly keyspace: KeyspaceId | undefined;
  readonly definition: Definition;
  /** Whether the documents are the labels of time series. */
  readonly areLabels: boolean;
  readonly #transaction: ReadTransaction;
  readonly #charge: Charge;

  constructor(data: GroupData, index: SearchIndex, charge: Charge) {
    this.data = data;
    this.keyspace = index.keyspace;
    this.definition = definitionOf(index);
    this.areLabels = isLabelIndex(index.id);
    this.#transaction = new ReadTransaction(data, UNMETERED);
    this.#charge = charge;
  }

  get mustYield(): boolean {
    return this.data.disk?.shouldYield === true;
  }

  /**
   * Each document has a transaction of its own, which
   * counts as no use of the key for eviction.
   */
  open({ key, shard }: StoredKey, logMs: number, snapshot?: Snapshot): Document | undefined {
    const time = { index: 0, logMs, clockMs: logMs, wallMs: logMs, checksClockExpiry: false };
    this.#transaction.begin(shard, this.keyspace, time, undefined, 0, snapshot);
    this.#transaction.scope.isNoTouch = true;
    if (this.areLabels) return readLabels(this.#transaction, key);
    return readDocument(this.#transaction, key, this.definition.type, this.#charge);
  }

  /** Returns `undefined` if the document needs no row, because the filter of the index excludes it. */
  contentOf({ key }: StoredKey, document: Document): Content | InvalidDocument | undefined {
    if (passesFilter(this.definition, key, document, this.#charge))
      return contentFor(this.definition, document);
    return document.hasExpiringFields ? EXCLUDED : undefined;
  }

  /** Sorts a part of the engine's recent writes. Returns whether `list` will find them all sorted. */
  prepareList(): boolean {
    return this.data.prepareScan(SORTED_ENTRIES_PER_STEP);
  }

  /** Lists the next few documents of one shard, and returns the frontier after them. */
  list(
    from: Frontier,
    snapshot?: Snapshot,
  ): { readonly keys: readonly StoredKey[]; readonly next: Frontier } {
    const { shard } = from;
    const keys: StoredKey[] = [];
    const before = (key: Uint8Array | undefined): Frontier =>
      key ? { shard, key } : startOf(shardId(shard + 1));
    const [range] = this.#rangesFrom(from.key);
    if (range === undefined) return { keys, next: before(undefined) };
    using entry = this.data.iterate(
      shard,
      this.keyspace,
      range.start,
      range.end,
      0,
      DELETED_KEYS_MAX,
      snapshot,
    );
    const type = this.areLabels ? "timeseries" : this.definition.type;
    const currentKey = (): Uint8Array => entry.key.slice(prefixBytesOf(this.keyspace));
    for (let [count, bytes] = [1, 0]; entry.next(); count++) {
      if (typeOf(entry) === type) keys.push({ shard, key: currentKey() });
      bytes += storedBytesOf(entry);
      if (count === LISTED_KEYS_MAX || bytes >= LISTED_BYTES_MAX || entry.shouldYield)
        return { keys, next: before(keyAfter(currentKey())) };
    }
    return { keys, next: before(entry.isInterrupted ? keyAfter(currentKey()) : range.end) };
  }

  /**
   * Estimates the number of keys with the prefixes of the index, from a frontier on. Damaged ranges count as
   * empty, because the node's status needs this figure.
   */
  estimateFrom(frontier: Frontier): number {
    let keys = 0;
    for (let { shard } = frontier; shard < this.data.shards.end; shard = shardId(shard + 1))
      for (const { start, end } of this.#rangesFrom(shard === frontier.shard ? frontier.key : FIRST_KEY))
        keys += unlessDamaged(() => this.data.estimateKeys(shard, this.keyspace, start, end)) ?? 0;
    return Math.max(0, Math.ceil(keys));
  }

  *#rangesFrom(
    key: Uint8Array,
  ): Generator<{ readonly start: Uint8Array; readonly end: Uint8Array | undefined }> {
    for (const prefix of this.definition.keyPrefixes) {
      if (startsWith(key, prefix)) yield { start: key, end: prefixEnd(prefix) };
      else if (compareBytes(key, prefix) < 0) yield { start: prefix, end: prefixEnd(prefix) };
    }
  }
}
