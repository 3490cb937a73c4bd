/**
 * Checkpoints: a directory that is an independent store with the data of another one at one moment. Tables
 * never change, so the checkpoint shares them by hard links, and has its own manifest. The two stores are
 * independent from then on; a table's space is freed when its last link is removed.
 *
 * A checkpoint is made in `DIR.tmp`, synced, and renamed when it is complete. So `DIR` either exists
 * completely or not at all, whenever the power fails. The next checkpoint with the same target replaces what
 * an interrupted one left in `DIR.tmp`. A lock in it keeps two checkpoints with the same target apart.
 */
import { dirname, resolve } from "node:path";
import { type Clock, FileError, type FileSystem } from "../env/env.ts";
import { makeDurableDirectory } from "./files/durable-directory.ts";
import { CURRENT, filePath, LOCK, parseFileName, TEMPORARY_SUFFIX } from "./files/file-names.ts";
import { syncOrFail } from "./log/record-log.ts";
import { type ManifestState, ManifestWriter } from "./manifest/manifest.ts";
import { messageOf, StorageError } from "./storage-error.ts";

/** Tables linked per turn of the event loop. A link takes some tens of microseconds. */
const LINKS_PER_TURN = 32;

/**
 * Makes `directory` a store with the tables of `state`. They are files of the store in `source`, and must not
 * be removed until this settles. All or nothing, and durable when it resolves. Rejects with `LOCKED` while
 * the same checkpoint is being made, and with a `FileError`: `EEXIST` if `directory` exists, `EXDEV` if it is
 * on another file system, `ENOSPC`.
 */
export async function writeCheckpoint(
  env: { readonly fs: FileSystem; readonly clock: Clock },
  source: string,
  directory: string,
  state: ManifestState,
  mayLackTables = false,
): Promise<void> {
  const target = resolve(directory);
  try {
    await write(env, source, target, state, mayLackTables);
  } catch (error) {
    if (error instanceof StorageError && error.code === "LOCKED") throw error;
    const code = codeOf(error);
    const hint = code === "EXDEV" ? "; it must be on the store's file system" : "";
    const message = `cannot make a checkpoint in ${directory}: ${messageOf(error)}${hint}`;
    throw new FileError(code, message, { cause: error });
  }
}

async function write(
  env: { readonly fs: FileSystem; readonly clock: Clock },
  source: string,
  target: string,
  state: ManifestState,
  mayLackTables: boolean,
): Promise<void> {
  const { fs, clock } = env;
  if (fs.exists(target)) throw new FileError("EEXIST", "the directory exists");
  // The store would take leftovers there for its own files.
  if (`${target}/`.startsWith(`${resolve(source)}/`))
    throw new FileError("EINVAL", "it lies in the store's own directory");
  const parent = dirname(target);
  makeDurableDirectory(fs, parent);
  const temporary = target + TEMPORARY_SUFFIX;
  const lock = takeOver(fs, temporary);
  try {
    for (const [index, { number }] of state.tables.entries()) {
      if (index % LINKS_PER_TURN === LINKS_PER_TURN - 1) await nextTurn(clock);
      const path = filePath(source, number, "table");
      if (!mayLackTables || fs.exists(path)) fs.link(path, filePath(temporary, number, "table"));
    }
    const number = state.nextFileNumber;
    const manifest = await ManifestWriter.create(fs, temporary, number, {
      ...state,
      nextFileNumber: number + 1,
    });
    manifest.close();
    fs.rename(temporary, target);
    try {
      await syncOrFail(fs.syncDirectory(parent), parent);
    } catch (error) {
      fs.rename(target, temporary);
      throw error;
    }
  } catch (error) {
    attempt(() => clear(fs, temporary));
    attempt(() => fs.remove(`${temporary}/${LOCK}`));
    attempt(() => fs.removeDirectory(temporary));
    throw error;
  } finally {
    lock.release();
  }
}

/** Empties the directory `temporary`, and locks it. */
function takeOver(fs: FileSystem, temporary: string): { release(): void } {
  const foreign = fs.list(temporary).find((name) => !isOfStore(name));
  if (foreign !== undefined) {
    throw new FileError("EEXIST", `${temporary} exists, and ${foreign} in it is not part of a checkpoint`);
  }
  fs.makeDirectory(temporary);
  const lock = fs.lock(`${temporary}/${LOCK}`);
  if (lock === undefined) {
    throw new StorageError("LOCKED", `the checkpoint in ${temporary} is already being made`);
  }
  try {
    clear(fs, temporary);
  } catch (error) {
    lock.release();
    throw error;
  }
  return lock;
}

function isOfStore(name: string): boolean {
  return (
    name === CURRENT ||
    name === CURRENT + TEMPORARY_SUFFIX ||
    name.startsWith(LOCK) ||
    parseFileName(name) !== undefined
  );
}

/** Removes the files of an unfinished checkpoint except its lock. */
function clear(fs: FileSystem, temporary: string): void {
  for (const name of fs.list(temporary)) if (!name.startsWith(LOCK)) fs.remove(`${temporary}/${name}`);
}

function nextTurn(clock: Clock): Promise<void> {
  return new Promise((done) => {
    clock.timer(0, done);
  });
}

/** Runs a step of the cleanup. The caller reports the first error, so this one is ignored. */
function attempt(action: () => void): void {
  try {
    action();
  } catch {
    // The next checkpoint with this target cleans up.
  }
}

function codeOf(error: unknown): string {
  if (error instanceof FileError) return error.code;
  return error instanceof Error && error.cause instanceof FileError ? error.cause.code : "EIO";
}
