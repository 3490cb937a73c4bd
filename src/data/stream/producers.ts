/**
 * The recent messages of the idempotent producers of a stream, in its tree. A message has a name, which Redis
 * calls an idempotent id. A stream that has never used the feature has none of these items.
 *
 *     02 00                     `Settings`, and the place of the sweep: five u56
 *     02 01 producer            its number
 *     02 02 number 00 name      a record: the id of the message's entry
 *     02 02 number 01 id name   nothing: the producer's records from the oldest on
 *
 * A record expires with the time in its id. Lookups ignore it from then on. It stays stored until newer
 * records displace it, or until later writes sweep away its producer.
 */
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { Transaction } from "../transaction.ts";
import { NO_BYTES } from "../tree/page.ts";
import { compareIds, ID_BYTES, idAt, type StreamId } from "./id.ts";
import { Section, type Span } from "./section.ts";
import type { Stream } from "./stream.ts";

export interface Settings {
  readonly durationSeconds: number;
  /** For each producer. */
  readonly recordsMax: number;
  /** These two count all messages so far. */
  readonly added: number;
  readonly duplicates: number;
}

export interface Producer {
  readonly name: Uint8Array;
  /** The oldest first. */
  readonly records: readonly { readonly name: Uint8Array; readonly id: StreamId }[];
}

export const DEFAULT_SETTINGS: Settings = { durationSeconds: 100, recordsMax: 100, added: 0, duplicates: 0 };
export const DURATION_SECONDS_MAX = 86_400;
export const RECORDS_MAX = 10_000;

const SETTINGS_KEY = Uint8Array.of(2, 0);
const NAMES = Uint8Array.of(2, 1);
const RECORDS = Uint8Array.of(2, 2);
const U56 = 7;
/** Each new producer, and every so many records, pay for a look at a few producers. */
const SWEEP_INTERVAL = 32;
const SWEPT_PRODUCERS = 4;

/** Changes reach the transaction with `save` and then `Stream.save`. */
export class Producers {
  settings = DEFAULT_SETTINGS;
  /** Whether the stream has used the feature. */
  readonly isStored: boolean;
  readonly #stream: Stream;
  readonly #transaction: Transaction;
  readonly #names: Section;
  #sweepAt = 0;

  constructor(transaction: Transaction, stream: Stream) {
    this.#stream = stream;
    this.#transaction = transaction;
    this.#names = new Section(stream.tree, NAMES);
    const stored = stream.tree.get(SETTINGS_KEY);
    this.isStored = stored !== undefined;
    if (stored === undefined) return;
    const at = (index: number): number => readUint(stored, index * U56, U56);
    this.settings = { durationSeconds: at(0), recordsMax: at(1), added: at(2), duplicates: at(3) };
    this.#sweepAt = at(4);
  }

  /** Needs feature level 10. */
  save(): void {
    this.#transaction.expectLevel10?.("a stream with idempotent producers");
    this.#stream.needsLevel10 = true;
    const { durationSeconds, recordsMax, added, duplicates } = this.settings;
    const stored = new Uint8Array(5 * U56);
    for (const [index, value] of [durationSeconds, recordsMax, added, duplicates, this.#sweepAt].entries())
      writeUint(stored, index * U56, U56, Math.min(value, Number.MAX_SAFE_INTEGER));
    this.#stream.tree.set(SETTINGS_KEY, stored);
  }

  /** The entry that the producer has recently added for this message. */
  find(producer: Uint8Array, message: Uint8Array): StreamId | undefined {
    const number = this.#names.get(producer);
    const id = number && this.#section(number, 0).get(message);
    return id && compareIds(id, this.#oldestId) >= 0 ? id : undefined;
  }

  /** Replaces any other record of the message. */
  record(producer: Uint8Array, message: Uint8Array, id: StreamId): void {
    const known = this.#names.get(producer);
    const number = known ?? this.#stream.newNumber();
    if (known === undefined) this.#names.set(producer, number);
    const [byName, byAge] = [this.#section(number, 0), this.#section(number, 1)];
    const replaced = byName.get(message);
    if (replaced !== undefined) byAge.delete(concatBytes([replaced, message]));
    const { from, to } = byAge.all();
    if (to - from >= this.settings.recordsMax) {
      const oldest = byAge.keyAt(from);
      byAge.delete(oldest);
      byName.delete(oldest.slice(ID_BYTES));
    }
    byName.set(message, id);
    byAge.set(concatBytes([id, message]), NO_BYTES);
    this.settings = { ...this.settings, added: this.settings.added + 1 };
    if (known === undefined || this.settings.added % SWEEP_INTERVAL === 0) this.#sweep();
  }

  countDuplicate(): void {
    this.settings = { ...this.settings, duplicates: this.settings.duplicates + 1 };
  }

  /** Forgets all messages. */
  clear(): void {
    this.#names.clear();
    new Section(this.#stream.tree, RECORDS).clear();
  }

  /**
   * The producers whose names follow `after`, with the number of their unexpired records, which may be 0. The
   * stream must not change meanwhile.
   */
  *list(after = NO_BYTES): Generator<{ readonly count: number; load(): Producer }, void> {
    const names = this.#names;
    const first = names.rankOf(concatBytes([after, Uint8Array.of(0)]));
    for (const cursor = names.range({ from: first, to: names.all().to }); cursor.next(); ) {
      const name = names.keyOf(cursor);
      const byAge = this.#section(cursor.value(), 1);
      const span = this.#unexpired(byAge);
      yield { count: span.to - span.from, load: () => ({ name, records: recordsIn(byAge, span) }) };
    }
  }

  /** Removes the next few producers, if all their records have expired. */
  #sweep(): void {
    for (let i = 0; i < SWEPT_PRODUCERS; i++) {
      const { from, to } = this.#names.all();
      if (i >= to - from) return;
      this.#sweepAt %= to - from;
      const { tree } = this.#stream;
      const rank = from + this.#sweepAt;
      const number = tree.valueAt(rank);
      const unexpired = this.#unexpired(this.#section(number, 1));
      if (unexpired.to > unexpired.from) this.#sweepAt++;
      else {
        new Section(tree, concatBytes([RECORDS, number])).clear();
        tree.removeRange(rank, rank + 1);
      }
    }
  }

  /** The lowest id that has not expired. */
  get #oldestId(): StreamId {
    return idAt(Math.max(0, this.#transaction.wallMs - 1000 * this.settings.durationSeconds + 1));
  }

  #unexpired(byAge: Section): Span {
    return { from: byAge.rankOf(this.#oldestId), to: byAge.all().to };
  }

  #section(number: Uint8Array, kind: number): Section {
    return new Section(this.#stream.tree, concatBytes([RECORDS, number, Uint8Array.of(kind)]));
  }
}

function recordsIn(byAge: Section, span: Span): Producer["records"] {
  const keys: Uint8Array[] = [];
  for (const cursor = byAge.range(span); cursor.next(); ) keys.push(byAge.keyOf(cursor));
  return keys.map((key) => ({ name: key.slice(ID_BYTES), id: key.slice(0, ID_BYTES) }));
}
