/**
 * Runs processes on a small in-memory file system of their own, with short writes and ENOSPC from the kernel.
 * Linux only, and only if users may mount file systems in their own namespace.
 */
import {
  appendFileSync,
  closeSync,
  mkdtempSync,
  openSync,
  rmdirSync,
  rmSync,
  statfsSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { FileError } from "../../src/env/env.ts";

const CHUNK_BYTES = 64 * 1024;

/**
 * The words to put before a command so that it sees `directory` as an empty file system of `bytes`. They
 * replace themselves with the command.
 */
export function onSmallDisk(directory: string, bytes: number): string[] {
  const script = `mkdir -p "$0" && mount -t tmpfs -o size=${bytes} none "$0" && exec "$@"`;
  return ["unshare", "--map-root-user", "--mount", "sh", "-c", script, directory];
}

/** Whether users may mount file systems in their own namespace. */
export function canMount(): boolean {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-mount-"));
  try {
    const command = [...onSmallDisk(directory, CHUNK_BYTES), "true"];
    return Bun.spawnSync(command, { stderr: "ignore" }).exitCode === 0;
  } catch {
    return false;
  } finally {
    rmdirSync(directory);
  }
}

/** A file that fills `directory`, as the process `pid` sees it, until it is removed. */
export class Ballast {
  readonly #path: string;

  constructor(pid: number, directory: string) {
    this.#path = join(`/proc/${pid}/root`, directory, "ballast");
  }

  /** Takes all free space. Returns the number of bytes taken. */
  fill(): number {
    const file = openSync(this.#path, "a");
    let written = 0;
    for (let size = CHUNK_BYTES; size >= 1; ) {
      try {
        written += writeSync(file, new Uint8Array(size));
      } catch (error) {
        if ((error as FileError).code !== "ENOSPC") throw error;
        size = Math.floor(size / 2);
      }
    }
    closeSync(file);
    return written;
  }

  /** Takes all free space except `freeBytes`, without ever filling the disk. */
  leave(freeBytes: number): void {
    const { bavail, bsize } = statfsSync(dirname(this.#path));
    appendFileSync(this.#path, new Uint8Array(bavail * bsize - freeBytes));
  }

  remove(): void {
    rmSync(this.#path);
  }
}
