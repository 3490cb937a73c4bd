import type { Edit } from "../../../protocol/log/mutations.ts";
import type { BufferPool } from "../../data/buffer-pool.ts";
import { EditedEntry } from "../../data/edited-entry.ts";
import type { KeyEntry } from "../../data/transaction.ts";
import { lengthOf } from "../../data/value-parts.ts";
import type { Charge } from "../../time/time-budget.ts";
import { PatchedEntry, type PendingEdit } from "./patched-entry.ts";

/** An edit may move the whole value. */
const MOVED_BYTES_PER_US = 16 * 1024;
/** Looking at a pending edit takes about as long as copying this many bytes. */
const PATCH_BYTES = 32;

/** What the reads of an overlay have cost. */
export interface ReadCosts {
  readonly charge: Charge | undefined;
  /** The total length of the copies of chunked values. Their edits have counted only the touched chunks. */
  copiedBytes: number;
}

/**
 * A key's value or a page after its pending writes. Edits are only collected until a command reads the value.
 */
export class PendingValue {
  /** The value before `#edits`; `undefined`: the applied value. */
  #entry: KeyEntry | undefined;
  #edits: PendingEdit[] = [];
  /** The cost of the patches since an entry was last applied. Once a copy would cost less, one is made. */
  #patchedBytes = 0;

  constructor(entry?: KeyEntry) {
    this.#entry = entry;
  }

  add(edit: Edit, revision: number): void {
    this.#edits.push({ edit, revision });
  }

  /**
   * The result is borrowed until the next read. After a rollback, a read repeats all pending edits of the
   * value, so it charges each edit.
   */
  read(buffers: BufferPool, readApplied: () => KeyEntry, costs?: ReadCosts): KeyEntry {
    const before = this.#entry ?? readApplied();
    if (this.#edits.length === 0) return before;
    if (!before.lacksValue) return this.#applyEdits(before, buffers, costs);
    this.#patchedBytes += this.#edits.length * PATCH_BYTES;
    const readWhole = (): KeyEntry => this.#applyEdits(this.#entry ?? before, buffers, costs);
    const isCheaper = this.#patchedBytes < lengthOf(before);
    return (isCheaper && PatchedEntry.of(before, this.#edits, readWhole)) || readWhole();
  }

  #applyEdits(before: KeyEntry, buffers: BufferPool, costs: ReadCosts | undefined): KeyEntry {
    const entry = before instanceof EditedEntry ? before : new EditedEntry(before, buffers);
    if (before.lacksValue && costs !== undefined) costs.copiedBytes += entry.length;
    for (const { edit, revision } of this.#edits) {
      entry.apply(edit, revision);
      costs?.charge?.(entry.length / MOVED_BYTES_PER_US);
    }
    this.#edits = [];
    this.#entry = entry;
    return entry;
  }

  /** Forgets the writes up to the revision `applied`. Returns whether none is left. */
  discard(applied: number): boolean {
    if (this.#entry !== undefined && this.#entry.revision > applied) return false;
    this.#entry = undefined;
    this.#patchedBytes = 0;
    this.#edits = this.#edits.filter(({ revision }) => revision > applied);
    return this.#edits.length === 0;
  }
}
