/**
 * Checks that the keys of a replica agree with its pages, its chunks, its expiry index and its open receipts.
 */

import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { usageOf } from "../../../src/data/collection-header.ts";
import { firstDeadlineOf } from "../../../src/data/field-expiry.ts";
import { readUint } from "../../../src/lib/big-endian.ts";
import { nameOfBytes } from "../../../src/lib/bytes.ts";
import type { Components } from "../../../src/node/components.ts";
import { decodeMeta } from "../../../src/replica/group-meta.ts";
import { iterateWhole } from "../../../src/replica/state/chunks/whole-rows.ts";
import {
  DATA_PREFIX_BYTES,
  EngineKeys,
  pageNumberOf,
  partsOf,
  SECTIONS,
} from "../../../src/replica/state/engine-keys.ts";
import { FIRST_REVISION } from "../../../src/replica/state/group-data.ts";
import { holdsReceipts, ownerOf } from "../../../src/replica/state/hidden-keyspaces.ts";
import { keyspaceShardOf, shardAt } from "../../../src/replica/state/keyspace-shards.ts";
import { decodeDump } from "../../../src/replica/state/machine-dump.ts";
import { problemOfChunks } from "./stored-chunks.ts";
import { checkStoredTree } from "./stored-tree.ts";

export interface StoredKeys {
  /** The first violation. */
  readonly problem: string | undefined;
  /**
   * Whether the log's time has passed a deadline in the expiry index. The leader must delete such a key soon.
   */
  readonly hasOverdueKeys: boolean;
}

/** One keyspace of a shard. Rows of the expiry index are a deadline and a key. */
interface StoredKeyspace {
  readonly collections: Map<string, Uint8Array>;
  /** By id and number. */
  readonly pages: Map<number, Map<number, Buffer>>;
  readonly rows: Set<string>;
  readonly expectedRows: Set<string>;
}

const KEYS = new EngineKeys();
/** The first section that holds no values. */
const SECTIONS_START = SECTIONS.pages;
/** The length of a collection's id, and of a deadline. */
const NUMBER_BYTES = 7;

/** `undefined`: the node has no replica of the shard. */
export function checkStoredKeys({ host, engine }: Components, shard: ShardId): StoredKeys | undefined {
  const replica = host.replicaOf(shard);
  if (replica === undefined) return undefined;
  const { bank, logTimeMs, dump } = decodeMeta(replica.metaForSeal());
  const [gte, lt] = KEYS.span(shard, bank);
  const keyspaces = new Map<KeyspaceId | undefined, StoredKeyspace>();
  const receiptRows = new Set<string>();
  let hasOverdueKeys = false;
  using entry = iterateWhole(engine, { gte, lt, now: logTimeMs });
  while (entry.next()) {
    const section = entry.key[DATA_PREFIX_BYTES]!;
    const isValue = section < SECTIONS_START;
    if (!isValue && section !== SECTIONS.pages && section !== SECTIONS.expiry) continue;
    // In the other sections, the keyspace follows one byte later.
    const { keyspace, key } = partsOf(entry.key.subarray(isValue ? 0 : 1));
    if (holdsReceipts(keyspace))
      receiptRows.add(`${keyspaceShardOf(shard, ownerOf(keyspace))} ${nameOfBytes(key)}`);
    const stored = keyspaces.get(keyspace) ?? emptyKeyspace();
    keyspaces.set(keyspace, stored);
    if (isValue) {
      if (entry.isCollection) stored.collections.set(nameOfBytes(key), new Uint8Array(entry.value));
      const deadline = firstDeadlineOf(entry);
      if (deadline !== 0 && entry.revision > FIRST_REVISION)
        stored.expectedRows.add(`${deadline} ${nameOfBytes(key)}`);
      continue;
    }
    const number = readUint(key, 0, NUMBER_BYTES);
    if (section === SECTIONS.expiry) {
      stored.rows.add(`${number} ${nameOfBytes(key.subarray(NUMBER_BYTES))}`);
      hasOverdueKeys ||= number < logTimeMs;
    } else {
      const pages = stored.pages.get(number) ?? new Map<number, Buffer>();
      stored.pages.set(number, pages.set(pageNumberOf(entry.key), Buffer.from(entry.value)));
    }
  }
  const { withDependents, receipts = [], withChunks = [] } = decodeDump(dump);
  const open = receipts.flatMap(([name, place, , , row]) =>
    shardAt(place) === shard && row === null ? `${place} ${name}` : [],
  );
  const [stray] = receiptRows.symmetricDifference(new Set(open));
  if (stray !== undefined)
    return {
      problem: `the receipt ${stray} is only in ${receiptRows.has(stray) ? "the engine" : "memory"}`,
      hasOverdueKeys,
    };
  for (const [keyspace, stored] of keyspaces) {
    const problem = problemOf(stored, withDependents.includes(keyspaceShardOf(shard, keyspace)));
    if (problem !== undefined) return { problem: `keyspace ${keyspace ?? 0}: ${problem}`, hasOverdueKeys };
  }
  return { problem: problemOfChunks(engine, { gte, lt }, new Set(withChunks)), hasOverdueKeys };
}

function problemOf(stored: StoredKeyspace, expectsDependents: boolean): string | undefined {
  const { collections, pages, rows, expectedRows } = stored;
  const [missing] = expectedRows.difference(rows);
  if (missing !== undefined) return `the expiry index lacks the row ${missing}`;
  const [stale] = rows.difference(expectedRows);
  if (stale !== undefined) return `the expiry index has the row ${stale}, which matches no key`;
  if (rows.size + pages.size > 0 && !expectsDependents)
    return "it has pages or rows of the expiry index, but `withDependents` omits it";
  for (const [key, metadata] of collections) {
    const { id } = usageOf(metadata);
    try {
      checkStoredTree(metadata, pages.get(id) ?? new Map());
    } catch (error) {
      return `collection ${key}: ${(error as Error).message}`;
    }
    pages.delete(id);
  }
  const [orphan] = pages.keys();
  return orphan === undefined ? undefined : `the pages with the id ${orphan} belong to no collection`;
}

function emptyKeyspace(): StoredKeyspace {
  return { collections: new Map(), pages: new Map(), rows: new Set(), expectedRows: new Set() };
}
