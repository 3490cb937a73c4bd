/**
 * Reads all rows of a node's shards, and corrects what lost rows have made inconsistent.
 *
 * A lost row can uncover an older version of itself. A string or a small collection then has an older value,
 * and is only reported. But the pages of a large collection must all be from one moment, like the chunks of a
 * long value, and a log entry can edit only the version that its leader saw. So such keys are deleted. The
 * survey also restores the rows of the expiry index.
 */

import { type KeyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../../protocol/slots.ts";
import { PageCheck } from "../../backup/format/page-check.ts";
import { usageOf } from "../../data/collection-header.ts";
import { fieldExpiryOf, firstDeadlineOf } from "../../data/field-expiry.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { headOf } from "../../replica/state/chunks/chunk-format.ts";
import {
  type Bank,
  chunkKeyOf,
  chunkPartsOf,
  DATA_PREFIX_BYTES,
  directoryKeyOf,
  EngineKeys,
  pagePartsOf,
  parseExpiryRow,
  partsOf,
  SECTIONS,
  shardOfEngineKey,
} from "../../replica/state/engine-keys.ts";
import { holdsReceipts, isHidden } from "../../replica/state/hidden-keyspaces.ts";
import { keyspaceShardOf } from "../../replica/state/keyspace-shards.ts";
import { isInside } from "../../storage/tools/lost-ranges.ts";
import type { LeveledEntry } from "../../storage/tools/readable-entries.ts";
import { EncodedBatch } from "../../storage/write-batch.ts";
import { ChunkCheck } from "./chunk-check.ts";
import { collectionName, type InKeyspace, type KeyPlace, keyName } from "./places.ts";
import { isMetaRow, rangesAbove, type StoredTables } from "./stored-tables.ts";

export interface SurveyInput {
  readonly tables: StoredTables;
  readonly shardCount: number;
  /** The active bank, if the meta of the shard's group is readable. */
  readonly bankOf: (shard: ShardId) => Bank | undefined;
  /** During a restore, collections may lack pages. */
  readonly isRestoring: (shard: ShardId) => boolean;
  /** The names of the keys that the unapplied log entries change. */
  readonly logged: ReadonlySet<string>;
  /** Those of them that an entry may have changed in part. */
  readonly interrupted: ReadonlySet<string>;
}

/** What a group's meta says about the rows of one shard. */
export interface ShardFacts {
  revision: number;
  latestDeadlineMs: number;
  readonly withDependents: Set<number>;
  readonly withChunks: Set<number>;
}

interface Root extends KeyPlace {
  /** The deadline under which the expiry index lists the key, or 0. */
  readonly deadline: number;
  readonly isOutdated: boolean;
}

/** A value that consists of several rows. */
interface Spread {
  readonly keyspace: KeyspaceId | undefined;
  /** A key that was renamed can reappear, so there may be several. */
  readonly roots: Root[];
  /** The highest sequence number of its rows. */
  newest: number;
  /** Lost versions of its rows would have sequence numbers above this one. */
  lostAbove: number;
  isBroken: boolean;
}

interface Collection extends Spread {
  readonly id: number;
}

interface ChunkedValue extends Spread {
  readonly key: Uint8Array;
  readonly check: ChunkCheck;
}

const NO_BYTES = new Uint8Array(0);

export class DataSurvey {
  readonly corrections = new EncodedBatch();
  /** Has the active bank of each shard. */
  readonly keys = new EngineKeys();
  /** Only shards with rows. */
  readonly shards = new Map<ShardId, ShardFacts>();
  /** The keyspaces with rows, and whether they keep keys outside of the shards of their slots. */
  readonly areColocated = new Map<KeyspaceId, boolean>();
  /** Values that lack pages or chunks, or may have some of different ages. They are deleted. */
  readonly broken: KeyPlace[] = [];
  /** Keys that may have an older value, or may have been deleted. They stay. */
  readonly outdated: KeyPlace[] = [];
  /** Such keys that the log changes. They are deleted. */
  readonly uneditable: KeyPlace[] = [];
  /** The names of the keys that the log may edit, and of the stored rows of receipts. */
  readonly intactKeys = new Set<string>();
  readonly intactCollections = new Set<string>();
  /** The collections that are deleted, or are older than the versions that the log refers to. */
  readonly lostCollections = new Set<string>();
  readonly #input: SurveyInput;
  #shard = shardId(-1);
  readonly #collections = new Map<string, Collection>();
  readonly #chunked = new Map<string, ChunkedValue>();
  readonly #pageCheck = new PageCheck(({ keyspace, id }) => {
    this.#collection(keyspace, id).isBroken ||= !this.#input.isRestoring(this.#shard);
  });
  /** The rows of the expiry index that the shard must have, and may have lost. */
  readonly #expectedRows = new Set<string>();

  constructor(input: SurveyInput) {
    this.#input = input;
    for (let shard = 0; shard < input.shardCount; shard++)
      this.keys.use(shardRange(shard), input.bankOf(shardId(shard)) ?? 0);
    for (const row of input.tables.rows()) if (!isMetaRow(row)) this.#add(row);
    this.#endShard();
  }

  /** Whether a lost range overlaps the pages of a collection. */
  mayLackPages({ shard, keyspace }: InKeyspace, id: number): boolean {
    const [gte, lt] = this.keys.pageSpan(shard, keyspace, id);
    return this.#isLost(gte) || this.#input.tables.lostRanges.some((lost) => isInside({ gte, lt }, lost.gte));
  }

  #add(row: LeveledEntry): void {
    const { key } = row.entry;
    const shard = shardOfEngineKey(key);
    const bank = key[DATA_PREFIX_BYTES - 1] as Bank;
    if (shard !== this.#shard) {
      this.#endShard();
      this.#shard = shard;
      this.keys.use(shardRange(shard), this.#input.bankOf(shard) ?? bank);
    }
    if (bank !== this.keys.bank(shard)) return;
    if (!this.shards.has(shard))
      this.shards.set(shard, {
        revision: 0,
        latestDeadlineMs: 0,
        withDependents: new Set(),
        withChunks: new Set(),
      });
    const section = key[DATA_PREFIX_BYTES]!;
    if (section < SECTIONS.pages) this.#addValue(row);
    else if (section === SECTIONS.pages) this.#addPage(row);
    else if (section === SECTIONS.expiry) this.#addExpiryRow(key);
    else if (section === SECTIONS.directories)
      this.#addToChunked(partsOf(key.subarray(1)), row).check.addDirectory(row.entry.value);
    else if (section === SECTIONS.chunks) this.#addChunk(row);
    // The repair ends all sessions, so their stored replies are obsolete.
    else this.corrections.delete(key);
  }

  #addValue(row: LeveledEntry): void {
    const { entry } = row;
    const shard = this.#shard;
    const { keyspace, key } = partsOf(entry.key);
    const facts = this.shards.get(shard)!;
    facts.revision = Math.max(facts.revision, entry.revision);
    facts.latestDeadlineMs = Math.max(
      facts.latestDeadlineMs,
      entry.expiresAt,
      fieldExpiryOf(entry)?.last ?? 0,
    );
    if (keyspace !== undefined && !isHidden(keyspace) && this.areColocated.get(keyspace) !== true)
      this.areColocated.set(keyspace, shardOfSlot(slotOf(key), this.#input.shardCount) !== shard);
    // The index does not list the value of an old command, which has no revision.
    const deadline = entry.revision === 0 ? 0 : firstDeadlineOf(entry);
    if (deadline !== 0) {
      facts.withDependents.add(keyspaceShardOf(shard, keyspace));
      const listing = this.keys.ofExpiryRow(shard, keyspace, deadline, key);
      if (this.#isLost(entry.key) || this.#isLost(listing)) this.#expectedRows.add(nameOfBytes(listing));
    }
    const root = {
      shard,
      keyspace,
      key,
      deadline,
      isOutdated: rangesAbove(this.#input.tables, row).length > 0,
    };
    const head = headOf(entry.isCollection, entry.value);
    const id = entry.isCollection && head === undefined ? usageOf(entry.value).id : 0;
    if (head !== undefined) {
      const { roots, check } = this.#addToChunked(root, row);
      roots.push(root);
      check.length = head.length;
      facts.withChunks.add(keyspaceShardOf(shard, keyspace));
    } else if (id === 0) this.#settle(root);
    else {
      this.#addToCollection(keyspace, id, row).roots.push(root);
      this.#pageCheck.add({ ...entry, kind: "value", shard, keyspace, key, deadline });
    }
  }

  #addPage(row: LeveledEntry): void {
    const { keyspace, id, page } = pagePartsOf(row.entry.key);
    this.#addToCollection(keyspace, id, row);
    this.#pageCheck.add({ kind: "page", shard: this.#shard, keyspace, id, page, value: row.entry.value });
  }

  #addChunk(row: LeveledEntry): void {
    const parts = chunkPartsOf(row.entry.key);
    this.#addToChunked(parts, row).check.addChunk(parts.number, row.entry.value.length);
  }

  #addToChunked({ keyspace, key }: Omit<KeyPlace, "shard">, row: LeveledEntry): ChunkedValue {
    const name = keyName({ shard: this.#shard, keyspace, key });
    const value = this.#chunked.get(name) ?? { ...noRows(keyspace), key, check: new ChunkCheck() };
    this.#chunked.set(name, value);
    this.#noteAge(value, row);
    return value;
  }

  #addExpiryRow(engineKey: Uint8Array): void {
    if (this.#input.tables.lostRanges.length === 0 || this.#expectedRows.delete(nameOfBytes(engineKey)))
      return;
    const { keyspace } = partsOf(engineKey.subarray(1));
    const { key } = parseExpiryRow(engineKey, keyspace);
    if (this.#isLost(engineKey) || this.#isLost(this.keys.of(this.#shard, keyspace, key)))
      this.corrections.delete(engineKey);
  }

  #addToCollection(keyspace: KeyspaceId | undefined, id: number, row: LeveledEntry): Collection {
    const collection = this.#collection(keyspace, id);
    this.shards.get(this.#shard)!.withDependents.add(keyspaceShardOf(this.#shard, keyspace));
    this.#noteAge(collection, row);
    return collection;
  }

  #noteAge(value: Spread, row: LeveledEntry): void {
    value.newest = Math.max(value.newest, row.entry.sequence);
    for (const { newerThan } of rangesAbove(this.#input.tables, row))
      value.lostAbove = Math.min(value.lostAbove, newerThan);
  }

  #collection(keyspace: KeyspaceId | undefined, id: number): Collection {
    const name = collectionName({ shard: this.#shard, keyspace }, id);
    const found = this.#collections.get(name);
    if (found !== undefined) return found;
    const collection = { ...noRows(keyspace), id };
    this.#collections.set(name, collection);
    return collection;
  }

  #endShard(): void {
    this.#pageCheck.finish();
    for (const name of this.#expectedRows) this.corrections.put(bytesOfName(name), NO_BYTES);
    for (const [name, collection] of this.#collections) {
      const stays = this.#settleSpread(collection);
      (stays && collection.lostAbove === Infinity ? this.intactCollections : this.lostCollections).add(name);
      if (!stays)
        this.corrections.deleteRange(...this.keys.pageSpan(this.#shard, collection.keyspace, collection.id));
    }
    for (const value of this.#chunked.values()) this.#settleChunked(value);
    this.#expectedRows.clear();
    this.#collections.clear();
    this.#chunked.clear();
  }

  #settleChunked(value: ChunkedValue): void {
    const { keyspace, key, roots, check } = value;
    const stays = roots.length > 0 && this.#settleSpread({ ...value, isBroken: !check.isComplete });
    const directoryKey = directoryKeyOf(this.keys.of(this.#shard, keyspace, key));
    if (!stays) this.corrections.delete(directoryKey);
    for (const number of stays ? check.strays : check.stored)
      this.corrections.delete(chunkKeyOf(directoryKey, number));
  }

  /** Returns whether the value's pages or chunks stay. */
  #settleSpread({ roots, newest, lostAbove, isBroken }: Spread): boolean {
    if (roots.length === 0) return this.#input.isRestoring(this.#shard);
    // A value whose rows are all older than the lost ones is complete, as it was at an earlier time.
    if (!isBroken && newest <= lostAbove && roots.length === 1)
      return this.#settle({ ...roots[0]!, isOutdated: lostAbove !== Infinity });
    for (const root of roots) this.#delete(root, this.broken);
    return false;
  }

  /** Returns whether the key stays. */
  #settle(root: Root): boolean {
    const name = keyName(root);
    const isLogged = this.#input.logged.has(name);
    if (isLogged && (root.isOutdated || this.#input.interrupted.has(name))) {
      this.#delete(root, this.uneditable);
      return false;
    }
    if (root.isOutdated) this.outdated.push(root);
    if (isLogged || holdsReceipts(root.keyspace)) this.intactKeys.add(name);
    return true;
  }

  #delete(root: Root, list: KeyPlace[]): void {
    const { shard, keyspace, key, deadline } = root;
    list.push(root);
    this.corrections.delete(this.keys.of(shard, keyspace, key));
    if (deadline !== 0) this.corrections.delete(this.keys.ofExpiryRow(shard, keyspace, deadline, key));
  }

  #isLost(engineKey: Uint8Array): boolean {
    return this.#input.tables.lostRanges.some((range) => isInside(range, engineKey));
  }
}

function noRows(keyspace: KeyspaceId | undefined): Spread {
  return { keyspace, roots: [], newest: 0, lostAbove: Infinity, isBroken: false };
}
