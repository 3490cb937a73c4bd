/**
 * A time series is a collection whose state holds its settings. Its tree has these items:
 *
 * | key | value |
 * |---|---|
 * | `00` | the labels, as JSON |
 * | `01` | the key to which the links belong, and the source, as JSON |
 * | `02`, u8 position | a rule with its open bucket (`rule.ts`) |
 * | u64 timestamp, with the highest bit set | f64 |
 */
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { Collection } from "../collection.ts";
import { STATE_OFFSET } from "../collection-header.ts";
import type { EventName } from "../events.ts";
import type { Transaction } from "../transaction.ts";
import type { Tree } from "../tree/tree.ts";
import { later, NO_TIME, type Sample, TIME_MAX } from "./accumulator.ts";
import { decodeLabels, encodeLabels, type Labels } from "./labels.ts";
import { decodeRule, encodeRule, type Rule } from "./rule.ts";

/** RDB and the state number them in this order, from 1. */
export const POLICIES = ["block", "last", "first", "min", "max", "sum"] as const;
export type Policy = (typeof POLICIES)[number];

export interface Settings {
  /** 0: forever. */
  readonly retention: bigint;
  readonly policy: Policy;
  /** A new sample is dropped if it is within both distances of the last one. */
  readonly ignoredTime: bigint;
  readonly ignoredValue: number;
  /** These two only tune Redis. */
  readonly chunkBytes: number;
  readonly isCompressed: boolean;
}

export const DEFAULT_SETTINGS: Settings = {
  retention: 0n,
  policy: "block",
  ignoredTime: 0n,
  ignoredValue: 0,
  chunkBytes: 4096,
  isCompressed: true,
};

/** The other keys that a series names, each as its `nameOfBytes`. */
export interface Links {
  readonly source: string | undefined;
  readonly rules: readonly Rule[];
}

export const NO_LINKS: Links = { source: undefined, rules: [] };

const LABELS_KEY = Uint8Array.of(0);
const LINKS_KEY = Uint8Array.of(1);
const RULE_PREFIX = 2;
const ITEMS_BEFORE_RULES = 2;
/** The offsets in the state. */
const AT = {
  labelHash: 0,
  retention: 8,
  ignoredTime: 16,
  ignoredValue: 24,
  chunkBytes: 32,
  policy: 36,
  isCompressed: 37,
  rules: 38,
  end: 39,
} as const;
/** Expired samples are removed together, and so few at a time that a shorter retention stalls nothing. */
const TRIM = { every: 64, samplesMax: 4096 } as const;

const scratch = new Uint8Array(AT.end);
const view = new DataView(scratch.buffer);

export class Series {
  readonly collection: Collection;
  readonly key: Uint8Array;
  settings: Settings;
  readonly #tree: Tree;
  #labelHash: number;
  #ruleCount: number;
  #hasNewLabels = false;
  #lastTime: bigint | undefined;

  private constructor(collection: Collection, key: Uint8Array) {
    this.collection = collection;
    this.key = key;
    this.#tree = collection.tree;
    scratch.set(collection.state);
    this.settings = {
      retention: view.getBigInt64(AT.retention),
      policy: POLICIES[scratch[AT.policy]! - 1]!,
      ignoredTime: view.getBigInt64(AT.ignoredTime),
      ignoredValue: view.getFloat64(AT.ignoredValue),
      chunkBytes: view.getUint32(AT.chunkBytes),
      isCompressed: scratch[AT.isCompressed] === 1,
    };
    this.#labelHash = view.getFloat64(AT.labelHash);
    this.#ruleCount = scratch[AT.rules]!;
  }

  /** Returns `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if it has another type. */
  static open(transaction: Transaction, key: Uint8Array): Series | undefined {
    const collection = Collection.open(transaction, key, "timeseries");
    return collection && new Series(collection, key);
  }

  static create(
    transaction: Transaction,
    key: Uint8Array,
    settings: Settings,
    labels: Labels,
    deadline = 0,
  ): Series {
    const collection = Collection.create(transaction, key, "timeseries", deadline);
    collection.state = new Uint8Array(AT.end);
    const series = new Series(collection, key);
    series.configure(settings, labels);
    series.link(NO_LINKS);
    return series;
  }

  get labels(): Labels {
    return decodeLabels(this.#tree.get(LABELS_KEY)!);
  }

  get labelHash(): number {
    return this.#labelHash;
  }

  /** Whether rules are stored, although they may not count. */
  get mayHaveRules(): boolean {
    return this.#ruleCount > 0;
  }

  /**
   * Links count only under the key for which they were made. So a restored copy has none, and a series that
   * an import builds under another name gets them with its final name.
   */
  get links(): Links {
    const [owner, source] = JSON.parse(nameOfBytes(this.#tree.get(LINKS_KEY)!)) as string[];
    if (owner !== nameOfBytes(this.key)) return NO_LINKS;
    const rules: Rule[] = [];
    for (const cursor = this.#tree.range(ITEMS_BEFORE_RULES, this.#firstRank); cursor.next(); )
      rules.push(decodeRule(cursor.value()));
    return { source, rules };
  }

  /** `NO_TIME` if there are no samples. */
  get lastTime(): bigint {
    const { size } = this.#tree;
    this.#lastTime ??= size === this.#firstRank ? NO_TIME : timeIn(this.#tree.keyAt(size - 1));
    return this.#lastTime;
  }

  /** Earlier samples have expired. They are hidden until they are removed. */
  get oldestTime(): bigint {
    return oldestTimeOf(this.settings, this.lastTime);
  }

  /** Without `labels`, they stay as they are. */
  configure(settings: Settings, labels?: Labels): void {
    this.settings = settings;
    if (labels !== undefined) {
      const encoded = encodeLabels(labels);
      this.#tree.set(LABELS_KEY, encoded);
      this.#labelHash = Number(BigInt.asUintN(53, xxh64(encoded)));
      this.#hasNewLabels = true;
    }
    this.#storeState();
  }

  /** `owner`: the key under which the links count. */
  link({ source, rules }: Links, owner = nameOfBytes(this.key)): void {
    const names = source !== undefined ? [owner, source] : rules.length > 0 ? [owner] : [];
    this.#tree.set(LINKS_KEY, bytesOfName(JSON.stringify(names)));
    this.setRules(rules);
  }

  setRules(rules: readonly Rule[]): void {
    this.#tree.removeRange(ITEMS_BEFORE_RULES + rules.length, this.#firstRank);
    for (const [at, rule] of rules.entries())
      this.#tree.set(Uint8Array.of(RULE_PREFIX, at), encodeRule(rule));
    if (rules.length === this.#ruleCount) return;
    this.#ruleCount = rules.length;
    this.#storeState();
  }

  valueAt(time: bigint): number | undefined {
    const value = this.#tree.get(keyOf(time));
    return value && valueIn(value);
  }

  /** Like `samples` and `remove`, it includes both ends. */
  count(from = 0n, to = TIME_MAX): number {
    return Math.max(0, this.#rankOf(to + 1n) - this.#rankOf(later(from, this.oldestTime)));
  }

  /** `skipped`: how many of the earliest samples to leave out. */
  *samples(from = 0n, to = TIME_MAX, isReverse = false, skipped = 0): Generator<Sample, undefined> {
    const first = this.#rankOf(later(from, this.oldestTime)) + skipped;
    for (const cursor = this.#tree.range(first, this.#rankOf(to + 1n), isReverse); cursor.next(); )
      yield { time: timeIn(cursor.key()), value: valueIn(cursor.value()) };
  }

  /** The nearest sample at or before `time`, or at or after it, whose value is not NaN. */
  neighbor(time: bigint, isBefore: boolean): Sample | undefined {
    const samples = isBefore ? this.samples(0n, time, true) : this.samples(time);
    return samples.find(({ value }) => !Number.isNaN(value));
  }

  set({ time, value }: Sample): void {
    const isLast = time > this.lastTime;
    this.#tree.set(keyOf(time), bytesOf(value), isLast);
    if (isLast) this.#lastTime = time;
    if (this.#tree.size % TRIM.every !== 0 || this.settings.retention === 0n) return;
    const first = this.#firstRank;
    this.#tree.removeRange(first, Math.min(first + TRIM.samplesMax, this.#rankOf(this.oldestTime)));
  }

  remove(from: bigint, to: bigint): void {
    this.#tree.removeRange(this.#rankOf(from), this.#rankOf(to + 1n));
    this.#lastTime = undefined;
  }

  /** New labels are logged with the key's whole value, because the index of labels ignores edits. */
  save(event: EventName): void {
    this.collection.save(event, this.#hasNewLabels ? -1 : undefined);
  }

  get #firstRank(): number {
    return ITEMS_BEFORE_RULES + this.#ruleCount;
  }

  #rankOf(time: bigint): number {
    if (time <= 0n) return this.#firstRank;
    return time > TIME_MAX ? this.#tree.size : this.#tree.rankOf(keyOf(time));
  }

  #storeState(): void {
    const { retention, policy, ignoredTime, ignoredValue, chunkBytes, isCompressed } = this.settings;
    view.setFloat64(AT.labelHash, this.#labelHash);
    view.setBigInt64(AT.retention, retention);
    view.setBigInt64(AT.ignoredTime, ignoredTime);
    view.setFloat64(AT.ignoredValue, ignoredValue);
    view.setUint32(AT.chunkBytes, chunkBytes);
    scratch[AT.policy] = POLICIES.indexOf(policy) + 1;
    scratch[AT.isCompressed] = Number(isCompressed);
    scratch[AT.rules] = this.#ruleCount;
    this.collection.state = scratch.slice();
  }
}

export function oldestTimeOf({ retention }: Settings, lastTime: bigint): bigint {
  return retention === 0n ? 0n : later(0n, lastTime - retention);
}

/** `Series.labelHash`, from the value of the key. */
export function labelHashIn(metadata: Uint8Array): number {
  return valueIn(metadata, STATE_OFFSET + AT.labelHash);
}

function keyOf(time: bigint): Uint8Array {
  view.setBigInt64(0, time);
  scratch[0]! |= 0x80;
  return scratch.slice(0, 8);
}

function timeIn(key: Uint8Array): bigint {
  copyBytes(scratch, 0, key, 0, 8);
  scratch[0]! &= 0x7f;
  return view.getBigInt64(0);
}

function bytesOf(value: number): Uint8Array {
  view.setFloat64(0, value);
  return scratch.slice(0, 8);
}

function valueIn(bytes: Uint8Array, at = 0): number {
  copyBytes(scratch, 0, bytes, at, at + 8);
  return view.getFloat64(0);
}
