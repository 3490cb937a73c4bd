import type { FinishBatch, LockKeys } from "../../../protocol/client/participant-requests.ts";
import type { Term } from "../../../protocol/ids.ts";
import type { BatchCommand } from "../../../protocol/log/batch-commands.ts";
import type { Completion } from "../../../protocol/log/effects.ts";
import type { WriteRequest } from "../../../protocol/messages.ts";

/** What the write queue of a group takes. */
export type GroupWrite = WriteRequest | BatchWrite;

/** The steps of a transaction across groups. They have no session, and the queue never refuses them, because other writes wait for them. */
export type BatchWrite = LockKeys | FinishBatch | CoordinatorWrite;

/** What the coordinator adds to the log of its own group. All of it goes into one entry. */
export interface CoordinatorWrite {
  readonly kind: "coordinatorWrite";
  /** The write is refused in any other term. */
  readonly term: Term;
  readonly commands: readonly BatchCommand[];
  /** Only with the command `commit`. */
  readonly commit?: {
    /** The entry gets at least this log time, and the group at least this revision. */
    readonly timeMs: number;
    readonly revision: number;
    readonly completions: readonly Completion[];
  };
}

export function isBatchWrite(write: { readonly kind: string }): write is BatchWrite {
  const { kind } = write;
  return kind === "lockKeys" || kind === "finishBatch" || kind === "coordinatorWrite";
}

/** The log time that the entry of a write must have at least. */
export function earliestTimeOf(write: BatchWrite): number {
  if (write.kind === "lockKeys") return 0;
  return write.kind === "finishBatch" ? write.commitMs : (write.commit?.timeMs ?? 0);
}
