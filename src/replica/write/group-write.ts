import { pipelineOf } from "../../../protocol/client/local-pipeline.ts";
import type { FinishBatch, LockKeys } from "../../../protocol/client/participant-requests.ts";
import { itemsOf } from "../../../protocol/client/transaction-messages.ts";
import type { Term } from "../../../protocol/ids.ts";
import type { BatchCommand } from "../../../protocol/log/batch-commands.ts";
import type { Completion } from "../../../protocol/log/effects.ts";
import type { Call, WriteRequest } from "../../../protocol/messages.ts";
import type { CommandRunner } from "../../data/command-runner.ts";
import { type DataWrite, mayAddData } from "../../data/requests.ts";

/** A request that a group's write queue accepts. */
export type GroupWrite = WriteRequest | CrossGroupWrite;

/**
 * The requests that make up a transaction across groups. They have no session. The write queue accepts them
 * even when it is full, because other writes wait for the transaction's locks.
 */
export type CrossGroupWrite = LockKeys | FinishBatch | CoordinatorWrite;

/** The commands that the coordinator adds to the log of its own group. They all go into one entry. */
export interface CoordinatorWrite {
  readonly kind: "coordinatorWrite";
  /** The write is refused in any other term. */
  readonly term: Term;
  readonly commands: readonly BatchCommand[];
  /** Set only if `commands` includes a `commit`. */
  readonly commit?: {
    /** The entry gets at least this log time, and the group at least this revision. */
    readonly timeMs: number;
    readonly revision: number;
    readonly completions: readonly Completion[];
  };
}

const NO_KEYS: readonly Uint8Array[] = [];

/** The keys of a write of the binary protocol. */
export function nativeKeysOf(request: GroupWrite): readonly Uint8Array[] {
  if (request.kind === "batch") return request.entries.map(({ key }) => key);
  if (request.kind === "transaction") return itemsOf(request).map(({ key }) => key);
  return request.kind !== "call" && "key" in request ? [request.key] : NO_KEYS;
}

/**
 * Whether a write may run while `WritePacer` holds back other writes. Opening a session and ending a
 * transaction across groups are urgent, because other requests wait for them. A blocking command such as
 * BLPOP is urgent too: if its client disconnected during the delay, the popped element would be lost.
 */
export function isUrgent(request: GroupWrite): boolean {
  const { kind } = request;
  if (kind !== "call") return kind === "openSession" || kind === "finishBatch" || kind === "coordinatorWrite";
  try {
    return request.isPipeline === true && pipelineOf(request).ticket !== undefined;
  } catch {
    // The executor reports a malformed call.
    return true;
  }
}

/** Whether a write must wait while its keyspace has no room. */
export function needsRoom(write: DataWrite | Call, runner: Pick<CommandRunner, "beginsByAdding">): boolean {
  if (write.kind !== "call") return mayAddData(write);
  try {
    return !isUrgent(write) && runner.beginsByAdding(write);
  } catch {
    // The executor reports a malformed call.
    return false;
  }
}

export function isCrossGroupWrite(write: { readonly kind: string }): write is CrossGroupWrite {
  const { kind } = write;
  return kind === "lockKeys" || kind === "finishBatch" || kind === "coordinatorWrite";
}

/** The earliest log time that the write's entry may have. */
export function earliestTimeOf(write: CrossGroupWrite): number {
  if (write.kind === "lockKeys") return 0;
  return write.kind === "finishBatch" ? write.commitMs : (write.commit?.timeMs ?? 0);
}
