import type { Edit } from "../../../protocol/log/mutations.ts";
import type { KeyEntry } from "../../data/transaction.ts";
import { lengthOf, partOf } from "../../data/value-parts.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";

export interface PendingEdit {
  readonly edit: Edit;
  readonly revision: number;
}

/**
 * A long string or document after pending edits that move none of its bytes, such as those of EXPIRE, SETBIT
 * and APPEND. A part is read from the value below, and the edits are written over it.
 */
export class PatchedEntry implements KeyEntry {
  readonly lacksValue = true;
  readonly isCollection: boolean;
  length: number;
  expiresAt: number;
  revision: number;
  readonly #before: KeyEntry;
  readonly #edits: readonly PendingEdit[];
  readonly #readWhole: () => KeyEntry;

  /** Returns `undefined` if an edit moves or removes bytes. `readWhole` applies the edits to a copy. */
  static of(
    before: KeyEntry,
    edits: readonly PendingEdit[],
    readWhole: () => KeyEntry,
  ): PatchedEntry | undefined {
    const entry = new PatchedEntry(before, edits, readWhole);
    for (const { edit, revision } of edits) {
      entry.revision = revision;
      if (edit.kind === "setDeadline") entry.expiresAt = edit.deadline;
      else if (edit.kind === "splice" && (edit.length === edit.value.length || edit.offset >= entry.length))
        entry.length = Math.max(entry.length, edit.offset + edit.value.length);
      else return undefined;
    }
    return entry;
  }

  private constructor(before: KeyEntry, edits: readonly PendingEdit[], readWhole: () => KeyEntry) {
    this.isCollection = before.isCollection;
    this.length = lengthOf(before);
    this.expiresAt = before.expiresAt;
    this.revision = before.revision;
    this.#before = before;
    this.#edits = edits;
    this.#readWhole = readWhole;
  }

  get value(): Uint8Array {
    return (this.#edits.some(({ edit }) => edit.kind === "splice") ? this.#readWhole() : this.#before).value;
  }

  part(start: number, end: number): Uint8Array {
    const part = new Uint8Array(end - start);
    part.set(partOf(this.#before, start, end));
    for (const { edit } of this.#edits) {
      if (edit.kind !== "splice") continue;
      const from = Math.max(start, edit.offset);
      const to = Math.min(end, edit.offset + edit.value.length);
      if (from < to) copyBytes(part, from - start, edit.value, from - edit.offset, to - edit.offset);
    }
    return part;
  }
}
