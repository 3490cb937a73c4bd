import type { Edit, Splice } from "../../protocol/log/mutations.ts";
import { lengthAfterSplice, spliceInPlace } from "../lib/splices.ts";
import type { BufferSource } from "./buffer-pool.ts";
import type { KeyEntry } from "./transaction.ts";
import { checkedValueOf } from "./value-parts.ts";

/**
 * A copy of a key's value and attributes, to which edits are applied in place. So a series of appends takes
 * time in proportion to the appended bytes, not to the whole value.
 */
export class EditedEntry implements KeyEntry {
  expiresAt: number;
  revision: number;
  readonly isCollection: boolean;
  /** The value, followed by spare room for it to grow. */
  #buffer: Uint8Array;
  #length: number;
  #view: Uint8Array | undefined;

  constructor(source: KeyEntry, buffers: BufferSource) {
    const { expiresAt, revision, isCollection } = source;
    const value = checkedValueOf(source);
    this.#buffer = buffers.take(value.length).bytes;
    this.#buffer.set(value);
    this.#length = value.length;
    this.expiresAt = expiresAt;
    this.revision = revision;
    this.isCollection = isCollection;
  }

  /** The length of `value`, without the cost of creating that view. */
  get length(): number {
    return this.#length;
  }

  get value(): Uint8Array {
    this.#view ??= this.#buffer.subarray(0, this.#length);
    return this.#view;
  }

  apply(edit: Edit, revision: number): void {
    this.revision = revision;
    if (edit.kind === "setDeadline") this.expiresAt = edit.deadline;
    else if (edit.kind === "splice") this.splice(edit);
    else for (const splice of edit.splices) this.splice(splice);
  }

  splice(splice: Splice): void {
    const { offset, length, value: bytes } = splice;
    const before = this.#length;
    const after = lengthAfterSplice(before, offset, length, bytes.length);
    if (after > this.#buffer.length) {
      const larger = new Uint8Array(Math.max(after, before + (before >> 2)));
      larger.set(this.#buffer);
      this.#buffer = larger;
    }
    spliceInPlace(this.#buffer, 0, before, splice);
    if (after !== before) this.#view = undefined;
    this.#length = after;
  }
}

/** Returns a `KeyEntry` for a value without a deadline, such as a page. */
export function plainEntry(value: Uint8Array, revision: number): KeyEntry {
  return { value, expiresAt: 0, revision, isCollection: false };
}
