/**
 * The real file system: `node:fs` in Bun. Reads and writes block, which is faster than a promise with the
 * page cache. Syncs run on other threads.
 */
import * as nodeFs from "node:fs";
import { LinuxCachedReads } from "./cached-reads.ts";
import { directReads, openDirect, type Read } from "./direct-reads.ts";
import { type CachedReads, FileError, type FileHandle, type FileSystem } from "./env.ts";
import { attempt, fileError, refuseOtherNames } from "./file-errors.ts";
import { lockFile, lockHolder } from "./file-lock.ts";
import { type SyncCall, syncFile, syncFileNow } from "./sync-file.ts";
import { pageCacheCalls } from "./system-calls.ts";

/** The calls that may transfer less than requested. */
export type ShortCalls = Pick<typeof nodeFs, "readSync" | "writeSync">;
type Transfers = Pick<ShortCalls, "writeSync"> & { readonly readSync: Read };

/** The files hold people's data and the hashes of passwords, so only their owner may read them. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

/** `calls` lets tests shorten reads and writes. */
export function bunFileSystem(calls: ShortCalls = nodeFs): FileSystem {
  const held = new HeldDirectories();
  const directReadOf = directReads(calls.readSync);
  return {
    open: (path, mode) => {
      if (mode === "direct") {
        const direct = attempt(`cannot open ${path}`, () => openDirect(path));
        return new BunFileHandle(path, direct, { writeSync: calls.writeSync, readSync: directReadOf(path) });
      }
      const fd = attempt(`cannot open ${path}`, () => nodeFs.openSync(path, FLAGS[mode], FILE_MODE));
      if (mode === "write") {
        try {
          refuseOtherNames(path, nodeFs.fstatSync(fd).nlink);
        } catch (error) {
          nodeFs.closeSync(fd);
          throw error;
        }
      }
      return new BunFileHandle(path, fd, calls);
    },
    exists: nodeFs.existsSync,
    list: (directory) =>
      attempt(`cannot list ${directory}`, () =>
        nodeFs.existsSync(directory) ? nodeFs.readdirSync(directory).sort() : [],
      ),
    makeDirectory: (directory) =>
      attempt(`cannot create the directory ${directory}`, () => {
        nodeFs.mkdirSync(directory, { recursive: true, mode: DIRECTORY_MODE });
      }),
    removeDirectory: (directory) =>
      attempt(`cannot remove the directory ${directory}`, () => nodeFs.rmdirSync(directory)),
    rename: (from, to) => attempt(`cannot rename ${from} to ${to}`, () => nodeFs.renameSync(from, to)),
    link: (from, to) => attempt(`cannot link ${from} as ${to}`, () => nodeFs.linkSync(from, to)),
    remove: (path) => attempt(`cannot remove ${path}`, () => nodeFs.rmSync(path, { force: true })),
    holdDirectory: (directory) => {
      held.open(directory);
      return { release: () => held.close(directory) };
    },
    syncDirectory: async (directory) => {
      const fd = held.open(directory);
      try {
        await syncFd(fd, directory, "fsync");
      } finally {
        held.close(directory);
      }
    },
    syncDirectorySync: (directory) => {
      const fd = held.open(directory);
      try {
        attempt(`cannot sync the directory ${directory}`, () => syncFileNow(fd, "fsync"));
      } finally {
        held.close(directory);
      }
    },
    lock: (path) => lockFile(path),
    lockHolder,
  };
}

const FLAGS = { create: "wx+", write: "r+", read: "r" } as const;

class BunFileHandle implements FileHandle {
  path: string;
  readonly #fd: number;
  readonly #calls: Transfers;
  #open = true;
  #cached: LinuxCachedReads | undefined;

  constructor(path: string, fd: number, calls: Transfers) {
    this.path = path;
    this.#fd = fd;
    this.#calls = calls;
  }

  get cached(): CachedReads | undefined {
    const calls = this.#open ? pageCacheCalls() : undefined;
    if (calls === undefined) return undefined;
    this.#cached ??= new LinuxCachedReads(this.#fd, calls);
    return this.#cached.isSupported ? this.#cached : undefined;
  }

  size(): number {
    return attempt(`cannot stat ${this.path}`, () => nodeFs.fstatSync(this.#fd).size);
  }

  read(target: Uint8Array, targetOffset: number, length: number, position: number): number {
    let done = 0;
    try {
      while (done < length) {
        const got = this.#calls.readSync(
          this.#fd,
          target,
          targetOffset + done,
          length - done,
          position + done,
        );
        if (got === 0) break;
        done += got;
      }
    } catch (error) {
      throw fileError(`cannot read ${length} bytes at ${position} of ${this.path}`, error);
    }
    return done;
  }

  write(bytes: Uint8Array, start: number, end: number, position: number): void {
    let at = start;
    try {
      while (at < end) {
        const written = this.#calls.writeSync(this.#fd, bytes, at, end - at, position + at - start);
        if (written === 0) throw new FileError("EIO", "nothing could be written");
        at += written;
      }
    } catch (error) {
      throw fileError(`cannot write ${end - start} bytes at ${position} of ${this.path}`, error);
    }
  }

  sync(): Promise<void> {
    return syncFd(this.#fd, this.path, "fdatasync");
  }

  syncNow(): void {
    attempt(`cannot sync ${this.path}`, () => syncFileNow(this.#fd, "fdatasync"));
  }

  truncate(length: number): void {
    attempt(`cannot truncate ${this.path} to ${length} bytes`, () => nodeFs.ftruncateSync(this.#fd, length));
  }

  close(): void {
    if (!this.#open) return;
    this.#open = false;
    const fetching = this.#cached?.fetching;
    // Another file must not get the descriptor before the fetch has used it.
    if (fetching !== undefined) void fetching.then(() => nodeFs.close(this.#fd, () => {}));
    else attempt(`cannot close ${this.path}`, () => nodeFs.closeSync(this.#fd));
  }
}

/** The open directories, each with one descriptor for all its users. */
class HeldDirectories {
  readonly #open = new Map<string, { readonly fd: number; users: number }>();

  /** The directory's descriptor. Every call needs a `close`. */
  open(directory: string): number {
    let found = this.#open.get(directory);
    if (found === undefined) {
      const fd = attempt(`cannot open the directory ${directory}`, () => nodeFs.openSync(directory, "r"));
      found = { fd, users: 0 };
      this.#open.set(directory, found);
    }
    found.users++;
    return found.fd;
  }

  close(directory: string): void {
    const found = this.#open.get(directory)!;
    if (--found.users > 0) return;
    this.#open.delete(directory);
    nodeFs.closeSync(found.fd);
  }
}

async function syncFd(fd: number, path: string, call: SyncCall): Promise<void> {
  try {
    await syncFile(fd, call);
  } catch (error) {
    throw fileError(`cannot sync ${path}`, error);
  }
}
