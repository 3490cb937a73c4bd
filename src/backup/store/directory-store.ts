import { randomBytes } from "node:crypto";
import { type FileHandle, mkdir, open, readdir, rename, rm, rmdir, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { syncFile } from "../../env/sync-file.ts";
import { JobError } from "../../migration/job.ts";
import { attempt, type BackupStore, type FileSink, Overtaken, PIECE_BYTES } from "./store.ts";

/** A backup holds all data and the hashes of passwords, so only its owner may read it. */
const DIRECTORY_MODE = 0o700;
const FILE_MODE = 0o600;
/** One large sync at the end would stall the log of a node that shares the disk. */
const SYNC_EVERY_BYTES = 8 * 1024 * 1024;

export class DirectoryStore implements BackupStore {
  readonly location: string;

  constructor(path: string) {
    this.location = path;
  }

  child(name: string): BackupStore {
    return new DirectoryStore(join(this.location, name));
  }

  async list(): Promise<readonly string[]> {
    if ((await stat(this.location).catch(() => undefined))?.isFile()) {
      throw new JobError(
        "BAD_LOCATION",
        `${this.location} is a file, and a backup is a directory; for RDB, JSON and CSV files, use flotilla import or export`,
      );
    }
    return attempt("list", this.location, async () => (await readdir(this.location).catch(ifMissing)) ?? []);
  }

  async read(name: string): Promise<AsyncIterable<Uint8Array> | undefined> {
    const path = join(this.location, name);
    const found = await attempt("read", path, () => stat(path).catch(ifMissing));
    return found === undefined ? undefined : piecesOf(path);
  }

  async create(name: string, isContested = false): Promise<FileSink> {
    const path = join(this.location, name);
    const temporary = `${path}.${randomBytes(6).toString("hex")}.tmp`;
    let isDirectoryNew = false;
    const file = await attempt("create", path, async () => {
      isDirectoryNew = await createDirectory(resolve(this.location));
      return open(temporary, "w", FILE_MODE);
    });
    let unsyncedBytes = 0;
    const sink: FileSink = {
      write: (bytes) =>
        attempt("write", path, async () => {
          for (let at = 0; at < bytes.length; ) at += (await file.write(bytes, at)).bytesWritten;
          unsyncedBytes += bytes.length;
          if (unsyncedBytes < SYNC_EVERY_BYTES) return;
          unsyncedBytes = 0;
          await syncFile(file.fd, "fdatasync");
        }),
      finish: () =>
        attempt("write", path, async () => {
          await syncFile(file.fd, "fsync");
          await file.close();
          await rename(temporary, path).catch((error: NodeJS.ErrnoException) => {
            throw isContested && error.code === "ENOENT" ? new Overtaken() : error;
          });
          await syncDirectory(this.location);
        }),
      abort: async () => {
        await file.close().catch(() => {});
        await rm(temporary, { force: true }).catch(() => {});
        if (isDirectoryNew) await rmdir(this.location).catch(() => {});
      },
    };
    try {
      if (isContested) await this.#cancelOtherWrites(name, temporary);
    } catch (error) {
      await sink.abort();
      throw error;
    }
    return sink;
  }

  remove(name: string): Promise<void> {
    const path = join(this.location, name);
    return attempt("delete", path, () => rm(path, { force: true }));
  }

  removeAll(): Promise<void> {
    return attempt("delete", this.location, () => rm(this.location, { recursive: true, force: true }));
  }

  /** Deletes the temporary files of other processes, so that they cannot rename them later. */
  async #cancelOtherWrites(name: string, own: string): Promise<void> {
    for (const other of await this.list()) {
      if (other.startsWith(`${name}.`) && other.endsWith(".tmp") && join(this.location, other) !== own)
        await this.remove(other);
    }
  }
}

async function* piecesOf(path: string): AsyncGenerator<Uint8Array> {
  await using file: FileHandle = await attempt("read", path, () => open(path, "r"));
  for (let left = (await file.stat()).size; left > 0; ) {
    const piece = new Uint8Array(Math.min(left, PIECE_BYTES));
    const { bytesRead } = await attempt("read", path, () => file.read(piece, 0, piece.length));
    if (bytesRead === 0) return;
    left -= bytesRead;
    yield piece.subarray(0, bytesRead);
  }
}

/** Creates the directory and its missing parents durably. `false`: it exists already. */
async function createDirectory(path: string): Promise<boolean> {
  const first = await mkdir(path, { recursive: true, mode: DIRECTORY_MODE });
  if (first === undefined) return false;
  for (let created = path; created.length >= first.length; created = dirname(created))
    await syncDirectory(dirname(created));
  return true;
}

async function syncDirectory(path: string): Promise<void> {
  await using directory = await open(path, "r");
  await syncFile(directory.fd, "fsync");
}

function ifMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code === "ENOENT") return undefined;
  throw error;
}
