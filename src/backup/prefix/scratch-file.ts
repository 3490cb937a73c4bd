/**
 * Ordered maps in a temporary file, for data that need not fit into memory. They are temporary tables of
 * SQLite, which creates the file in `TMPDIR` or `/var/tmp` with mode 600 and unlinks it at once. So not even
 * a killed command leaves a copy of the keys behind, as it would with the directory of an engine.
 */
import { Database, SQLiteError, type Statement } from "bun:sqlite";
import type { Edit } from "../../../protocol/log/mutations.ts";
import { newBuffer } from "../../data/buffer-pool.ts";
import { EditedEntry } from "../../data/edited-entry.ts";
import type { KeyEntry } from "../../data/transaction.ts";
import { bytesOfName, nameOfBytes, prefixEnd } from "../../lib/bytes.ts";
import { JobError } from "../../migration/job.ts";

export type ScratchEntry = Omit<KeyEntry, "revision">;

interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly expiresAt: number;
  readonly isCollection: number;
}

const CACHE_KIB = 8 * 1024;
/**
 * Edited entries stay in memory up to this size, so that a series of appends does not rewrite a long value
 * each time.
 */
const EDITED_BYTES_MAX = 20 * 1024 * 1024;
const EDITED_ENTRY_BYTES = 1024;

export class ScratchFile implements Disposable {
  readonly #database = new Database(":memory:");
  readonly #statements: Statement[] = [];

  constructor() {
    this.#database.run(
      `PRAGMA temp_store = FILE; PRAGMA temp.journal_mode = OFF; PRAGMA temp.cache_size = -${CACHE_KIB}; BEGIN`,
    );
  }

  createMap(): ScratchMap {
    const table = `map${this.#statements.length}`;
    this.#database.run(`CREATE TEMP TABLE ${table} (key BLOB UNIQUE, value, expiresAt, isCollection)`);
    return new ScratchMap(table, (sql) => {
      const statement = this.#database.prepare<Row, (Uint8Array | number)[]>(sql);
      this.#statements.push(statement);
      return statement;
    });
  }

  [Symbol.dispose](): void {
    for (const statement of this.#statements) statement.finalize();
    this.#database.close();
  }
}

/** Turns a failure of the file into a `JobError`. */
export function withScratchAdvice(cause: unknown): unknown {
  if (!(cause instanceof SQLiteError)) return cause;
  return new JobError(
    "SCRATCH_FAILED",
    `cannot keep the keys in a temporary file: ${cause.message}. Set TMPDIR to a directory with room for them`,
    { cause },
  );
}

/** A prefix must have a byte below 0xFF. The caller owns the results. */
export class ScratchMap {
  readonly #get: Statement<Row>;
  readonly #put: Statement<Row>;
  readonly #delete: Statement<Row>;
  readonly #deleteRange: Statement<Row>;
  readonly #range: Statement<Row>;
  readonly #copyRange: Statement<Row>;
  readonly #edited = new Map<string, EditedEntry>();
  #editedBytes = 0;

  constructor(table: string, prepare: (sql: string) => Statement<Row>) {
    const range = `FROM ${table} WHERE key >= ?1 AND key < ?2`;
    this.#get = prepare(`SELECT * FROM ${table} WHERE key = ?`);
    this.#put = prepare(`REPLACE INTO ${table} VALUES (?, ?, ?, ?)`);
    this.#delete = prepare(`DELETE FROM ${table} WHERE key = ?`);
    this.#deleteRange = prepare(`DELETE ${range}`);
    this.#range = prepare(
      `SELECT substr(key, length(?1) + 1) AS key, value, expiresAt, isCollection ${range} AND isCollection >= ?3 ORDER BY ${table}.key`,
    );
    this.#copyRange = prepare(
      `REPLACE INTO ${table} SELECT CAST(?3 || substr(key, length(?1) + 1) AS BLOB), value, expiresAt, isCollection ${range}`,
    );
  }

  get(key: Uint8Array): ScratchEntry | undefined {
    this.#writeEdits();
    return this.#read(key);
  }

  put(key: Uint8Array, value: Uint8Array, expiresAt = 0, isCollection = false): void {
    if (this.#edited.size > 0) this.#edited.delete(nameOfBytes(key));
    this.#put.run(key, value, expiresAt, Number(isCollection));
  }

  delete(key: Uint8Array): void {
    this.#edited.delete(nameOfBytes(key));
    this.#delete.run(key);
  }

  /** `false`: the key is missing. */
  edit(key: Uint8Array, edit: Edit): boolean {
    const name = nameOfBytes(key);
    let entry = this.#edited.get(name);
    if (entry === undefined) {
      const stored = this.#read(key);
      if (stored === undefined) return false;
      entry = new EditedEntry({ ...stored, revision: 0 }, { take: newBuffer });
      this.#edited.set(name, entry);
      this.#editedBytes += EDITED_ENTRY_BYTES + stored.value.length;
    }
    const before = entry.value.length;
    entry.apply(edit, 0);
    this.#editedBytes += Math.max(0, entry.value.length - before);
    if (this.#editedBytes > EDITED_BYTES_MAX) this.#writeEdits();
    return true;
  }

  deletePrefix(prefix: Uint8Array): void {
    this.#writeEdits();
    this.#deleteRange.run(prefix, prefixEnd(prefix));
  }

  /** Copies the entries whose keys begin with `from` to keys that begin with `to` instead. */
  copyPrefix(from: Uint8Array, to: Uint8Array): void {
    this.#writeEdits();
    this.#copyRange.run(from, prefixEnd(from), to);
  }

  /**
   * The keys come without the prefix. The map must not change meanwhile, and can serve one iteration at a
   * time.
   */
  *entries(
    prefix: Uint8Array,
    onlyCollections = false,
  ): Generator<readonly [key: Uint8Array, entry: ScratchEntry], void> {
    this.#writeEdits();
    for (const row of this.#range.iterate(prefix, prefixEnd(prefix), Number(onlyCollections)))
      yield [row.key, entryOf(row)];
  }

  #read(key: Uint8Array): ScratchEntry | undefined {
    const row = this.#get.get(key);
    return row === null ? undefined : entryOf(row);
  }

  #writeEdits(): void {
    if (this.#editedBytes === 0) return;
    for (const [name, { value, expiresAt, isCollection }] of this.#edited)
      this.#put.run(bytesOfName(name), value, expiresAt, Number(isCollection));
    this.#edited.clear();
    this.#editedBytes = 0;
  }
}

function entryOf({ value, expiresAt, isCollection }: Row): ScratchEntry {
  return { value, expiresAt, isCollection: isCollection === 1 };
}
