import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { isKeyMutation, type KeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { headerBytesOf, type PageUsage, usageOf } from "../../data/collection-header.ts";
import { PAGE_LIMITS } from "../../data/tree/balance.ts";
import { referencesIn } from "../../data/tree/references.ts";
import { lengthOf } from "../../data/value-parts.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { Overlay } from "./overlay.ts";

/**
 * The shards of the full groups in a step across groups. A shard that `mayGrow` accepts additions from a
 * step that frees more elsewhere.
 */
export type FullShards = ReadonlyMap<ShardId, { readonly mayGrow: boolean }>;

interface Collection {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
  readonly usage: PageUsage;
  readonly metadata: Uint8Array;
}

/** The collections with an id among the written keys, by `nameOf`. */
type Collections = ReadonlyMap<string, Collection>;

/** A shard has grown by at most `addedBytes`, less the bytes of `freed`. */
interface Change {
  addedBytes: number;
  readonly freed: FreedPage[];
}

/** The result of a step's writes to one page. */
interface PageChange {
  /** The new length if the page is replaced or deleted, and otherwise the change of its length. */
  bytes: number;
  isReplaced: boolean;
}

/** A page whose former content no longer counts. */
interface FreedPage {
  readonly collection: Collection;
  readonly page: number;
  /** Whether the tree pages below it are freed too. */
  readonly isSubtree: boolean;
}

/**
 * Whether the overlay's mutations from the index `start` on make their keyspace smaller. They must belong to
 * one transaction, whose writes get `revision`. With `fullShards`, it is also enough that those shards
 * become smaller together, but none of them may grow without permission.
 *
 * This compares the real bytes of keys, values and pages. The size counters give all tree pages the same
 * size, so they miss the removal of a few elements, and charge a whole page for the element that begins one.
 *
 * This reads each written key twice and rebuilds the overlay's index, so call it only in a full keyspace.
 */
export function shrinksKeyspace(
  overlay: Overlay,
  start: number,
  revision: number,
  fullShards: FullShards = new Map(),
): boolean {
  const mutations = overlay.mutations.slice(start);
  if (mutations.some(({ kind }) => kind === "clear")) return true;
  const written = new Map<string, KeyMutation>();
  for (const mutation of mutations)
    if (isKeyMutation(mutation)) written.set(nameOfBytes(mutation.key), mutation);
  const changes = new Map<ShardId, Change>(
    mutations.map(({ shard }) => [shard, { addedBytes: 0, freed: [] }]),
  );
  const after = countKeys(overlay, written.values(), changes, 1);
  overlay.truncate(start);
  try {
    countPages(mutations, countKeys(overlay, written.values(), changes, -1), after, changes);
    const full: Change[] = [];
    for (const [shard, change] of changes) {
      if (fullShards.has(shard)) full.push(change);
      if (fullShards.get(shard)?.mayGrow === false && !freesAtLeast(overlay, [change], 0)) return false;
    }
    return freesAtLeast(overlay, [...changes.values()], 1) || freesAtLeast(overlay, full, 1);
  } finally {
    for (const mutation of mutations) overlay.add(mutation, revision);
  }
}

function nameOf(shard: ShardId, id: number): string {
  return `${shard}:${id}`;
}

/** Adds or subtracts the present bytes of the keys and their values, without pages. */
function countKeys(
  overlay: Overlay,
  keys: Iterable<KeyMutation>,
  changes: ReadonlyMap<ShardId, Change>,
  sign: 1 | -1,
): Collections {
  const collections = new Map<string, Collection>();
  let failure: unknown;
  for (const { shard, keyspace, key } of keys) {
    try {
      const entry = overlay.get(shard, keyspace, key);
      if (entry === undefined) continue;
      changes.get(shard)!.addedBytes += sign * (key.length + lengthOf(entry));
      const usage = entry.isCollection && !entry.lacksValue ? usageOf(entry.value) : undefined;
      if (usage === undefined || usage.id === 0) continue;
      collections.set(nameOf(shard, usage.id), {
        shard,
        keyspace,
        usage,
        metadata: new Uint8Array(entry.value),
      });
    } catch (error) {
      // A value may have to be fetched from the disk or from another group. Continue, so that all such
      // values are fetched together.
      failure ??= error;
    }
  }
  if (failure !== undefined) throw failure;
  return collections;
}

/** Adds the changes of pages. This reads no page. */
function countPages(
  mutations: readonly Mutation[],
  before: Collections,
  after: Collections,
  changes: ReadonlyMap<ShardId, Change>,
): void {
  const changedPages = pageChanges(mutations);
  for (const [name, { shard, usage }] of after) {
    const change = changes.get(shard)!;
    const collection = before.get(name);
    const pages = changedPages.get(name);
    if (pages === "copied")
      change.addedBytes += usage.treePages * PAGE_LIMITS.leafBytes + usage.overflowBytes;
    else
      for (const [page, { bytes, isReplaced }] of pages ?? []) {
        change.addedBytes += bytes;
        if (isReplaced && collection !== undefined && page < collection.usage.nextPage)
          change.freed.push({ collection, page, isSubtree: false });
      }
  }
  for (const [name, collection] of before) {
    if (after.has(name)) continue;
    const { shard, usage, metadata } = collection;
    const change = changes.get(shard)!;
    change.addedBytes -= usage.overflowBytes;
    change.freed.push(...subtreesIn(collection, metadata, headerBytesOf(metadata)));
  }
}

/** The changes by collection and page number. */
function pageChanges(mutations: readonly Mutation[]): Map<string, Map<number, PageChange> | "copied"> {
  const changes = new Map<string, Map<number, PageChange> | "copied">();
  for (const mutation of mutations) {
    if (mutation.kind === "copyPages") changes.set(nameOf(mutation.shard, mutation.id), "copied");
    if (!("page" in mutation)) continue;
    const name = nameOf(mutation.shard, mutation.id);
    const pages = changes.get(name) ?? new Map<number, PageChange>();
    if (pages === "copied") continue;
    let change = pages.get(mutation.page) ?? { bytes: 0, isReplaced: false };
    if (mutation.kind === "editPage")
      for (const { length, value } of mutation.splices) change.bytes += value.length - length;
    else change = { bytes: mutation.kind === "putPage" ? mutation.value.length : 0, isReplaced: true };
    changes.set(name, pages.set(mutation.page, change));
  }
  return changes;
}

function subtreesIn(collection: Collection, bytes: Uint8Array, start = 0): FreedPage[] {
  return referencesIn(bytes, start)
    .filter(({ overflowBytes }) => overflowBytes === undefined)
    .map(({ page }) => ({ collection, page, isSubtree: true }));
}

/**
 * Whether `changes` together free at least `bytes` more than they add. This reads only as many freed pages as
 * the answer needs, so the work depends on what a step adds, however much it deletes.
 */
function freesAtLeast(overlay: Overlay, changes: readonly Change[], bytes: number): boolean {
  const freed = changes.flatMap((change) => change.freed);
  let sum = changes.reduce((total, { addedBytes }) => total - addedBytes, 0);
  let failure: unknown;
  for (const { collection, page, isSubtree } of freed) {
    if (sum >= bytes) break;
    try {
      const content = overlay.getPage(collection.shard, collection.keyspace, collection.usage.id, page);
      sum += content.length;
      if (isSubtree) freed.push(...subtreesIn(collection, content));
    } catch (error) {
      // Guess the size of a page that must be fetched, so that enough pages are fetched together.
      failure ??= error;
      sum += PAGE_LIMITS.leafBytes / 2;
    }
  }
  if (failure !== undefined) throw failure;
  return sum >= bytes;
}
