import type { Mutation } from "../../../protocol/log/mutations.ts";
import { holdsReceipts, ownerOf } from "../../../protocol/log/receipt-keyspaces.ts";
import { nameOfBytes } from "../../lib/bytes.ts";

type Put = Extract<Mutation, { kind: "put" }>;

/**
 * Follows a snapshot and the archived writes, and finds the receipts that are open at their end. Those hold
 * the elements that a pop has taken, and that may not have reached its client (`src/data/receipts.ts`).
 */
export class SavedReceipts {
  /** By name. Setting a name again keeps its position, on which `RowCursor` relies. */
  readonly #open = new Map<string, Put>();

  /** The mutations that store the open receipts. Those of one key are in the order of the pops. */
  get open(): Iterable<Put> {
    return this.#open.values();
  }

  /** Call it for every mutation, because a flush deletes receipts too. */
  observe(mutation: Mutation): void {
    const { shard, keyspace } = mutation;
    if (mutation.kind === "clear") {
      for (const [name, put] of this.#open)
        if (put.shard === shard && ownerOf(put.keyspace) === keyspace) this.#open.delete(name);
    }
    if (!holdsReceipts(keyspace)) return;
    if (mutation.kind === "delete") this.#open.delete(nameOfBytes(mutation.key));
    if (mutation.kind !== "put") return;
    // A view would keep its whole block in memory.
    const [key, value] = [new Uint8Array(mutation.key), new Uint8Array(mutation.value)];
    this.#open.set(nameOfBytes(key), { ...mutation, key, value });
  }
}
