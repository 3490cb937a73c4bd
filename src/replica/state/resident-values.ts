import type { Edit } from "../../../protocol/log/mutations.ts";
import { newBuffer } from "../../data/buffer-pool.ts";
import { EditedEntry } from "../../data/edited-entry.ts";
import type { KeyEntry } from "../../data/transaction.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import type { ScanRange } from "../../storage/engine.ts";

/** A string is large from this fraction of the cache on. That also bounds the number of resident values. */
const LARGE_SHARE = 1 / 512;
/** Copying one more range into a draft takes about as long as copying this many bytes. */
const RANGE_BYTES = 1024;
const OWN_BUFFERS = { take: newBuffer };

/**
 * A write-back cache of large strings that are being edited, shared by all groups on a node
 * (`docs/internals/decisions/page-caches.md`). For example, a thousand `SETBIT`s change a bitmap of 8 MB in
 * place, and the bitmap enters the memtable once.
 *
 * The engine's version of a resident value is out of date. `ApplyBuffer` hides that from its readers.
 */
export class ResidentValues {
  readonly #bytesMax: number;
  readonly #write: (engineKey: Uint8Array, entry: KeyEntry) => void;
  /** By engine key, the least recently edited first. */
  readonly #values = new Map<string, ResidentValue>();
  #bytes = 0;

  /** The value that was edited last stays even if it exceeds `bytesMax`. Drafts do not count. */
  constructor(bytesMax: number, write: (engineKey: Uint8Array, entry: KeyEntry) => void) {
    this.#bytesMax = bytesMax;
    this.#write = write;
  }

  get isEmpty(): boolean {
    return this.#values.size === 0;
  }

  find(engineKey: Uint8Array): ResidentValue | undefined {
    return this.isEmpty ? undefined : this.#values.get(nameOfBytes(engineKey));
  }

  /** Keeps a copy of a stored entry, and returns it, if the entry is a large string. */
  admit(engineKey: Uint8Array, stored: KeyEntry): ResidentValue | undefined {
    // The engine itself expires a value without a revision, so it must have the current one.
    if (stored.isCollection || stored.revision === 0 || stored.value.length < this.#bytesMax * LARGE_SHARE)
      return undefined;
    const value = new ResidentValue(nameOfBytes(engineKey), stored);
    this.#values.set(value.name, value);
    this.#bytes += stored.value.length;
    return value;
  }

  /** Edits a value in place, and writes back the oldest other values if the cache is too large. */
  edit(value: ResidentValue, edit: Edit, revision: number): void {
    this.#remove(value);
    value.applied.apply(edit, revision);
    this.#bytes += value.applied.length;
    for (const oldest of this.#values.values()) {
      if (this.#bytes <= this.#bytesMax) break;
      this.#evict(oldest);
    }
    this.#values.set(value.name, value);
  }

  /** Drops a value without writing it. */
  delete(engineKey: Uint8Array): void {
    const value = this.find(engineKey);
    if (value !== undefined) this.#remove(value);
  }

  /** Writes back at least the values in `range`. */
  writeBack({ gte, gt, lt, lte }: ScanRange = {}): void {
    if (this.isEmpty) return;
    const [first = "", last] = [gte ?? gt, lt ?? lte].map((key) => key && nameOfBytes(key));
    for (const value of this.#values.values())
      if (value.name >= first && (last === undefined || value.name <= last)) this.#evict(value);
  }

  #evict(value: ResidentValue): void {
    this.#remove(value);
    this.#write(bytesOfName(value.name), value.applied);
  }

  #remove({ name, applied }: ResidentValue): void {
    this.#values.delete(name);
    this.#bytes -= applied.length;
  }
}

export class ResidentValue {
  readonly name: string;
  readonly applied: EditedEntry;
  #draft: EditedEntry | undefined;
  /** The byte ranges in which the draft may differ from the applied value, and the cost of copying them. */
  #differences: (readonly [start: number, end: number])[] = [];
  #differingBytes = 0;

  constructor(name: string, stored: KeyEntry) {
    this.name = name;
    this.applied = new EditedEntry(stored, OWN_BUFFERS, this.#changed);
  }

  /** The applied entry. Its value is borrowed until the next edit. */
  read(): KeyEntry {
    const { value, expiresAt, revision, isCollection } = this.applied;
    return { value, expiresAt, revision, isCollection };
  }

  /**
   * A copy of the applied entry, on which the leader makes its pending edits. It is valid until the next
   * call, which reuses it, and so copies only the bytes that either side has changed.
   */
  draft(): EditedEntry {
    const { value, expiresAt, revision } = this.applied;
    const draft = this.#draft ?? new EditedEntry(this.applied, OWN_BUFFERS, this.#changed);
    this.#draft = undefined;
    for (const [start, end] of this.#differences) {
      const bytes = value.subarray(start, end);
      if (bytes.length > 0) draft.splice({ offset: start, length: bytes.length, value: bytes });
    }
    draft.splice({ offset: value.length, length: draft.length, value: value.subarray(0, 0) });
    draft.expiresAt = expiresAt;
    draft.revision = revision;
    this.#keep(draft);
    return draft;
  }

  readonly #changed = (start: number, end: number): void => {
    if (this.#draft === undefined) return;
    this.#differences.push([start, end]);
    this.#differingBytes += RANGE_BYTES + end - start;
    if (this.#differingBytes > this.applied.length + RANGE_BYTES * 16) this.#keep(undefined);
  };

  #keep(draft: EditedEntry | undefined): void {
    this.#draft = draft;
    this.#differences = [];
    this.#differingBytes = 0;
  }
}
