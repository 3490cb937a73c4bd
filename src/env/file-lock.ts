/**
 * Locks a file against other processes, and against a second open of it in this one.
 *
 * On Linux it is an open file description lock, which ends with the descriptor that took it. A POSIX record
 * lock would end as soon as the process closes any descriptor of the file, for example after a backup has
 * copied the directory. Elsewhere, and where the system has no such locks, SQLite takes a POSIX lock: an
 * exclusive transaction on the file.
 *
 * Both lock the bytes that SQLite locks, so each sees the other.
 */

import { Database } from "bun:sqlite";
import * as nodeFs from "node:fs";
import { dirname } from "node:path";
import { FileError, type FileLock } from "./env.ts";
import { codeOf, fileError, refuseOtherNames } from "./file-errors.ts";
import { type LockBytes, lockBytes } from "./system-calls.ts";

/** The bytes that SQLite locks: one each for pending and reserved, and 510 for readers. */
const SQLITE_LOCK_START = 0x4000_0000;
const SQLITE_LOCK_BYTES = 512;

/** File systems without locks answer with one of these. */
const WITHOUT_LOCKS: readonly string[] = ["ENOLCK", "EOPNOTSUPP", "ENOSYS"];

/**
 * Locks `path`, creating the file. Returns `undefined` if it is locked already. Throws `FileError` if it
 * can't be locked. `lock` replaces the system call in tests.
 */
export function lockFile(path: string, lock: LockBytes | undefined = lockBytes()): FileLock | undefined {
  if (nodeFs.existsSync(path)) refuseOtherNames(path, nodeFs.statSync(path).nlink);
  if (lock === undefined) return lockWithSqlite(path);
  let descriptor: number;
  try {
    descriptor = nodeFs.openSync(path, nodeFs.constants.O_RDWR | nodeFs.constants.O_CREAT, 0o600);
  } catch (error) {
    throw cannotLock(path, error);
  }
  const outcome = lock(descriptor, SQLITE_LOCK_START, SQLITE_LOCK_BYTES);
  if (outcome === "locked") return holding(descriptor);
  nodeFs.closeSync(descriptor);
  if (outcome === "held") return undefined;
  if (!WITHOUT_LOCKS.includes(outcome)) return lockWithSqlite(path);
  throw new FileError(
    outcome,
    `cannot lock ${path}: its file system does not support locks (${outcome}), so two processes could write there; use a directory on a local disk`,
  );
}

function holding(descriptor: number): FileLock {
  let isHeld = true;
  return {
    release: () => {
      if (isHeld) nodeFs.closeSync(descriptor);
      isHeld = false;
    },
  };
}

function lockWithSqlite(path: string): FileLock | undefined {
  let database: Database | undefined;
  try {
    // SQLite opens a file that it may not write for reading, and takes no exclusive lock then.
    if (nodeFs.existsSync(path)) nodeFs.accessSync(path, nodeFs.constants.W_OK);
    database = new Database(path, { create: true });
    database.run("PRAGMA locking_mode = EXCLUSIVE");
    // With the journal in memory the lock needs no disk space, so a node can start and report that its disk
    // is full.
    database.run("PRAGMA journal_mode = MEMORY");
    database.run("BEGIN EXCLUSIVE");
  } catch (error) {
    database?.close();
    if (codeOf(error) === "SQLITE_BUSY") return undefined;
    throw cannotLock(path, error);
  }
  const held = database;
  return { release: () => held.close() };
}

const CREATE_REFUSALS: readonly string[] = [
  "EACCES",
  "EPERM",
  "ENOENT",
  "ENOTDIR",
  "EROFS",
  "SQLITE_CANTOPEN",
];

function cannotLock(path: string, error: unknown): FileError {
  const { code, message } = fileError(`cannot lock ${path}`, error);
  if (!nodeFs.existsSync(path)) {
    const advice = `. ${dirname(path)} must be a directory in which this process can create files`;
    return new FileError(code, CREATE_REFUSALS.includes(code) ? message + advice : message, { cause: error });
  }
  if (code !== "EACCES" && code !== "EPERM") return new FileError(code, message, { cause: error });
  return new FileError(
    code,
    `cannot lock ${path}: this user may not write the file; give it and the rest of its directory to the user that runs this process`,
    { cause: error },
  );
}

/** The process that has locked `path`, if the system tells. Only Linux does. */
export function lockHolder(path: string): number | undefined {
  try {
    const { dev, ino } = nodeFs.statSync(path);
    const hex = (number: number): string => number.toString(16).padStart(2, "0");
    const device = `${hex((dev >>> 8) & 0xfff)}:${hex((dev & 0xff) | ((dev >>> 12) & 0xfff00))}`;
    for (const line of nodeFs.readFileSync("/proc/locks", "utf8").split("\n")) {
      const [, type, , mode, pid, file] = line.split(/\s+/);
      // Lines of processes that wait for a lock have an extra field, so they don't match.
      if (mode !== "WRITE" || file !== `${device}:${ino}`) continue;
      if (type === "POSIX") return Number(pid);
      if (type === "OFDLCK") return processWithLock(ino);
    }
  } catch {
    // No such list or file: the holder is unknown.
  }
  return undefined;
}

/**
 * The list of locks does not name the process of an open file description lock, but each process lists its
 * own.
 */
function processWithLock(inode: number): number | undefined {
  const pids = nodeFs.readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  return pids.map(Number).find((pid) => {
    const infos = `/proc/${pid}/fdinfo`;
    return (unlessGone(() => nodeFs.readdirSync(infos)) ?? []).some((descriptor) => {
      const info = unlessGone(() => nodeFs.readFileSync(`${infos}/${descriptor}`, "utf8")) ?? "";
      return info.includes("OFDLCK") && info.includes(`:${inode} `);
    });
  });
}

/** `undefined`: the process has ended, has closed the descriptor, or belongs to another user. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
