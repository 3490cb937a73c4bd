import type { KeyWait } from "../../protocol/client/participant-requests.ts";
import { type BatchId, compareBatchIds } from "../../protocol/log/batch-commands.ts";
import type { CommitRecord } from "../replica/locks/commit-records.ts";
import type { Outcome } from "./finisher.ts";

/**
 * The waits of the blocking commands in unfinished batches, which no log holds. Blocked clients repeat their
 * commands after a change of the leader, but they do not notice a new generation in the same term. So that
 * generation must still tell the participants of them.
 */
export class KeptWaits {
  #batches: { readonly id: BatchId; readonly waits: readonly KeyWait[] }[] = [];

  /** To be called before the commit of a batch. Forgets the earlier batches that are not among `records`. */
  add(id: BatchId, waits: readonly KeyWait[], records: readonly CommitRecord[]): void {
    this.#batches = this.#batches.filter((batch) =>
      records.some((record) => compareBatchIds(record.id, batch.id) === 0),
    );
    if (waits.length > 0) this.#batches.push({ id, waits });
  }

  outcomeOf(record: CommitRecord): Outcome {
    const batch = this.#batches.find(({ id }) => compareBatchIds(id, record.id) === 0);
    return { ...record, waits: batch?.waits ?? [] };
  }
}
