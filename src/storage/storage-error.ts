import { FileError } from "../env/env.ts";
import { FatalError } from "../lib/fatal-error.ts";

/**
 * What kind of failure it was:
 *
 * - `CORRUPT`: bytes on disk are not what was written; the message names the file and the offset. The engine
 *   neither returns damaged data nor repairs it silently.
 * - `NEWER`: a newer version of this program wrote the directory. The data is intact.
 * - `READ_ONLY`: the disk is full. Nothing is lost; writes work again when there is space.
 * - `FAILED`: after a disk fault (a failed sync) it is unknown what is durable. The process has to end.
 * - `CLOSED`: the engine was closed.
 * - `LOCKED`: the directory is open already, in another process or in this one.
 * - `INVALID`: an invalid argument: a key or value that is too long, contradictory bounds, a released
 *   snapshot. Nothing has happened.
 */
export type StorageErrorCode = "CORRUPT" | "NEWER" | "READ_ONLY" | "FAILED" | "CLOSED" | "LOCKED" | "INVALID";

/** An expected failure of the storage engine. Callers decide by `code`. */
export class StorageError extends FatalError {
  override readonly name = "StorageError";
  readonly code: StorageErrorCode;
  /** Where the damage is, if `code` is `CORRUPT`. */
  readonly damage: Damage | undefined;
  constructor(code: StorageErrorCode, message: string, options?: ErrorOptions, damage?: Damage) {
    super(message, options);
    this.code = code;
    this.damage = damage;
  }

  override get stopsNode(): boolean {
    return this.code !== "INVALID";
  }
}

/** Damaged bytes: the file (or the directory, if files are missing), the offset, and what was found. */
export interface Damage {
  readonly path: string;
  readonly offset: number;
  readonly what: string;
}

/** Makes a `CORRUPT` error. */
export function corrupt(path: string, offset: number, what: string): StorageError {
  const message = `${path}: damaged at offset ${offset}: ${what}`;
  return new StorageError("CORRUPT", message, undefined, { path, offset, what });
}

/** The codes of a bad sector, of a file system's own failed checks, and of a lost file. */
const UNREADABLE_CODES = ["EIO", "EBADMSG", "EUCLEAN", "ENOENT"];

/** Marks the error of a read as damage, if it means that the stored bytes are gone. Returns the error. */
export function markUnreadable(error: unknown, path: string, offset: number): unknown {
  if (!(error instanceof FileError) || !UNREADABLE_CODES.includes(error.code)) return error;
  return Object.assign(error, { damage: { path, offset, what: error.message } });
}

/** The damaged or unreadable bytes that have caused an error, also on the background thread. */
export function damageOf(error: unknown): Damage | undefined {
  return error instanceof Error ? (error as { readonly damage?: Damage }).damage : undefined;
}

/** Returns the result of `read`, or `undefined` if it meets damage. The engine has reported that damage. */
export function unlessDamaged<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (damageOf(error) === undefined) throw error;
    return undefined;
  }
}

/** Makes a `NEWER` error, for an undamaged file whose format version this program does not know. */
export function newerFormat(path: string, version: number, known: number): StorageError {
  return new StorageError(
    "NEWER",
    `${path}: format version ${version} was written by a newer version of this program, which reads up to version ${known}`,
  );
}

/** Makes an `INVALID` error. */
export function invalid(what: string): StorageError {
  return new StorageError("INVALID", what);
}

/**
 * Whether a file system call failed because the disk is full or no more files can be opened. It has done
 * nothing, and can be repeated later.
 */
export function isShortage(error: unknown): boolean {
  const code = systemCode(error);
  return code === "ENOSPC" || code === "EDQUOT" || isOutOfDescriptors(error);
}

/** Whether a file could not be opened because the process, or the whole system, has too many open. */
export function isOutOfDescriptors(error: unknown): boolean {
  const code = systemCode(error);
  return code === "EMFILE" || code === "ENFILE";
}

function systemCode(error: unknown): unknown {
  return error instanceof Error && "code" in error ? error.code : undefined;
}

/** The message of anything that was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
