/**
 * The pending entries of a group in the order of their last delivery. Only a group that is read with CLAIM
 * has this index. It may lack pending entries that were deleted from the stream.
 */
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { NO_BYTES } from "../tree/page.ts";
import { compareIds, ID_BYTES, MAX_ID, type StreamId } from "./id.ts";
import type { Section } from "./section.ts";

const TIME_BYTES = 7;

export class TimeIndex {
  /** The pending entries from this id on may still be missing. Save the group after changing it. */
  nextId: StreamId;
  readonly #items: Section;

  constructor(items: Section, nextId: StreamId) {
    this.#items = items;
    this.nextId = nextId;
  }

  get isComplete(): boolean {
    return compareIds(this.nextId, MAX_ID) === 0;
  }

  add(id: StreamId, deliveredMs: number): void {
    this.#items.set(keyOf(id, deliveredMs), NO_BYTES);
  }

  delete(id: StreamId, deliveredMs: number): void {
    this.#items.delete(keyOf(id, deliveredMs));
  }

  /** The entry that follows `skipped` older ones. */
  at(skipped: number): { readonly id: StreamId; readonly deliveredMs: number } | undefined {
    const { from, to } = this.#items.all();
    if (from + skipped >= to) return undefined;
    const key = this.#items.keyAt(from + skipped);
    return { id: key.slice(TIME_BYTES), deliveredMs: readUint(key, 0, TIME_BYTES) };
  }

  /** How many entries have been idle for at least `idleMs`. A delivery in the future counts as one now. */
  countIdle(idleMs: number, wallMs: number): number {
    if (idleMs === 0) return this.#items.size;
    const end = keyOf(NO_BYTES, Math.max(0, wallMs - idleMs + 1));
    return this.#items.rankOf(end) - this.#items.rankOf(NO_BYTES);
  }
}

function keyOf(id: StreamId, deliveredMs: number): Uint8Array {
  const key = new Uint8Array(TIME_BYTES + ID_BYTES);
  key.set(id, writeUint(key, 0, TIME_BYTES, deliveredMs));
  return key;
}
