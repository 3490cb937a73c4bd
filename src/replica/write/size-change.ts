import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { isKeyMutation, type KeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { headerBytesOf, type PageUsage, usageOf } from "../../data/collection-header.ts";
import { referencesIn } from "../../data/tree/references.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { Overlay } from "./overlay.ts";

const TREE_PAGE_BYTES_MAX = 2048;

interface Collection {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
  readonly usage: PageUsage;
  readonly metadata: Uint8Array;
}

/** The written keys, either before or after a step. */
interface Contents {
  /** The bytes of the keys and their values, without pages. */
  readonly bytes: number;
  /** The collections with an id, by `nameOf`. */
  readonly collections: ReadonlyMap<string, Collection>;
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
 * one transaction, whose writes get `revision`. If `fullShards` is given, only their keys count, because
 * space in one group is of no use to another.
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
  fullShards: ReadonlySet<ShardId> | undefined,
): boolean {
  const mutations = overlay.mutations.slice(start);
  if (mutations.some(({ kind }) => kind === "clear")) return true;
  const written = new Map<string, KeyMutation>();
  for (const mutation of mutations)
    if (isKeyMutation(mutation) && (fullShards?.has(mutation.shard) ?? true))
      written.set(nameOfBytes(mutation.key), mutation);
  const after = contentsOf(overlay, written.values());
  overlay.truncate(start);
  try {
    const before = contentsOf(overlay, written.values());
    const { addedBytes, freed } = comparePages(mutations, before.collections, after.collections);
    return holdMoreThan(overlay, freed, after.bytes - before.bytes + addedBytes);
  } finally {
    for (const mutation of mutations) overlay.add(mutation, revision);
  }
}

function nameOf(shard: ShardId, id: number): string {
  return `${shard}:${id}`;
}

function contentsOf(overlay: Overlay, keys: Iterable<KeyMutation>): Contents {
  const collections = new Map<string, Collection>();
  let bytes = 0;
  let failure: unknown;
  for (const { shard, keyspace, key } of keys) {
    try {
      const entry = overlay.get(shard, keyspace, key);
      if (entry === undefined) continue;
      bytes += key.length + entry.value.length;
      const usage = entry.isCollection ? usageOf(entry.value) : undefined;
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
  return { bytes, collections };
}

/** The pages have grown by at most `addedBytes`, less the bytes of `freed`. This reads no page. */
function comparePages(
  mutations: readonly Mutation[],
  before: Contents["collections"],
  after: Contents["collections"],
): { readonly addedBytes: number; readonly freed: FreedPage[] } {
  const changes = pageChanges(mutations);
  const freed: FreedPage[] = [];
  let addedBytes = 0;
  for (const [name, { usage }] of after) {
    const collection = before.get(name);
    const pages = changes.get(name);
    if (pages === "copied") addedBytes += usage.treePages * TREE_PAGE_BYTES_MAX + usage.overflowBytes;
    else
      for (const [page, { bytes, isReplaced }] of pages ?? []) {
        addedBytes += bytes;
        if (isReplaced && collection !== undefined && page < collection.usage.nextPage)
          freed.push({ collection, page, isSubtree: false });
      }
  }
  for (const [name, collection] of before) {
    if (after.has(name)) continue;
    const { usage, metadata } = collection;
    addedBytes -= usage.overflowBytes;
    freed.push(...subtreesIn(collection, metadata, headerBytesOf(metadata)));
  }
  return { addedBytes, freed };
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
 * Whether the freed pages hold more than `bytes`. This reads only as many as the answer needs, so the work
 * depends on what a step adds, however much it deletes.
 */
function holdMoreThan(overlay: Overlay, freed: FreedPage[], bytes: number): boolean {
  let sum = 0;
  let failure: unknown;
  for (const { collection, page, isSubtree } of freed) {
    if (sum > bytes) break;
    try {
      const content = overlay.getPage(collection.shard, collection.keyspace, collection.usage.id, page);
      sum += content.length;
      if (isSubtree) freed.push(...subtreesIn(collection, content));
    } catch (error) {
      // Guess the size of a page that must be fetched, so that enough pages are fetched together.
      failure ??= error;
      sum += TREE_PAGE_BYTES_MAX / 2;
    }
  }
  if (failure !== undefined) throw failure;
  return sum > bytes;
}
