import { pipelineOf } from "../../../protocol/client/local-pipeline.ts";
import type { FinishBatch, LockKeys } from "../../../protocol/client/participant-requests.ts";
import { itemsOf } from "../../../protocol/client/transaction-messages.ts";
import type { Term } from "../../../protocol/ids.ts";
import type { BatchCommand } from "../../../protocol/log/batch-commands.ts";
import type { Completion } from "../../../protocol/log/effects.ts";
import type { Call, WriteRequest } from "../../../protocol/messages.ts";
import type { CommandRunner } from "../../data/command-runner.ts";
import { type DataWrite, mayAddData } from "../../data/requests.ts";

/** What the write queue of a group takes. */
export type GroupWrite = WriteRequest | CrossGroupWrite;

/**
 * The steps of a transaction across groups. They have no session, and the queue never refuses them, because
 * other writes wait for them.
 */
export type CrossGroupWrite = LockKeys | FinishBatch | CoordinatorWrite;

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

const NO_KEYS: readonly Uint8Array[] = [];

/** The keys of a write of the binary protocol. */
export function nativeKeysOf(request: GroupWrite): readonly Uint8Array[] {
  if (request.kind === "batch") return request.entries.map(({ key }) => key);
  if (request.kind === "transaction") return itemsOf(request).map(({ key }) => key);
  return request.kind !== "call" && "key" in request ? [request.key] : NO_KEYS;
}

/**
 * Whether a write passes the others during a pause (`WritePacer`). Other requests wait for a session and for
 * the end of a transaction across groups. The client of a blocking command may leave during the pause, and
 * would lose its element.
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

/** The log time that the entry of a write must have at least. */
export function earliestTimeOf(write: CrossGroupWrite): number {
  if (write.kind === "lockKeys") return 0;
  return write.kind === "finishBatch" ? write.commitMs : (write.commit?.timeMs ?? 0);
}
