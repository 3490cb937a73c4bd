/**
 * Collects the values that keys had when they were deleted. A deletion by many commands takes time, and
 * applications write meanwhile, so no single moment of the archive has the last value of every key.
 */
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { eventRowOf } from "../../data/events.ts";
import { endOf } from "../../data/field-expiry.ts";
import { concatBytes, equalBytes, fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { ScratchEntry, ScratchFile, ScratchMap } from "./scratch-file.ts";

/** A collection that vanished because a command removed its last element. */
export interface EmptiedKey {
  readonly key: Uint8Array;
  readonly event: string;
  readonly timeMs: number;
}

const NO_BYTES = new Uint8Array(0);

export class DeletedValues {
  /**
   * By shard and key: the value before the first deletion. A later deletion removes only what was written
   * after the first, so it counts only if the first value has expired.
   */
  readonly saved: ScratchMap;
  /** By shard and key: the first event that emptied a collection before any deletion, and its time. */
  readonly #emptied: ScratchMap;
  /** The collections that were created in the period. */
  readonly #created: ScratchMap;
  readonly #values: ScratchMap;
  readonly #nowMs: number;
  /** The deletions of the current record, with the event that has emptied the key. */
  #pending: (readonly [name: Uint8Array, entry: ScratchEntry, emptiedBy: string | undefined])[] = [];
  /** The previous mutation of the record, if it reported that elements were removed. */
  #notified: { readonly name: Uint8Array; readonly event: string } | undefined;

  /** `values` holds the current values of the replay. */
  constructor(file: ScratchFile, values: ScratchMap, nowMs: number) {
    this.saved = file.createMap();
    this.#emptied = file.createMap();
    this.#created = file.createMap();
    this.#values = values;
    this.#nowMs = nowMs;
  }

  /** `prefix` is that of a shard. */
  *emptied(prefix: Uint8Array): Generator<EmptiedKey, void> {
    for (const [key, { value }] of this.#emptied.entries(prefix)) {
      const [event, time] = fromUtf8(value).split(" ");
      yield { key, event: event!, timeMs: Number(time) };
    }
  }

  /**
   * Call this before the mutation is applied. `name` is the name of its key in `values`, or for a flush the
   * prefix of its shard.
   */
  observe(mutation: Mutation, name: Uint8Array): void {
    if (mutation.kind === "clear")
      for (const [key, entry] of this.#values.entries(name)) this.#save(concatBytes([name, key]), entry);
    if (mutation.kind === "put" && mutation.isCollection && this.#values.get(name) === undefined)
      this.#created.put(name, NO_BYTES);
    if (mutation.kind === "delete" && (mutation.event === "del" || mutation.event === "json.del")) {
      const entry = this.#values.get(name);
      // A command that removes the last element, such as LPOP, reports its own event and then deletes the
      // key.
      const notified = this.#notified;
      const isEmptied = entry?.isCollection && notified !== undefined && equalBytes(notified.name, name);
      if (entry !== undefined) this.#pending.push([name, entry, isEmptied ? notified.event : undefined]);
    }
    this.#notified =
      mutation.kind === "notify" && !eventRowOf(mutation.event)?.neverEmpties
        ? { name, event: mutation.event }
        : undefined;
  }

  /** A key that one record deletes and writes again was replaced, not deleted. */
  endRecord(timeMs: number): void {
    for (const [name, entry, emptiedBy] of this.#pending) {
      if (this.#values.get(name) !== undefined) continue;
      if (emptiedBy === undefined) this.#save(name, entry);
      else if (this.#isLoss(name, entry, emptiedBy)) this.#emptied.put(name, utf8(`${emptiedBy} ${timeMs}`));
    }
    this.#pending = [];
    this.#notified = undefined;
  }

  /** Nothing is lost if fields have expired, or if a queue was filled and drained within the period. */
  #isLoss(name: Uint8Array, entry: ScratchEntry, event: string): boolean {
    if (eventRowOf(event)?.isAutomatic || hasExpired(endOf(entry), this.#nowMs)) return false;
    if (event.includes("pop") && this.#created.get(name) !== undefined) return false;
    return this.saved.get(name) === undefined && this.#emptied.get(name) === undefined;
  }

  #save(name: Uint8Array, { value, expiresAt, isCollection }: ScratchEntry): void {
    const first = this.saved.get(name);
    if (first === undefined || hasExpired(endOf(first), this.#nowMs))
      this.saved.put(name, value, expiresAt, isCollection);
  }
}
