/**
 * The manifest says which tables make up the store. It is a log of edits (LevelDB: `MANIFEST`,
 * `VersionEdit`); `docs/internals/formats/manifest.md` is the reference.
 *
 * **Changes.** Each change of the set of tables is one record: tables added, tables removed, and how far the
 * tables reach. An edit is synced before anything relies on it, so a crash leaves the old set or the new one.
 *
 * **A new manifest.** The first record holds the whole state. The file `CURRENT` names the manifest in use; a
 * rename of `CURRENT` switches to a new one. That happens whenever the manifest has grown long, and when the
 * store opens, so that a torn tail is never appended to and no file number is used twice.
 *
 * **Not here.** The manifest has only the tables' metadata, no entries. It does not decide when tables
 * change: see `catalog.ts` for the order of changes, and `recovery.ts` for what happens at the start.
 */
import type { FileSystem } from "../../env/env.ts";
import { assert } from "../../lib/assert.ts";
import { xxh64 } from "../../lib/hash.ts";
import { type GrowingBytes, readU32, readU64 } from "../encoding.ts";
import { CURRENT, fileName, filePath, parseFileName, TEMPORARY_SUFFIX } from "../files/file-names.ts";
import type { StoredFile } from "../files/stored-file.ts";
import { newRecord, RecordLogWriter, removeQuietly, syncOrFail } from "../log/record-log.ts";
import { RecordReader } from "../log/record-reader.ts";
import { corrupt } from "../storage-error.ts";
import type { WrittenTable } from "../table/table-writer.ts";

export const MANIFEST_MAGIC = "FLOTMANI";
/** Number of levels that a table can be in. */
export const LEVELS = 7;
const EDIT = 1;
/** Longer than any valid `CURRENT`. */
const CURRENT_BYTES_MAX = 256;

/** The metadata of a table in the manifest. Keys are owned. */
export interface TableMeta {
  readonly number: number;
  readonly level: number;
  /** Length of the file in bytes. */
  readonly bytes: number;
  readonly entries: number;
  readonly tombstones: number;
  readonly rangeTombstones: number;
  /** Number of entries that expire, and the latest expiry (milliseconds; 0 without any). */
  readonly expiring: number;
  readonly latestExpiry: number;
  /**
   * Number of entries that are older versions of the key before them, kept for a snapshot when the table was
   * written.
   */
  readonly overwritten: number;
  readonly largestSequence: number;
  readonly smallestKey: Uint8Array;
  readonly largestKey: Uint8Array;
  /** False: the table ends just before `largestKey`, because a range tombstone ends there. */
  readonly largestKeyIncluded: boolean;
}

/** The metadata of a written table. */
export function metaOf(table: WrittenTable, level: number): TableMeta {
  const { number, bytes, entries, tombstones, rangeTombstones, expiring, latestExpiry } = table;
  const { overwritten, largestSequence, smallestKey, largestKey, largestKeyIncluded } = table;
  return {
    number,
    level,
    bytes,
    entries,
    tombstones,
    rangeTombstones,
    expiring,
    latestExpiry,
    overwritten,
    largestSequence,
    smallestKey,
    largestKey,
    largestKeyIncluded,
  };
}

/** Total length of tables in bytes. */
export function bytesOf(tables: readonly TableMeta[]): number {
  let bytes = 0;
  for (const table of tables) bytes += table.bytes;
  return bytes;
}

/** One change of the set of tables. */
export interface VersionEdit {
  /** Above every file number ever used. */
  readonly nextFileNumber: number;
  /** The highest sequence number in any table, ever. */
  readonly lastSequence: number;
  /** The number of the last log record whose batch is in tables. */
  readonly flushedRecord: number;
  readonly added: readonly TableMeta[];
  /** File numbers. */
  readonly removed: readonly number[];
}

/** The result of all edits. */
export interface ManifestState {
  readonly nextFileNumber: number;
  readonly lastSequence: number;
  readonly flushedRecord: number;
  readonly tables: readonly TableMeta[];
}

/** Reads the current manifest; `undefined` for a directory without one. Throws `CORRUPT` or `FileError`. */
export function readManifest(fs: FileSystem, directory: string): ManifestState | undefined {
  const name = currentManifest(fs, directory);
  if (name === undefined) return undefined;
  const path = `${directory}/${name}`;
  const reader = new RecordReader(fs, path, MANIFEST_MAGIC, parseFileName(name)!.number);
  try {
    return readEdits(reader);
  } finally {
    reader.close();
  }
}

/**
 * The file name in `CURRENT`, if that file exists; `undefined` without `CURRENT`. Throws `CORRUPT` or
 * `FileError`.
 */
function currentManifest(fs: FileSystem, directory: string): string | undefined {
  const currentPath = `${directory}/${CURRENT}`;
  if (!fs.exists(currentPath)) return undefined;
  const name = readCurrent(fs, currentPath);
  if (!fs.exists(`${directory}/${name}`))
    throw corrupt(currentPath, 0, `it names ${name}, which does not exist`);
  return name;
}

function readEdits(reader: RecordReader): ManifestState {
  const { path } = reader;
  const tables = new Map<number, TableMeta>();
  let numbers: Omit<ManifestState, "tables"> | undefined;
  while (reader.next()) {
    const { offset } = reader;
    if (reader.type !== EDIT) throw corrupt(path, offset, `a record has the unknown type ${reader.type}`);
    const edit = decodeEdit(reader.bytes.subarray(reader.start, reader.end), path, offset);
    for (const number of edit.removed) {
      if (!tables.delete(number))
        throw corrupt(path, offset, `an edit removes table ${number}, which does not exist`);
    }
    for (const table of edit.added) {
      if (tables.has(table.number))
        throw corrupt(path, offset, `an edit adds table ${table.number}, which already exists`);
      tables.set(table.number, table);
    }
    const { nextFileNumber, lastSequence, flushedRecord } = edit;
    numbers = { nextFileNumber, lastSequence, flushedRecord };
  }
  // `CURRENT` names a manifest only after its first record is durable.
  if (numbers === undefined) reader.refuse("a current manifest has at least one record");
  reader.refuseUnlessTorn();
  return { ...numbers, tables: [...tables.values()] };
}

/**
 * Makes the current manifest durable as it reads now, if there is one. After a failed sync the system takes
 * its unsynced bytes for written. So they are written again, in place, which needs no space. Throws
 * `FileError`.
 */
export function makeManifestDurable(fs: FileSystem, directory: string): void {
  const name = currentManifest(fs, directory);
  if (name === undefined) return;
  const handle = fs.open(`${directory}/${name}`, "write");
  try {
    const bytes = new Uint8Array(handle.size());
    const length = handle.read(bytes, 0, bytes.length, 0);
    handle.write(bytes, 0, length, 0);
    handle.syncNow();
  } finally {
    handle.close();
  }
  fs.syncDirectorySync(directory);
}

/** Appends edits to the manifest. One caller at a time. */
export class ManifestWriter {
  readonly #fs: FileSystem;
  readonly #directory: string;
  #log: RecordLogWriter;
  #mustBeReplaced = false;
  /**
   * A later record shows that the last edit was complete, so damage to it would be noticed. A new manifest
   * has only one edit, and is damaged without it.
   */
  #isLastEditConfirmed = true;

  private constructor(fs: FileSystem, directory: string, log: RecordLogWriter) {
    this.#fs = fs;
    this.#directory = directory;
    this.#log = log;
  }

  /** Writes a new manifest that holds `state`, and makes it the current one. */
  static async create(
    fs: FileSystem,
    directory: string,
    number: number,
    state: ManifestState,
  ): Promise<ManifestWriter> {
    const log = await createManifest(fs, directory, number, state);
    return new ManifestWriter(fs, directory, log);
  }

  /** Length of the manifest in bytes. */
  get size(): number {
    return this.#log.size;
  }

  /** The current manifest, as far as it is durable, and `CURRENT`. */
  get files(): StoredFile[] {
    const { number, durable } = this.#log;
    const path = filePath(this.#directory, number, "manifest");
    const currentBytes = encodeCurrent(fileName(number, "manifest")).length;
    return [
      { kind: "records", magic: MANIFEST_MAGIC, path, number, bytes: durable },
      { kind: "current", path: `${this.#directory}/${CURRENT}`, number, bytes: currentBytes },
    ];
  }

  /** An edit could not be appended, so only a new manifest can take further ones. */
  get mustBeReplaced(): boolean {
    return this.#mustBeReplaced;
  }

  /**
   * Appends an edit and makes it durable, with the directory entries of the tables that it adds. Throws
   * `FileError` if it could not be written: then it does not count. It is unknown how much of it is on the
   * disk, so call `replace` before the next try. Throws `FAILED` if a sync failed, which is final.
   */
  async append(edit: VersionEdit): Promise<void> {
    assert(!this.#mustBeReplaced, `${this.#log.path}: an edit after one that failed`);
    this.#mustBeReplaced = true;
    // The tables themselves are synced already, their directory entries are not.
    const isNew = ({ number }: TableMeta): boolean => !edit.removed.includes(number);
    if (edit.added.some(isNew)) await syncOrFail(this.#fs.syncDirectory(this.#directory), this.#directory);
    await appendEdit(this.#log, edit);
    this.#mustBeReplaced = false;
    this.#isLastEditConfirmed = false;
  }

  /**
   * Appends an empty edit before `close`, which shows that the last edit was complete. Without it, damage to
   * the last edit looks like an unfinished write. Throws as `append` does; earlier edits stay durable.
   */
  async confirmLastEdit(state: ManifestState): Promise<void> {
    if (this.#isLastEditConfirmed || this.#mustBeReplaced) return;
    await this.append({ ...state, added: [], removed: [] });
    this.#isLastEditConfirmed = true;
  }

  /**
   * Switches to a new manifest that holds `state`, and removes the old one. Throws `FileError` (the old one
   * still counts then) or `FAILED`.
   */
  async replace(number: number, state: ManifestState): Promise<void> {
    const log = await createManifest(this.#fs, this.#directory, number, state);
    const old = this.#log;
    this.#log = log;
    this.#mustBeReplaced = false;
    this.#isLastEditConfirmed = true;
    old.close();
    // If the removal fails, the next start removes the file.
    removeQuietly(this.#fs, old.path);
  }

  close(): void {
    this.#log.close();
  }
}

async function createManifest(
  fs: FileSystem,
  directory: string,
  number: number,
  state: ManifestState,
): Promise<RecordLogWriter> {
  const path = filePath(directory, number, "manifest");
  const log = await RecordLogWriter.create(fs, { directory, path, magic: MANIFEST_MAGIC, number, mark: 0 });
  let isNamed = false;
  try {
    await appendEdit(log, { ...state, added: state.tables, removed: [] });
    const current = `${directory}/${CURRENT}`;
    const temporary = current + TEMPORARY_SUFFIX;
    fs.remove(temporary);
    const handle = fs.open(temporary, "create");
    try {
      const bytes = encodeCurrent(fileName(number, "manifest"));
      handle.write(bytes, 0, bytes.length, 0);
      await syncOrFail(handle.sync(), temporary);
    } finally {
      handle.close();
    }
    fs.rename(temporary, current);
    isNamed = true;
    await syncOrFail(fs.syncDirectory(directory), directory);
  } catch (error) {
    log.close();
    // The manifest that `CURRENT` names must stay, even if syncing its name has failed.
    if (!isNamed) removeQuietly(fs, path);
    throw error;
  }
  return log;
}

async function appendEdit(log: RecordLogWriter, edit: VersionEdit): Promise<void> {
  const record = newRecord();
  encodeEdit(record, edit);
  log.seal(record.bytes, 0, record.length, EDIT);
  log.write(record.bytes, record.length);
  await log.sync();
}

/** Appends the encoding of an edit to `out`. */
export function encodeEdit(out: GrowingBytes, edit: VersionEdit): void {
  out.u64(edit.nextFileNumber);
  out.u64(edit.lastSequence);
  out.u64(edit.flushedRecord);
  out.u32(edit.added.length);
  for (const table of edit.added) {
    out.u8(table.level);
    out.u64(table.number);
    out.u64(table.bytes);
    out.u64(table.entries);
    out.u64(table.tombstones);
    out.u64(table.rangeTombstones);
    out.u64(table.expiring);
    out.u64(table.latestExpiry);
    out.u64(table.overwritten);
    out.u64(table.largestSequence);
    out.prefixed(table.smallestKey);
    out.prefixed(table.largestKey);
    out.u8(table.largestKeyIncluded ? 1 : 0);
  }
  out.u32(edit.removed.length);
  for (const number of edit.removed) out.u64(number);
}

/** Decodes an edit. `path` and `offset` are for messages. Throws `CORRUPT`. */
export function decodeEdit(bytes: Uint8Array, path: string, offset: number): VersionEdit {
  let at = 0;
  const take = (length: number): number => {
    if (at + length > bytes.length) throw corrupt(path, offset + at, "an edit ends early");
    at += length;
    return at - length;
  };
  const u64 = (): number => {
    const start = take(8);
    if (readU32(bytes, start + 4) >= 0x20_0000)
      throw corrupt(path, offset + start, "a number in an edit is above 2^53");
    return readU64(bytes, start);
  };
  const u32 = (): number => readU32(bytes, take(4));
  const key = (): Uint8Array => {
    const start = take(u32());
    return bytes.slice(start, at);
  };
  const head = { nextFileNumber: u64(), lastSequence: u64(), flushedRecord: u64() };
  const added: TableMeta[] = [];
  for (let left = u32(); left > 0; left--) {
    const level = bytes[take(1)]!;
    const number = u64();
    if (level >= LEVELS) throw corrupt(path, offset, `table ${number} is in level ${level}`);
    added.push({
      level,
      number,
      bytes: u64(),
      entries: u64(),
      tombstones: u64(),
      rangeTombstones: u64(),
      expiring: u64(),
      latestExpiry: u64(),
      overwritten: u64(),
      largestSequence: u64(),
      smallestKey: key(),
      largestKey: key(),
      largestKeyIncluded: bytes[take(1)] === 1,
    });
  }
  const removed: number[] = [];
  for (let left = u32(); left > 0; left--) removed.push(u64());
  if (at !== bytes.length)
    throw corrupt(path, offset + at, `an edit is followed by ${bytes.length - at} bytes`);
  return { ...head, added, removed };
}

/**
 * The content of `CURRENT`: the manifest's name, a space, the XXH64 of the name as 16 hex digits, a line
 * feed.
 */
export function encodeCurrent(name: string): Uint8Array {
  const checksum = xxh64(new TextEncoder().encode(name)).toString(16).padStart(16, "0");
  return new TextEncoder().encode(`${name} ${checksum}\n`);
}

/** The name of the manifest in the file `CURRENT` at `path`. Throws `CORRUPT` or `FileError`. */
export function readCurrent(fs: Pick<FileSystem, "open">, path: string): string {
  const handle = fs.open(path, "read");
  try {
    const bytes = new Uint8Array(CURRENT_BYTES_MAX);
    return decodeCurrent(bytes.subarray(0, handle.read(bytes, 0, bytes.length, 0)), path);
  } finally {
    handle.close();
  }
}

function decodeCurrent(bytes: Uint8Array, path: string): string {
  const text = new TextDecoder("latin1").decode(bytes);
  const name = text.slice(0, text.indexOf(" "));
  if (parseFileName(name)?.kind !== "manifest" || new TextDecoder().decode(encodeCurrent(name)) !== text) {
    throw corrupt(
      path,
      0,
      `${JSON.stringify(text.slice(0, 80))} is not the name of a manifest with its checksum`,
    );
  }
  return name;
}
