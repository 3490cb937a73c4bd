/**
 * Collects the values that keys had when they were deleted. A deletion by many commands takes time, and
 * applications write meanwhile, so no single moment of the archive has the last value of every key.
 */
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { eventRowOf } from "../../data/events.ts";
import { endOf } from "../../data/field-expiry.ts";
import { concatBytes, equalBytes } from "../../lib/bytes.ts";
import type { ScratchEntry, ScratchMap } from "./scratch-file.ts";

export class DeletedValues {
  /**
   * By shard and key: the value before the first deletion. A later deletion removes only what was written
   * after the first, so it counts only if the first value has expired.
   */
  readonly saved: ScratchMap;
  readonly #values: ScratchMap;
  readonly #nowMs: number;
  /** The deletions of the current record. */
  #pending: (readonly [name: Uint8Array, entry: ScratchEntry])[] = [];
  /** The name of the previous key of the record, if its mutation reported that elements were removed. */
  #notified: Uint8Array | undefined;

  /** `values` holds the current values of the replay. */
  constructor(saved: ScratchMap, values: ScratchMap, nowMs: number) {
    this.saved = saved;
    this.#values = values;
    this.#nowMs = nowMs;
  }

  /**
   * Call this before the mutation is applied. `name` is the name of its key in `values`, or for a flush the
   * prefix of its shard.
   */
  observe(mutation: Mutation, name: Uint8Array): void {
    if (mutation.kind === "clear")
      for (const [key, entry] of this.#values.entries(name)) this.#save(concatBytes([name, key]), entry);
    if (mutation.kind === "delete" && (mutation.event === "del" || mutation.event === "json.del")) {
      const entry = this.#values.get(name);
      // A command that removes the last element, such as LPOP, reports its own event and then deletes the
      // key.
      const isEmptied =
        entry?.isCollection && this.#notified !== undefined && equalBytes(this.#notified, name);
      if (entry !== undefined && !isEmptied) this.#pending.push([name, entry]);
    }
    this.#notified =
      mutation.kind === "notify" && !eventRowOf(mutation.event)?.neverEmpties ? name : undefined;
  }

  /** A key that one record deletes and writes again was replaced, not deleted. */
  endRecord(): void {
    for (const [name, entry] of this.#pending)
      if (this.#values.get(name) === undefined) this.#save(name, entry);
    this.#pending = [];
    this.#notified = undefined;
  }

  #save(name: Uint8Array, { value, expiresAt, isCollection }: ScratchEntry): void {
    const first = this.saved.get(name);
    if (first === undefined || hasExpired(endOf(first), this.#nowMs))
      this.saved.put(name, value, expiresAt, isCollection);
  }
}
