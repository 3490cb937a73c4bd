import { FileError } from "../../env/env.ts";
import { LostEntriesError } from "../../raft/lost-entries.ts";
import { LogDamageError } from "../../replica/log/log-errors.ts";
import { StorageError } from "../../storage/storage-error.ts";

const DAMAGED =
  "The damaged bytes were neither served nor repaired. Keep the data directory as it is, and look for disk errors in the log of the " +
  "kernel. In a cluster, the other members serve without this node; do not start it with an empty directory. For a single node, restore " +
  "a backup of the whole directory. `flotilla engine repair` on its subdirectory engine can save a part of the data, and prints first " +
  "what would be lost.";
const OUTDATED =
  "The data directory is an old copy, or its disk has lost writes. Do not start this node with it again. Put back the current directory " +
  "(the cluster may then ask for --supersede-start), or start a node with a new id, --join and --replaces <this node>, then run: flotilla replace <this node> <new node>. To restore a backup, stop all nodes and " +
  "restore all their directories.";
const FULL = "Free space on that disk and start the node again. All acknowledged data is there.";
const FORBIDDEN =
  "Give the user that runs the node permission to read and write there, or name another directory with --data.";

const FULL_CODES = ["ENOSPC", "EDQUOT", "SQLITE_FULL"];
const FORBIDDEN_CODES = ["EACCES", "EPERM", "EROFS", "SQLITE_CANTOPEN", "SQLITE_READONLY"];

/**
 * What an operator can do about the error that stopped a node; `undefined` if the message of the error is
 * enough.
 */
export function adviceOn(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  if (error instanceof LostEntriesError) return OUTDATED;
  if (error instanceof LogDamageError) return DAMAGED;
  if (error instanceof StorageError && error.code === "CORRUPT") return DAMAGED;
  if (error instanceof FileError && FULL_CODES.includes(error.code)) return FULL;
  if (error instanceof FileError && FORBIDDEN_CODES.includes(error.code)) return FORBIDDEN;
  return adviceOn(error.cause);
}
