import type { Cursor } from "../tree/cursor.ts";
import { compareIds, type StreamId } from "./id.ts";
import type { Section, Span } from "./section.ts";

/** A search of the tree costs about as much as this many steps of a cursor. */
const STEPS_PER_SEARCH = 8;

/** Moves forward through a span of a section whose keys are ids. The stream must not change meanwhile. */
export class IdCursor {
  /** `undefined`: the cursor has left the span. */
  id: StreamId | undefined;
  rank: number;
  readonly #section: Section;
  readonly #to: number;
  #cursor: Cursor;

  constructor(section: Section, span: Span) {
    this.#section = section;
    this.#to = span.to;
    this.#cursor = section.range(span);
    this.rank = span.from - 1;
    this.skip(1);
  }

  skip(count: number): void {
    this.rank += count;
    if (count !== 1) this.#cursor = this.#section.range({ from: this.rank, to: this.#to });
    this.id = this.#cursor.next() ? this.#section.keyOf(this.#cursor) : undefined;
  }

  /** Skips the ids below `id`. Returns whether the cursor is then at `id`. */
  seek(id: StreamId): boolean {
    for (let steps = 0; this.id !== undefined; steps++) {
      const order = compareIds(this.id, id);
      if (order >= 0) return order === 0;
      this.skip(steps < STEPS_PER_SEARCH ? 1 : this.#section.rankOf(id) - this.rank);
    }
    return false;
  }

  /** The id that `skip(count)` would reach. */
  peek(count: number): StreamId | undefined {
    return this.rank + count < this.#to ? this.#section.keyAt(this.rank + count) : undefined;
  }
}
