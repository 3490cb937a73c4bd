/**
 * Opens a store's directory: locks it, reads the manifest, replays the log into memtables, starts a new
 * manifest, and removes files that are no longer part of the store. Damage is found before anything is
 * changed.
 *
 * Tables that the manifest does not name, and spare files, are removed before anything is written. On a full
 * disk the start needs their space; a failed start may itself have left them. The old manifest and old log
 * files are removed once the new manifest is the current one.
 */
import type { FileLock, FileSystem } from "../env/env.ts";
import { makeDurableDirectory } from "./files/durable-directory.ts";
import { CURRENT, filePath, LOCK, parseFileName, TEMPORARY_SUFFIX } from "./files/file-names.ts";
import { Levels } from "./levels.ts";
import { anchorOf } from "./log/wal-anchor.ts";
import type { RecoveredWal } from "./log/wal-recovery.ts";
import { replayWal, surveyWal } from "./log/wal-recovery.ts";
import {
  type ManifestState,
  ManifestWriter,
  makeManifestDurable,
  readManifest,
  type TableMeta,
} from "./manifest/manifest.ts";
import type { Memtable } from "./memtable/memtable.ts";
import { corrupt, type Damage, damageOf, markUnreadable, StorageError } from "./storage-error.ts";
import type { TableCache } from "./table/table-cache.ts";
import { decodeFooter, FOOTER_BYTES } from "./table/table-format.ts";
import type { ValueCache } from "./value-cache.ts";

const NEW_STORE: ManifestState = { nextFileNumber: 1, lastSequence: 0, flushedRecord: 0, tables: [] };

/** What happens to the log's batches: they go into memtables, and all but the last memtable become tables. */
export interface Replay {
  newMemtable(): Memtable;
  /** A memtable that has reached this many bytes becomes a table. */
  readonly memtableBytes: number;
  /** Whether the newest log file keeps its anchor, unless all its records are in tables. */
  readonly isAnchored?: boolean;
  /** Writes a memtable as a table of level 0 with this file number, durably. */
  flush(memtable: Memtable, fileNumber: number): Promise<TableMeta>;
}

/** What reads of the tables have in memory. */
export interface Caches {
  readonly tables: TableCache;
  readonly values: ValueCache;
}

/** What `recoverStore` found in a directory, ready for the engine. */
export interface OpenStore {
  readonly lock: FileLock;
  readonly state: ManifestState;
  readonly manifest: ManifestWriter;
  readonly levels: Levels;
  readonly wal: RecoveredWal;
  /** The log's batches that are not in tables. */
  readonly memtable: Memtable;
  readonly lastSequence: number;
}

/** Locks and recovers a directory. With `onDamage`, a damaged table is reported instead of thrown. */
export async function recoverStore(
  fs: FileSystem,
  directory: string,
  caches: Caches,
  replay: Replay,
  onDamage?: (damage: Damage) => void,
): Promise<OpenStore> {
  makeDurableDirectory(fs, directory);
  const locked = fs.lock(`${directory}/${LOCK}`);
  if (locked === undefined) throw lockedBy(fs, directory);
  const held = fs.holdDirectory(directory);
  const lock = {
    release: () => {
      held.release();
      locked.release();
    },
  };
  try {
    return { lock, ...(await recoverLocked(fs, directory, caches, replay, onDamage)) };
  } catch (error) {
    lock.release();
    throw error;
  }
}

/** The error for a directory that this process or another one has locked. */
export function lockedBy(fs: FileSystem, directory: string): StorageError {
  const holder = fs.lockHolder(`${directory}/${LOCK}`);
  const where = holder === undefined ? "" : `, in process ${holder}`;
  return new StorageError("LOCKED", `the store in ${directory} is open already${where}`);
}

/**
 * Checks a table's length and footer, so that a truncated table, or one of another format version, is found
 * at the start.
 */
function checkTable(fs: FileSystem, directory: string, { number, bytes }: TableMeta): void {
  const file = fs.open(filePath(directory, number, "table"), "read");
  try {
    const size = file.size();
    if (size !== bytes || size < FOOTER_BYTES) {
      throw corrupt(file.path, Math.min(size, bytes), `the file has ${size} bytes, expected ${bytes}`);
    }
    const footer = new Uint8Array(FOOTER_BYTES);
    file.read(footer, 0, FOOTER_BYTES, size - FOOTER_BYTES);
    decodeFooter(footer, file.path, size);
  } catch (error) {
    throw markUnreadable(error, file.path, Math.max(0, bytes - FOOTER_BYTES));
  } finally {
    file.close();
  }
}

async function recoverLocked(
  fs: FileSystem,
  directory: string,
  { tables, values }: Caches,
  replay: Replay,
  onDamage: ((damage: Damage) => void) | undefined,
): Promise<Omit<OpenStore, "lock">> {
  const names = fs.list(directory);
  const files = names.map((name) => ({ name, parsed: parseFileName(name) }));
  const manifestState = readManifest(fs, directory);
  if (
    manifestState === undefined &&
    files.some(({ parsed }) => parsed?.kind === "table" || parsed?.kind === "wal")
  ) {
    throw corrupt(`${directory}/${CURRENT}`, 0, "the file is missing, but there are tables or logs");
  }
  const state = manifestState ?? NEW_STORE;
  const present = new Set(files.flatMap(({ parsed }) => (parsed?.kind === "table" ? [parsed.number] : [])));
  // A table that the manifest does not name may have replaced a missing one, in an edit that damage has
  // destroyed. It must not be removed as a leftover.
  const hasUnnamed = present.size > state.tables.filter(({ number }) => present.has(number)).length;
  for (const table of state.tables) {
    const isMissing = !present.has(table.number);
    try {
      if (isMissing) throw corrupt(directory, 0, `table ${table.number} is missing`);
      checkTable(fs, directory, table);
    } catch (error) {
      const damage = damageOf(error);
      if (damage === undefined || onDamage === undefined || (isMissing && hasUnnamed)) throw error;
      onDamage(damage);
    }
  }

  const logs = files
    .flatMap(({ parsed }) => (parsed?.kind === "wal" ? [parsed.number] : []))
    .sort((a, b) => a - b);
  // Old log files are overwritten later. One that can't be written, or that another directory shares, is
  // found now.
  for (const number of logs) fs.open(filePath(directory, number, "wal"), "write").close();
  const survey = surveyWal(fs, directory, logs, state.flushedRecord);

  let nextFileNumber = state.nextFileNumber;
  for (const { parsed } of files) {
    if (parsed !== undefined && parsed.number >= nextFileNumber) nextFileNumber = parsed.number + 1;
  }
  const needed = new Set(state.tables.map(({ number }) => number));
  const anchored = replay.isAnchored ? survey.files.at(-1) : undefined;
  const isLeftOver = ({ name, parsed }: (typeof files)[number]): boolean =>
    parsed === undefined
      ? name.endsWith(TEMPORARY_SUFFIX) && name !== (anchored && anchorOf(anchored.number))
      : parsed.kind === "table" && !needed.has(parsed.number);
  const leftOver = files.filter(isLeftOver);
  // The edit that dropped a table may exist only in the page cache. After a power loss the manifest would
  // name the table again.
  if (leftOver.some(({ parsed }) => parsed !== undefined)) makeManifestDurable(fs, directory);
  for (const { name } of leftOver) fs.remove(`${directory}/${name}`);

  let { lastSequence } = state;
  const found = { ...state, tables: [...state.tables] };
  let memtable = replay.newMemtable();
  const flush = async (record: number): Promise<void> => {
    found.tables.push(await replay.flush(memtable, nextFileNumber++));
    found.lastSequence = lastSequence;
    found.flushedRecord = record;
    memtable = replay.newMemtable();
  };
  await replayWal(fs, directory, survey, state.flushedRecord, (bytes, start, end, count, record) => {
    // There are no readers yet, so overwritten versions need not be kept.
    memtable.insert(bytes, start, end, count, lastSequence + 1, -1);
    lastSequence += count;
    return memtable.byteLength < replay.memtableBytes ? undefined : flush(record);
  });
  const manifestNumber = nextFileNumber++;
  const newState: ManifestState = { ...found, nextFileNumber };
  const manifest = await ManifestWriter.create(fs, directory, manifestNumber, newState);

  const neededLogs = survey.files.filter(
    (file) => file.lastRecord > found.flushedRecord || file === anchored,
  );
  for (const { number } of neededLogs) needed.add(number);
  try {
    for (const { name, parsed } of files)
      if (parsed !== undefined && !needed.has(parsed.number)) fs.remove(`${directory}/${name}`);
    await fs.syncDirectory(directory);
  } catch (error) {
    manifest.close();
    throw error;
  }

  const levels = new Levels(tables, found.tables, values);
  return {
    state: newState,
    manifest,
    levels,
    wal: { lastRecord: survey.lastRecord, files: neededLogs },
    memtable,
    lastSequence,
  };
}
