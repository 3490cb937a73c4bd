/**
 * The hash trees of this node's shards (`core/hash-tree.ts`). A tree is built when a repair first asks for
 * it, by reading the shard in the background. Changes that happen meanwhile are entered at once: since a tree
 * is an exclusive or, it does not matter that the reading comes later.
 *
 * A tree is as deep as the number of its records needs, so that a thousand small shards take little memory.
 * A tree that has become too small is rebuilt.
 */

import type { ShardId } from "../../protocol/ids.ts";
import { xxh32Of } from "../lib/hash.ts";
import type { Engine } from "../storage/engine.ts";
import { unlessDamaged } from "../storage/storage-error.ts";
import { type BackgroundWork, BLOCKED, type Job } from "../time/background-work.ts";
import { CHILDREN, DEPTH_MAX, HashTree } from "./core/hash-tree.ts";
import { hashOfRecord } from "./core/record-format.ts";
import type { ShardRows } from "./shard-rows.ts";

/** 256 nodes at the last level, which take 2 KiB. */
const DEPTH_MIN = 2;
/** With more records below each node of the last level, a tree gets another one. */
const RECORDS_PER_NODE = 16;
/** A low estimate of the time to read and hash a record. */
export const RECORD_US = 1;

interface ShardTree {
  readonly tree: HashTree;
  isComplete: boolean;
  records: number;
}

export class ShardTrees {
  readonly #engine: Engine;
  readonly #rows: ShardRows;
  readonly #background: BackgroundWork;
  readonly #trees = new Map<ShardId, ShardTree>();
  /** Of shards that need more than `DEPTH_MIN`. */
  readonly #depths = new Map<ShardId, number>();

  constructor(engine: Engine, rows: ShardRows, background: BackgroundWork) {
    this.#rows = rows;
    this.#engine = engine;
    this.#background = background;
  }

  /**
   * The tree of a shard; `undefined` while it is being built. `pending`: by engine key, what the engine does
   * not show yet; `undefined` for a removed record.
   */
  get(
    shard: ShardId,
    pending: () => Iterable<readonly [key: Uint8Array, record: Uint8Array | undefined]>,
  ): HashTree | undefined {
    const known = this.#trees.get(shard);
    if (known !== undefined) return known.isComplete ? known.tree : undefined;
    const tree = new HashTree(this.#depths.get(shard) ?? DEPTH_MIN);
    const building: ShardTree = { tree, isComplete: false, records: 0 };
    this.#trees.set(shard, building);
    // The reading will enter what the engine shows now.
    for (const [key, record] of pending())
      this.replace(
        shard,
        key,
        unlessDamaged(() => this.#engine.getSync(key)),
        record,
      );
    this.#background.start(this.#read(shard, building));
    return building.isComplete ? building.tree : undefined;
  }

  /** The tree of a shard, if there is one now. */
  current(shard: ShardId): HashTree | undefined {
    const known = this.#trees.get(shard);
    return known?.isComplete === true ? known.tree : undefined;
  }

  /**
   * Takes a record out, and enters the one that replaces it. Does nothing for a shard whose tree was not
   * asked for.
   */
  replace(
    shard: ShardId,
    engineKey: Uint8Array,
    before: Uint8Array | undefined,
    after: Uint8Array | undefined,
  ): void {
    const entry = this.#trees.get(shard);
    if (entry === undefined) return;
    const { tree } = entry;
    const keyHash = hashOfKey(engineKey);
    if (before !== undefined) toggle(tree, keyHash, before);
    if (after !== undefined) toggle(tree, keyHash, after);
    entry.records += (after === undefined ? 0 : 1) - (before === undefined ? 0 : 1);
    if (entry.records > RECORDS_PER_NODE * CHILDREN ** tree.depth && tree.depth < DEPTH_MAX) {
      this.#depths.set(shard, tree.depth + 1);
      this.drop(shard);
    }
  }

  /** Forgets a tree, or all of them: it is rebuilt when it is needed. */
  drop(shard?: ShardId): void {
    if (shard === undefined) this.#trees.clear();
    else this.#trees.delete(shard);
  }

  *#read(shard: ShardId, building: ShardTree): Job {
    try {
      using records = this.#rows.open(shard);
      while (this.#trees.get(shard) === building) {
        if (!records.next()) {
          building.isComplete = true;
          return;
        }
        this.replace(shard, records.key, undefined, records.value);
        yield records.shouldYield ? BLOCKED : RECORD_US;
      }
    } catch (error) {
      this.#rows.failed(shard, error);
      this.drop(shard);
    }
  }
}

function toggle(tree: HashTree, keyHash: number, record: Uint8Array): void {
  const hash = hashOfRecord(record);
  // Mixed with the key's hash, so that equal records of two keys do not cancel each other out.
  const high = Math.imul(keyHash ^ (hash / 0x1_0000_0000), 0x9e37_79b1);
  tree.toggle(keyHash, high, Math.imul(keyHash, 0x85eb_ca77) ^ hash);
}

/** The hash of an engine key, from which its place in the hash tree follows. */
export function hashOfKey(engineKey: Uint8Array): number {
  return xxh32Of(engineKey, 0, engineKey.length);
}
