import type { Edit } from "../../../protocol/log/mutations.ts";
import type { BufferPool } from "../../data/buffer-pool.ts";
import { EditedEntry } from "../../data/edited-entry.ts";
import type { KeyEntry } from "../../data/transaction.ts";
import type { Charge } from "../../time/time-budget.ts";

/** An edit may move the whole value. */
const MOVED_BYTES_PER_US = 16 * 1024;

/**
 * A key's value or a page after its pending writes. Edits are only collected until a command reads the value.
 */
export class PendingValue {
  /** The value before `#edits`; `undefined`: the applied value. */
  #entry: KeyEntry | undefined;
  #edits: { readonly edit: Edit; readonly revision: number }[] = [];

  constructor(entry?: KeyEntry) {
    this.#entry = entry;
  }

  add(edit: Edit, revision: number): void {
    this.#edits.push({ edit, revision });
  }

  /**
   * The result is borrowed until the next read. After a rollback, a read repeats all pending edits of the
   * value, so it charges each edit. If `readApplied` returns an `EditedEntry`, that is edited in
   * place.
   */
  read(buffers: BufferPool, readApplied: () => KeyEntry, charge?: Charge): KeyEntry {
    const before = this.#entry ?? readApplied();
    if (this.#edits.length === 0) return before;
    const entry = before instanceof EditedEntry ? before : new EditedEntry(before, buffers);
    for (const { edit, revision } of this.#edits) {
      entry.apply(edit, revision);
      charge?.(entry.length / MOVED_BYTES_PER_US);
    }
    this.#edits = [];
    this.#entry = entry;
    return entry;
  }

  /** Forgets the writes up to the revision `applied`. Returns whether none is left. */
  discard(applied: number): boolean {
    if (this.#entry !== undefined && this.#entry.revision > applied) return false;
    this.#entry = undefined;
    this.#edits = this.#edits.filter(({ revision }) => revision > applied);
    return this.#edits.length === 0;
  }
}
