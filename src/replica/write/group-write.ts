import { pipelineOf, ticketOf } from "../../../protocol/client/local-pipeline.ts";
import type { FinishBatch, LockAndRun, LockKeys } from "../../../protocol/client/participant-requests.ts";
import { itemsOf } from "../../../protocol/client/transaction-messages.ts";
import type { Term } from "../../../protocol/ids.ts";
import type { BatchCommand } from "../../../protocol/log/batch-commands.ts";
import type { Completion } from "../../../protocol/log/effects.ts";
import type { Call, WriteRequest } from "../../../protocol/messages.ts";
import type { CommandRunner, Hold } from "../../data/command-runner.ts";
import { type DataWrite, mayAddData } from "../../data/requests.ts";
import { UNMETERED } from "../../data/work-meter.ts";
import { LARGE_STEP_MS } from "../../time/pauses.ts";

export type GroupWrite = WriteRequest | CrossGroupWrite;

/**
 * The requests that make up a transaction across groups. They have no session. The write queue accepts them
 * even when it is full, because other writes wait for the transaction's locks.
 */
export type CrossGroupWrite = LockKeys | LockAndRun | FinishBatch | CoordinatorWrite;

/** The log commands that the coordinator adds to the log of its own group. They all go into one entry. */
export interface CoordinatorWrite {
  readonly kind: "coordinatorWrite";
  /** The write is refused in any other term. */
  readonly term: Term;
  readonly commands: readonly BatchCommand[];
  /** Set only if `commands` includes a `commit`. */
  readonly commit?: {
    /**
     * The entry's log time must be at least `timeMs`, and the group's revision rises to at least `revision`.
     */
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
 * Whether a write must not be delayed when `WritePacer` slows writes down. These writes are urgent:
 * - opening a session, or ending a transaction across groups, because other requests wait for it;
 * - a blocking command such as BLPOP, because its client could disconnect during the delay, and the popped
 *   element would be lost. That does not hold for a pipeline with such a command.
 */
export function isUrgent(request: GroupWrite): boolean {
  const { kind } = request;
  if (kind !== "call") return kind === "openSession" || kind === "finishBatch" || kind === "coordinatorWrite";
  return ticketOf(request) !== undefined && pipelineOf(request).steps.length === 1;
}

/** Whether a write may add data, and so must wait while its keyspace is at its size limit. */
export function needsRoom(write: DataWrite | Call, runner: Pick<CommandRunner, "beginsByAdding">): boolean {
  if (write.kind !== "call") return mayAddData(write);
  try {
    return !isUrgent(write) && runner.beginsByAdding(write);
  } catch {
    // The call is malformed. Let it through, so that the executor answers it with an error.
    return false;
  }
}

/** What a write must wait for, so that it leaves the new elements of its keys to blocked clients. */
export function holdOf(write: GroupWrite, runner: CommandRunner): Hold | undefined {
  const { waiters } = runner;
  const { hasReservedKeys } = waiters;
  if (!hasReservedKeys && !(waiters.hasTurns && write.kind === "call")) return undefined;
  if (isCrossGroupWrite(write) || write.kind === "openSession") return undefined;
  if (write.kind !== "call") return waiters.holdOf(write.keyspace, nativeKeysOf(write));
  try {
    const { ticket, steps } = pipelineOf(write);
    if (ticket !== undefined && steps.length === 1) return waiters.turnOf(write.caller?.user, ticket);
    if (!hasReservedKeys) return undefined;
    return waiters.holdOf(
      write.keyspace,
      runner.declaredKeys(write, UNMETERED).map(({ key }) => key),
    );
  } catch {
    // The call is malformed. Let it through, so that the executor answers it with an error.
    return undefined;
  }
}

export function isCrossGroupWrite(write: { readonly kind: string }): write is CrossGroupWrite {
  const { kind } = write;
  return (
    kind === "lockKeys" || kind === "lockAndRun" || kind === "finishBatch" || kind === "coordinatorWrite"
  );
}

/** The earliest log time that the write's entry may have. */
export function earliestTimeOf(write: CrossGroupWrite): number {
  if (write.kind === "lockKeys" || write.kind === "lockAndRun") return 0;
  return write.kind === "finishBatch" ? write.commitMs : (write.commit?.timeMs ?? 0);
}

/** A step that has grown large beside another one comes back with an age. It must not be undone again. */
export function mayHaveBeenUndone(write: GroupWrite): boolean {
  try {
    return write.kind === "call" && (pipelineOf(write).ageMs ?? 0) >= LARGE_STEP_MS;
  } catch {
    // The executor reports that the call is malformed.
    return false;
  }
}
