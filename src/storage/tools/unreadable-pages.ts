import type { FileHandle, FileSystem } from "../../env/env.ts";
import { type Damage, damageOf, markUnreadable } from "../storage-error.ts";

/** A disk or a file system loses at least this many bytes at once. */
const PAGE_BYTES = 4096;

/**
 * Lets the tools read on behind a bad sector. Through `fs`, a page that the disk cannot read has bytes that
 * fail every checksum, so the tools treat it like any other damage.
 */
export class UnreadablePages {
  readonly fs: FileSystem;
  /** By offset and path. A page is tried only once, because a disk may take seconds to give up. */
  readonly #found = new Map<string, Damage>();

  constructor(fs: FileSystem) {
    this.fs = {
      open: (path, mode) => (mode === "read" ? this.#tolerant(fs.open(path, mode)) : fs.open(path, mode)),
      exists: (path) => fs.exists(path),
      list: (directory) => fs.list(directory),
      makeDirectory: (directory) => fs.makeDirectory(directory),
      removeDirectory: (directory) => fs.removeDirectory(directory),
      rename: (from, to) => fs.rename(from, to),
      link: (from, to) => fs.link(from, to),
      holdDirectory: (directory) => fs.holdDirectory(directory),
      remove: (path) => fs.remove(path),
      syncDirectory: (directory) => fs.syncDirectory(directory),
      syncDirectorySync: (directory) => fs.syncDirectorySync(directory),
      lock: (path) => fs.lock(path),
      lockHolder: (path) => fs.lockHolder(path),
    };
  }

  /** The unreadable pages that reads have met so far. */
  get found(): readonly Damage[] {
    return [...this.#found.values()];
  }

  #tolerant(file: FileHandle): FileHandle {
    return {
      path: file.path,
      size: () => file.size(),
      read: (target, at, length, position) => this.#read(file, target.subarray(at, at + length), position),
      write: (...args) => file.write(...args),
      sync: () => file.sync(),
      syncNow: () => file.syncNow(),
      truncate: (length) => file.truncate(length),
      close: () => file.close(),
    };
  }

  /** Reads `target` with one call if possible, and otherwise page by page. */
  #read(file: FileHandle, target: Uint8Array, position: number): number {
    const page = position - (position % PAGE_BYTES);
    const isOnePage = position + target.length <= page + PAGE_BYTES;
    const name = `${page} ${file.path}`;
    try {
      if (!this.#found.has(name)) return file.read(target, 0, target.length, position);
    } catch (error) {
      const damage = damageOf(markUnreadable(error, file.path, page));
      if (damage === undefined) throw error;
      if (isOnePage) this.#found.set(name, damage);
    }
    const length = Math.max(0, Math.min(target.length, file.size() - position));
    for (let at = 0; at < length; ) {
      const end = Math.min(length, at + PAGE_BYTES - ((position + at) % PAGE_BYTES));
      if (!isOnePage) this.#read(file, target.subarray(at, end), position + at);
      // Zeros or another plain pattern could be what the page really held, and the file would look intact.
      else for (let i = at; i < end; i++) target[i] = Math.imul(position + i, 0x9e37_79b1) >>> 24;
      at = end;
    }
    return length;
  }
}
