import { COORDINATOR_SHARD } from "../../../protocol/client/coordinated.ts";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { ReadPath } from "../read/read-path.ts";
import type { CrossGroupWrite } from "../write/group-write.ts";
import type { WriteQueue } from "../write/write-queue.ts";
import type { LockTable } from "./lock-table.ts";

interface Dependencies {
  /** The system group has no lock table. */
  readonly table: LockTable | undefined;
  readonly writes: WriteQueue;
  readonly reads: ReadPath;
  readonly wake: () => void;
}

/** A replica's part in transactions across groups: it takes the coordinator's requests. */
export class ReplicaLocks {
  readonly #deps: Dependencies;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** Counts the applied locks and the requests that wait for them. Is `undefined` if nothing is locked. */
  get held(): { readonly count: number; readonly sinceMs: number; readonly waiting: number } | undefined {
    const { table, writes, reads } = this.#deps;
    const summary = table?.summary;
    return summary && { ...summary, waiting: writes.waitingForLocks + reads.waitingForLocks };
  }

  /**
   * Like `Replica.write`, for a request of the coordinator. The receiver of the response must not send
   * another request before the turn has ended.
   */
  write(request: CrossGroupWrite, sink: ReplySink, requestId: number, nowMs: number): void {
    const { writes, wake } = this.#deps;
    const response = request.kind === "lockKeys" ? writes.readLocked(request) : undefined;
    if (response !== undefined) sink.reply(requestId, response);
    else {
      const home = request.kind === "coordinatorWrite" ? COORDINATOR_SHARD : request.shard;
      writes.add(home, this.#behindWaitingReads(request), sink, requestId, nowMs);
    }
    wake();
  }

  /**
   * Keeps a busy coordinator from starving reads. A read sees only applied entries. If each entry that
   * releases the locks of one batch also took the locks of the next, a read would never find its key
   * unlocked. So while reads wait, the next batch's request locks nothing. Its empty response follows the
   * release, and the coordinator then asks again.
   */
  #behindWaitingReads(request: CrossGroupWrite): CrossGroupWrite {
    if (request.kind !== "lockKeys" && request.kind !== "lockAndRun") return request;
    if (this.#deps.reads.waitingForLocks === 0 || !this.#deps.table?.isHeldByOther(request.id))
      return request;
    return { kind: "lockKeys", shard: request.shard, id: request.id, needs: [] };
  }
}
