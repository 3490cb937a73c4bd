import { reasonInText } from "../../protocol/error-reasons.ts";
import { FileError } from "../env/env.ts";
import { LostEntriesError, PeersLostEntriesError } from "../raft/lost-entries.ts";
import { LogDamageError } from "../replica/log/log-errors.ts";
import { StartError } from "../settings/start-error.ts";
import { damageOf } from "../storage/storage-error.ts";

/** A reason outside of the program for which a node stops, or does not start. */
export type FailureCause =
  | "damagedTables"
  | "damagedLog"
  /** One of the JSON files in the data directory. */
  | "damagedFile"
  /** The data directory lacks writes that the node has acknowledged. */
  | "outdatedCopy"
  | "peersLostWrites"
  | "diskError"
  | "fullDisk"
  | "noPermission";

const FILE_ERRORS: readonly (readonly [FailureCause, codes: readonly string[]])[] = [
  ["diskError", ["EIO", "EBADMSG", "EUCLEAN"]],
  ["fullDisk", ["ENOSPC", "EDQUOT", "SQLITE_FULL"]],
  ["noPermission", ["EACCES", "EPERM", "EROFS", "SQLITE_CANTOPEN", "SQLITE_READONLY"]],
];

/** The cause that an error or one of the errors behind it shows, if any. */
export function failureCauseOf(error: unknown): FailureCause | undefined {
  return chainOf(error)
    .map(causeOf)
    .find((cause) => cause !== undefined);
}

/** An error, its `cause`, the cause of that, and so on. */
export function chainOf(error: unknown): readonly Error[] {
  return error instanceof Error ? [error, ...chainOf(error.cause)] : [];
}

function causeOf(error: Error): FailureCause | undefined {
  if (error instanceof LostEntriesError) return "outdatedCopy";
  if (error instanceof PeersLostEntriesError) return "peersLostWrites";
  if (error instanceof LogDamageError) return "damagedLog";
  if (damageOf(error) !== undefined) return "damagedTables";
  if (error instanceof FileError) return FILE_ERRORS.find(([, codes]) => codes.includes(error.code))?.[0];
  if (!(error instanceof StartError)) return undefined;
  if (reasonInText(error.refusal, error.message) === "outdatedCopy") return "outdatedCopy";
  const isDamaged =
    error.cause instanceof SyntaxError || /: (its checksum is|it is incomplete)/.test(error.message);
  return isDamaged ? "damagedFile" : undefined;
}
