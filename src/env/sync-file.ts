/**
 * Makes a file or a directory durable. On macOS, `fsync` and `fdatasync` leave the data in the drive's cache,
 * and only `fcntl(F_FULLFSYNC)` flushes it. Unlike libuv, Bun does not make that call.
 */
import * as nodeFs from "node:fs";
import { promisify } from "node:util";
import { bunBackground } from "./bun-background.ts";
import { type Background, FileError } from "./env.ts";
import { fullSync } from "./system-calls.ts";

/** The call on other systems than macOS. */
export type SyncCall = "fsync" | "fdatasync";

/** The job of a background thread that runs `syncFileNow` on a descriptor. */
export const SYNC_JOB = "sync";

const IS_MACOS = process.platform === "darwin";
/** A file system without `F_FULLFSYNC`, such as a network share, answers with one of these. */
const UNSUPPORTED: readonly string[] = ["ENOTSUP", "EOPNOTSUPP", "ENOTTY", "EINVAL"];
const POOLED = { fsync: promisify(nodeFs.fsync), fdatasync: promisify(nodeFs.fdatasync) };

/** Calls of the C library block. Syncs have their own thread, so that none waits behind a compaction. */
let syncThread: Background | undefined;

export function syncFile(descriptor: number, call: SyncCall): Promise<unknown> {
  if (!IS_MACOS) return POOLED[call](descriptor);
  syncThread ??= bunBackground();
  return syncThread.run(SYNC_JOB, descriptor);
}

/** Blocks the calling thread. */
export function syncFileNow(descriptor: number, call: SyncCall): void {
  if (IS_MACOS && flushesDrive(descriptor)) return;
  if (IS_MACOS || call === "fsync") nodeFs.fsyncSync(descriptor);
  else nodeFs.fdatasyncSync(descriptor);
}

/** `false`: the file system cannot. Any other failure is thrown, because a later `fsync` could hide it. */
function flushesDrive(descriptor: number): boolean {
  const sync = fullSync();
  if (sync === undefined) throw new FileError("ENOSYS", "cannot load the C library for F_FULLFSYNC");
  let code = sync(descriptor);
  while (code === "EINTR") code = sync(descriptor);
  if (code === undefined) return true;
  if (UNSUPPORTED.includes(code)) return false;
  throw new FileError(code, `${code}: F_FULLFSYNC has failed`);
}
