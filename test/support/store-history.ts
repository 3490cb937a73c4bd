/**
 * Records what a random run did to a store, and so what the store may contain afterwards.
 *
 * All batches are ordered by their sequence numbers. A crash may lose unlogged batches that no durable seal
 * covers, and the last logged ones, but nothing else. Every logged batch writes its number, and so does every
 * seal. So a recovered store says itself which of the allowed states it has, and its content must match that
 * state.
 */
import { expect } from "bun:test";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import type {
  DurableEngine,
  ScanRange,
  SealListener,
  Snapshot,
  WriteBatch,
  WriteOptions,
} from "../../src/storage/engine.ts";

/** A change within a batch. Keys and values are text. */
export type Change =
  | { readonly kind: "put"; readonly key: string; readonly value: string; readonly expiresAt?: number }
  | { readonly kind: "delete"; readonly key: string }
  | { readonly kind: "deleteRange"; readonly gte: string; readonly lt: string };

interface StoredValue {
  readonly value: string;
  /** The time at which it expires, or 0 if it does not. */
  readonly expiresAt: number;
}

/** The content of the store, with expired values. */
export type StoreState = Map<string, StoredValue>;

/** The keys with the number of the last logged batch and of the last seal. */
const LOGGED = "!logged";
const SEALED = "!sealed";

interface Written {
  readonly changes: readonly Change[];
  /** The number of a logged batch. */
  readonly logged: number | undefined;
  /** How many sequence numbers it takes. */
  readonly count: number;
  /** Its first sequence number. For a queued batch it is found later, in `#ordered`. */
  readonly first: number | undefined;
  refused: boolean;
}

/** A requested checkpoint: the last visible sequence number at that time, and whether it was acknowledged. */
export interface Checkpoint {
  readonly directory: string;
  readonly sequence: number;
  isDurable: boolean;
}

export class StoreHistory implements SealListener {
  /** The content before this history. */
  readonly #base: StoreState;
  #baseSequence = 0;
  #engine: DurableEngine | undefined;
  readonly #known: Written[] = [];
  /** Batches that became visible in this order, at times that only the engine knows. */
  readonly #queued: Written[] = [];
  /** The last sequence number of each seal. */
  readonly #seals = new Map<number, number>();
  readonly #checkpoints: Checkpoint[] = [];
  /** The engine numbers seals from 1 on after each opening. The mark in the store keeps counting. */
  readonly #baseSeal: number;
  /** The store's own time, which never goes back. */
  #time = 0;
  #lastLogged: number;
  #durableLogged: number;
  #durableSeal: number;

  /** `base` is the durable content of the store before, and `time` the latest time that it was given. */
  constructor(base: StoreState = new Map(), time = 0) {
    this.#base = base;
    this.#time = time;
    this.#lastLogged = Number(base.get(LOGGED)?.value ?? 0);
    this.#durableLogged = this.#lastLogged;
    this.#baseSeal = Number(base.get(SEALED)?.value ?? 0);
    this.#durableSeal = this.#baseSeal;
  }

  /** Called when the store was opened and before it is written. */
  begin(engine: DurableEngine): void {
    this.#engine = engine;
    this.#baseSequence = this.#sequence();
    // Expired values may be gone already, so readers must use at least this time.
    engine.advanceTime(this.#time);
  }

  /** Whether the store was opened. */
  get hasBegun(): boolean {
    return this.#engine !== undefined;
  }

  /**
   * The number of batches that were acknowledged as durable, with those of earlier histories of the store.
   */
  get durableLogged(): number {
    return this.#durableLogged;
  }

  /** The batch of a seal. The engine calls this. */
  beforeSeal(seal: number, batch: WriteBatch): void {
    const first = this.#sequence() + 1;
    const mark = this.#baseSeal + seal;
    batch.put(utf8(SEALED), utf8(String(mark)));
    const change: Change = { kind: "put", key: SEALED, value: String(mark) };
    this.#known.push({ changes: [change], logged: undefined, count: batch.count, first, refused: false });
    this.#seals.set(mark, first + batch.count - 1);
  }

  flushed(seal: number): void {
    expect(this.#baseSeal + seal).toBe(this.#durableSeal + 1);
    this.#durableSeal++;
  }

  /** Writes an unlogged batch. */
  writeUnlogged(changes: readonly Change[]): void {
    const first = this.#sequence() + 1;
    const batch = this.#batchOf(changes);
    this.#engine!.writeUnlogged(batch);
    this.#known.push({ changes, logged: undefined, count: batch.count, first, refused: false });
  }

  /** Replaces up to `length` characters at the start of a value in place, if the key exists. */
  edit(key: string, length: number, text: string): void {
    const first = this.#sequence() + 1;
    const before = this.now.get(key);
    const stored = this.#engine!.getEntry(utf8(key));
    if (stored === undefined) return;
    const { value, expiresAt } = before!;
    this.#engine!.editUnlogged(utf8(key), stored, [{ offset: 0, length, value: utf8(text) }], expiresAt, 0);
    const change: Change = { kind: "put", key, value: text + value.slice(length), expiresAt };
    this.#known.push({ changes: [change], logged: undefined, count: 1, first, refused: false });
  }

  /**
   * Writes a batch through the engine's queue. With `wal` it is logged. Rejects like the engine. A batch that
   * was rejected because of a full disk must not be in the store. After other errors its outcome is unknown.
   */
  async write(changes: readonly Change[], options: WriteOptions = {}): Promise<void> {
    const number = options.wal === false ? undefined : ++this.#lastLogged;
    const mark: Change[] = number === undefined ? [] : [{ kind: "put", key: LOGGED, value: String(number) }];
    const all = [...changes, ...mark];
    const batch = this.#batchOf(all);
    const written: Written = {
      changes: all,
      logged: number,
      count: batch.count,
      first: undefined,
      refused: false,
    };
    this.#queued.push(written);
    try {
      await this.#engine!.write(batch, options);
    } catch (error) {
      written.refused = (error as { code?: unknown }).code === "READ_ONLY";
      throw error;
    }
    if (options.sync !== false) this.#durableLogged = Math.max(this.#durableLogged, number ?? 0);
  }

  /** Flushes the store, which makes all earlier writes durable. */
  async flush(): Promise<void> {
    const sequence = this.#sequence();
    const logged = this.#ordered().filter(({ last }) => last <= sequence);
    await this.#engine!.flush();
    expect(this.#seals.get(this.#durableSeal)!).toBeGreaterThanOrEqual(sequence);
    for (const { written } of logged)
      this.#durableLogged = Math.max(this.#durableLogged, written.logged ?? 0);
  }

  /** The last time that the store was given. */
  get time(): number {
    return this.#time;
  }

  advanceTime(now: number): void {
    this.#time = Math.max(this.#time, now);
    this.#engine!.advanceTime(now);
  }

  /**
   * Makes a checkpoint. The directory then has a store with all earlier writes, whatever happens to this one.
   * See `checkCheckpoint`.
   */
  async checkpoint(directory: string): Promise<void> {
    const checkpoint = { directory, sequence: this.#sequence(), isDurable: false };
    this.#checkpoints.push(checkpoint);
    await this.#engine!.checkpoint(directory);
    checkpoint.isDurable = true;
  }

  /** The requested checkpoints, and whether they were acknowledged. */
  get checkpoints(): readonly Checkpoint[] {
    return this.#checkpoints;
  }

  /**
   * Checks that `engine`, opened in a checkpoint's directory, has the durable content of some moment after
   * the request.
   */
  checkCheckpoint(engine: DurableEngine, { sequence }: Checkpoint): void {
    const seal = markOf(engine, SEALED);
    const last = this.#seals.get(seal);
    if (last === undefined || last < sequence)
      throw new Error(`a checkpoint of ${sequence} has seal ${seal}, which ends at ${last}`);
    checkState(engine, this.stateAt(last), this.#time);
  }

  /** The visible content at a sequence number of this history. */
  stateAt(sequence: number): StoreState {
    return this.#state(({ last }) => last <= sequence);
  }

  /** The visible content now. */
  get now(): StoreState {
    return this.stateAt(this.#sequence());
  }

  /**
   * Checks that `engine`, opened after this history was interrupted, has an allowed content, and returns
   * that.
   */
  checkRecovered(engine: DurableEngine): StoreState {
    const logged = markOf(engine, LOGGED);
    expect(logged).toBeGreaterThanOrEqual(this.#durableLogged);
    expect(logged).toBeLessThanOrEqual(this.#lastLogged);
    const seal = markOf(engine, SEALED);
    expect(seal).toBeGreaterThanOrEqual(this.#durableSeal);
    const flushedSequence = seal === this.#baseSeal ? this.#baseSequence : this.#seals.get(seal)!;
    if (flushedSequence === undefined)
      throw new Error(`the store claims to have seal ${seal}, which never existed`);
    if (this.#queued.some((written) => written.logged === logged && written.refused))
      throw new Error(`the store has batch ${logged}, which was rejected`);
    const state = this.#state(
      ({ last, written }) =>
        last <= flushedSequence || (written.logged !== undefined && written.logged <= logged),
    );
    checkState(engine, state, this.#time);
    return state;
  }

  /** All batches in order, with their last sequence numbers. */
  #ordered(): { readonly written: Written; readonly last: number }[] {
    const ordered: { written: Written; last: number }[] = [];
    const queued = this.#queued.filter(({ refused }) => !refused);
    let next = this.#baseSequence + 1;
    const take = (written: Written): void => {
      next += written.count;
      ordered.push({ written, last: next - 1 });
    };
    let position = 0;
    for (const known of this.#known) {
      // The queued batches fill the gaps between batches with known positions.
      while (next < known.first!) take(queued[position++]!);
      if (next !== known.first) throw new Error(`sequence number ${next} was expected to be ${known.first}`);
      take(known);
    }
    for (; position < queued.length; position++) take(queued[position]!);
    return ordered;
  }

  #state(includes: (place: { written: Written; last: number }) => boolean): StoreState {
    const state = new Map(this.#base);
    for (const place of this.#ordered()) {
      if (!includes(place)) continue;
      for (const change of place.written.changes) applyChange(state, change);
    }
    return state;
  }

  #batchOf(changes: readonly Change[]): WriteBatch {
    const batch = this.#engine!.newBatch();
    for (const change of changes) {
      if (change.kind === "put") batch.put(utf8(change.key), utf8(change.value), change.expiresAt);
      else if (change.kind === "delete") batch.delete(utf8(change.key));
      else batch.deleteRange(utf8(change.gte), utf8(change.lt));
    }
    return batch;
  }

  /** The last visible sequence number. */
  #sequence(): number {
    using snapshot = this.#engine!.snapshot();
    return snapshot.sequence;
  }
}

function markOf(engine: DurableEngine, key: string): number {
  return Number(fromUtf8(engine.getSync(utf8(key)) ?? utf8("0")));
}

function applyChange(state: StoreState, change: Change): void {
  switch (change.kind) {
    case "put":
      state.set(change.key, { value: change.value, expiresAt: change.expiresAt ?? 0 });
      return;
    case "delete":
      state.delete(change.key);
      return;
    case "deleteRange":
      for (const key of state.keys()) if (change.gte <= key && key < change.lt) state.delete(key);
  }
}

/**
 * Checks that scans in both directions and gets return `state`, either the current one or that of `snapshot`,
 * at the time `now`. The comparison is written by hand, since this is called very often.
 */
export function checkState(engine: DurableEngine, state: StoreState, now: number, snapshot?: Snapshot): void {
  const keys: string[] = [];
  for (const [key, { expiresAt }] of state) if (expiresAt === 0 || expiresAt > now) keys.push(key);
  keys.sort();
  checkScan(engine, { snapshot, now }, keys, state);
  checkScan(engine, { snapshot, now, reverse: true }, keys.toReversed(), state);
  let next = 0;
  for (const key of [...state.keys()].sort()) {
    const found = engine.getSync(utf8(key), snapshot, now);
    const expected = key === keys[next] ? state.get(keys[next++]!)!.value : undefined;
    const value = found === undefined ? undefined : fromUtf8(found);
    if (value !== expected) throw new Error(`get ${key}: ${value}, expected ${expected}`);
  }
}

function checkScan(
  engine: DurableEngine,
  range: ScanRange,
  keys: readonly string[],
  state: StoreState,
): void {
  using iterator = engine.iterate(range);
  for (const key of keys) {
    const found = iterator.next() ? `${fromUtf8(iterator.key)}=${fromUtf8(iterator.value)}` : "the end";
    const expected = `${key}=${state.get(key)!.value}`;
    if (found !== expected) throw new Error(`scan at ${key}: ${found}, expected ${expected}`);
  }
  if (iterator.next()) throw new Error(`scan: ${fromUtf8(iterator.key)}, expected the end`);
}
