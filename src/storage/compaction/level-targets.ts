/**
 * Target sizes of the levels. The last level holds nearly everything, and each level above it should be
 * `levelSizeRatio` times smaller. So targets are computed from the last level upwards (RocksDB:
 * `level_compaction_dynamic_level_bytes`). Level 0 is merged into the first level in use, the base level; a
 * level that would be too small to be worth a rewrite stays empty.
 *
 * Computed from the first level downwards, the last level could be hardly larger than the one above it, and
 * half of the store could be overwritten data (`docs/internals/decisions/storage.md#level-sizes`).
 */

import { bytesOf, LEVELS, type TableMeta } from "../manifest/manifest.ts";

/**
 * The base level may grow to this many times `level1Bytes` before a level is added above it. Another level
 * means one more rewrite of everything and one more place to search. It pays off only when the base level is
 * about `levelSizeRatio` times what level 0 holds.
 */
const BASE_GROWTH = 4;

export interface LevelLimits {
  /** Number of tables in level 0 that starts its compaction. */
  readonly level0Tables: number;
  /**
   * What every level below level 0 may hold, in bytes: about as much as level 0 holds when it is compacted.
   */
  readonly level1Bytes: number;
  /** How many times larger each next level may be. */
  readonly levelSizeRatio: number;
}

export interface LevelTargets {
  /** The level that level 0 is merged into. The levels between are empty. */
  readonly base: number;
  /** Bytes in each level. */
  readonly bytes: readonly number[];
  /** Target size of each level in bytes; 0 for level 0 and for levels above the base level. */
  readonly targets: readonly number[];
}

export function levelTargets(levels: readonly (readonly TableMeta[])[], limits: LevelLimits): LevelTargets {
  const bytes = levels.map(bytesOf);
  const targets = bytes.map(() => 0);
  const { level1Bytes, levelSizeRatio } = limits;
  const last = LEVELS - 1;
  let base = last;
  let largest = 0;
  for (let level = last; level > 0; level--) {
    if (bytes[level] === 0) continue;
    base = level;
    largest = Math.max(largest, bytes[level]!);
  }
  // The target of the first level in use, computed from the largest level.
  let size = largest / levelSizeRatio ** (last - base);
  const smallest = level1Bytes / levelSizeRatio;
  if (size <= smallest) {
    size = smallest;
  } else {
    while (base > 1 && size > BASE_GROWTH * level1Bytes) {
      base--;
      size /= levelSizeRatio;
    }
    size = Math.min(size, BASE_GROWTH * level1Bytes);
  }
  for (let level = base; level <= last; level++) {
    // A level smaller than what level 0 holds only adds a rewrite.
    targets[level] = Math.max(size, level1Bytes);
    size *= levelSizeRatio;
  }
  return { base, bytes, targets };
}

/** How full a level is; from 1 on it should be compacted. */
export function levelScore(
  { base, bytes, targets }: LevelTargets,
  level: number,
  level0Count: number,
  limits: LevelLimits,
): number {
  if (level === 0) return level0Count / limits.level0Tables;
  if (level < base || level >= LEVELS - 1) return 0;
  return bytes[level]! / targets[level]!;
}

/**
 * Estimate of the bytes that must be written until no level is over its target: level 0 with the base level,
 * then the excess of each level with its share of the next level.
 */
export function compactionDebt(levels: readonly (readonly TableMeta[])[], limits: LevelLimits): number {
  const { base, bytes, targets } = levelTargets(levels, limits);
  let debt = 0;
  let added = 0;
  if (levels[0]!.length >= limits.level0Tables) {
    debt = bytes[0]! + bytes[base]!;
    added = bytes[0]!;
  }
  for (let level = base; level < LEVELS - 1; level++) {
    const held = bytes[level]! + added;
    const excess = held - targets[level]!;
    if (excess <= 0) break;
    const next = bytes[level + 1]!;
    debt += excess * (1 + Math.min(next / held, limits.levelSizeRatio));
    added = excess;
  }
  return Math.round(debt);
}
