/**
 * Measures the garbage in a store's tables. Counting tombstones is not enough: a tombstone may hide ten bytes
 * or ten megabytes, and an overwrite leaves none.
 *
 * The survey picks evenly spread bytes of the table files, and takes the entries that occupy them as samples.
 * So each sample stands for the same number of bytes, whatever the sizes of the entries. A sample is garbage
 * if it has no value, or if its key has a newer version.
 *
 * For example, with one sample per megabyte, 300 samples have a tombstone in table 17. A merge of table 17
 * with the tables below it then frees about 300 MB.
 */
import type { Background } from "../../env/env.ts";
import { xxh32 } from "../../lib/hash.ts";
import { LOOK_UP_JOB, SAMPLE_JOB } from "../background-jobs.ts";
import { containsKey, firstNotBefore } from "../key-range.ts";
import type { Levels } from "../levels.ts";
import { bytesOf, type TableMeta } from "../manifest/manifest.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { requestStop } from "./job-control.ts";
import { type Sample, type TablesArgument, type Version, versionOf } from "./sample-jobs.ts";
import { Stripes } from "./visibility.ts";

/** A large store has between half this many samples and this many. */
const SAMPLES_MAX = 1024;

export interface SurveyHost {
  readonly background: Background;
  readonly directory: string;
  readonly levels: Levels;
  /** Sequence numbers of the snapshots, ascending. */
  snapshots(): number[];
  memtable(): Memtable;
  /**
   * The store's time, which decides which values have expired. `now` is its current value, and `afterFlush`
   * is the value that it may reach once the memtable is flushed.
   */
  times(): { readonly now: number; readonly afterFlush: number };
}

export interface Garbage {
  /** By file number, the bytes that are freed if the table is merged with all that it overlaps. */
  readonly byTable: ReadonlyMap<number, number>;
  /** The bytes in tables that become garbage with a flush of the memtable. */
  readonly afterFlush: number;
}

/** How much of a garbage sample counts, from 0 to 1. Expired values count as deleted. */
export interface GarbageWeights {
  readonly deleted: number;
  readonly overwritten: number;
}

interface TableVersion extends Version {
  readonly table: number;
}

interface SampledKey {
  readonly table: number;
  readonly sample: Sample;
  /** The newer versions of the key. */
  readonly newer: TableVersion[];
}

export class GarbageSurvey {
  readonly #host: SurveyHost;
  readonly #spacingMin: number;
  readonly #stop = new Int32Array(new SharedArrayBuffer(4));
  /** The bytes that one sample stands for. */
  #spacing = 0;
  #seed = 0;
  /** The samples by file number. Tables never change, so each is sampled once. */
  #samples = new Map<number, readonly Sample[]>();
  #surveyed: Levels["metas"] | undefined;
  #keys: readonly SampledKey[] = [];

  /** `spacingMin` is the smallest distance between samples, in bytes. */
  constructor(host: SurveyHost, spacingMin: number) {
    this.#host = host;
    this.#spacingMin = spacingMin;
  }

  /** Surveys the tables, unless they are unchanged. Rejects with `JobStopped` after `stop`. */
  async update(): Promise<void> {
    const { levels } = this.#host;
    const { metas } = levels;
    if (metas === this.#surveyed) return;
    const release = levels.hold();
    try {
      await this.#sample(metas.flat());
      this.#keys = await this.#lookUp(metas);
      this.#surveyed = metas;
    } finally {
      release();
    }
  }

  /** Makes the next survey take other samples. */
  redraw(): void {
    this.#samples = new Map();
    this.#seed++;
  }

  stop(): void {
    requestStop(this.#stop);
  }

  /** The weighted garbage in the surveyed tables that no snapshot needs. It reads nothing from the disk. */
  garbage({ deleted, overwritten }: GarbageWeights): Garbage {
    const { now, afterFlush: flushTime } = this.#host.times();
    const memtable = this.#host.memtable();
    const stripes = new Stripes(this.#host.snapshots());
    const byTable = new Map<number, number>();
    let afterFlush = 0;
    for (const { table, sample, newer } of this.#keys) {
      const hides = ({ sequence }: Version): boolean => stripes.of(sequence) === stripes.of(sample.sequence);
      const bytesAt = (time: number, hiding: readonly Version[]): number => {
        if ([sample, ...hiding].some(({ goneAt }) => goneAt <= time)) return deleted * this.#spacing;
        return hiding.length > 0 ? overwritten * this.#spacing : 0;
      };
      const inTables = newer.filter(hides);
      const bytes = bytesAt(now, inTables);
      if (bytes > 0) {
        const remover = sample.goneAt <= now ? table : inTables[0]!.table;
        byTable.set(remover, (byTable.get(remover) ?? 0) + bytes);
        continue;
      }
      const { entry, coveringSequence } = memtable.newest(sample.key);
      const newest = versionOf(entry, coveringSequence);
      afterFlush += bytesAt(
        flushTime,
        newest !== undefined && hides(newest) ? [...inTables, newest] : inTables,
      );
    }
    return { byTable, afterFlush };
  }

  async #sample(tables: readonly TableMeta[]): Promise<void> {
    // A power of two, so that the samples stay valid while the store grows or shrinks a little.
    const spacing = 2 ** Math.ceil(Math.log2(Math.max(1, this.#spacingMin, bytesOf(tables) / SAMPLES_MAX)));
    if (spacing !== this.#spacing) this.redraw();
    this.#spacing = spacing;
    const samples = new Map<number, readonly Sample[]>();
    const missing = new Map<number, number[]>();
    for (const table of tables) {
      const known = this.#samples.get(table.number);
      const offsets = known === undefined ? offsetsIn(table, spacing, this.#seed) : [];
      if (offsets.length > 0) missing.set(table.number, offsets);
      else samples.set(table.number, known ?? []);
    }
    this.#samples = new Map([...samples, ...(await this.#run<number, Sample>(SAMPLE_JOB, missing))]);
  }

  async #lookUp(levels: Levels["metas"]): Promise<SampledKey[]> {
    const keys: SampledKey[] = [];
    const asked = new Map<number, SampledKey[]>();
    for (const table of levels.flat()) {
      for (const sample of this.#samples.get(table.number) ?? []) {
        const sampled = { table: table.number, sample, newer: [] };
        keys.push(sampled);
        for (const { number } of mayHaveNewer(levels, table, sample.key))
          if (!asked.get(number)?.push(sampled)) asked.set(number, [sampled]);
      }
    }
    const items = new Map([...asked].map(([number, all]) => [number, all.map(({ sample }) => sample.key)]));
    for (const [table, versions] of await this.#run<Uint8Array, Version | undefined>(LOOK_UP_JOB, items)) {
      for (const [i, version] of versions.entries()) {
        const { sample, newer } = asked.get(table)![i]!;
        if (version !== undefined && version.sequence > sample.sequence) newer.push({ ...version, table });
      }
    }
    // The oldest of the newer versions is the nearest one, and so the cheapest to merge with the sample.
    for (const { newer } of keys) newer.sort((a, b) => a.sequence - b.sequence);
    return keys;
  }

  async #run<Item, Result>(job: string, items: Map<number, Item[]>): Promise<Map<number, Result[]>> {
    if (items.size === 0) return new Map();
    const { background, directory } = this.#host;
    const argument: TablesArgument<Item> = { directory, items, stop: this.#stop };
    return (await background.run(job, argument)) as Map<number, Result[]>;
  }
}

/** One pseudorandom offset in every `spacing` bytes of the table. A shorter table may get none. */
function offsetsIn({ number, bytes }: TableMeta, spacing: number, seed: number): number[] {
  const offsets: number[] = [];
  for (let start = 0; start < bytes; start += spacing) {
    const hash = xxh32(new Uint8Array(Uint32Array.of(number, start / spacing).buffer), seed);
    const offset = start + Math.floor((hash / 2 ** 32) * spacing);
    if (offset < bytes) offsets.push(offset);
  }
  return offsets;
}

/** The tables that may have a newer version of a key of `table`. */
function mayHaveNewer(levels: Levels["metas"], table: TableMeta, key: Uint8Array): TableMeta[] {
  const tables = levels[0]!.filter(
    (other) => table.level > 0 || other.largestSequence > table.largestSequence,
  );
  for (const sorted of levels.slice(1, table.level)) {
    const next = sorted[firstNotBefore(sorted, key)];
    if (next !== undefined) tables.push(next);
  }
  if (table.overwritten + table.rangeTombstones > 0) tables.push(table);
  return tables.filter((other) => containsKey(other, key));
}
