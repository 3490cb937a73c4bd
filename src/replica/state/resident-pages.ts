import { BUFFER_BYTES, type BufferSource, newBuffer, type PageBuffer } from "../../data/buffer-pool.ts";
import { EditedEntry, plainEntry } from "../../data/edited-entry.ts";
import type { Charge } from "../../time/time-budget.ts";

/** The memory that a resident page takes, including its key. */
const RESIDENT_PAGE_BYTES = BUFFER_BYTES + 512;
const SLACK_FRAMES = 128;
const TRIMMED_PAGE_US = 0.25;

/** Room for one page. Frames are reused. */
class Frame implements BufferSource {
  readonly #buffer = newBuffer(BUFFER_BYTES);
  keyspaceShard = 0;
  id = 0;
  page = 0;
  engineKey: Uint8Array | undefined = undefined;
  entry: EditedEntry | undefined = undefined;
  isUsed = false;

  take(size: number): PageBuffer {
    return size < BUFFER_BYTES ? this.#buffer : newBuffer(size + 1);
  }
}

/**
 * A write-back cache of edited pages, shared by all groups on a node
 * (`docs/internals/decisions/page-caches.md`). Applying an entry edits a cached ("resident") page in place,
 * so a page that is edited a thousand times enters the memtable once.
 *
 * The engine's version of a resident page is out of date. Reads of single pages look here first. Everything
 * else must call `writeBack` before it uses pages in the engine: a seal, a snapshot, an iterator, a range
 * deletion. A crash loses nothing, because the Raft log is the WAL.
 */
export class ResidentPages {
  readonly #write: (engineKey: Uint8Array, value: Uint8Array) => void;
  readonly #pagesMax: number;
  /**
   * The resident pages by `hashOfPage`, oldest first. Two pages with the same hash cannot both be resident.
   */
  readonly #frames = new Map<number, Frame>();
  readonly #spare: Frame[] = [];

  constructor(bytesMax: number, write: (engineKey: Uint8Array, value: Uint8Array) => void) {
    this.#pagesMax = Math.ceil(bytesMax / RESIDENT_PAGE_BYTES);
    this.#write = write;
  }

  get count(): number {
    return this.#frames.size;
  }

  find(keyspaceShard: number, id: number, page: number): EditedEntry | undefined {
    const frame = this.#frameOf(keyspaceShard, id, page);
    if (frame === undefined) return undefined;
    frame.isUsed = true;
    return frame.entry;
  }

  /** Adds a page, which must not be resident yet. `engineKey` and `value` are borrowed. */
  add(
    keyspaceShard: number,
    id: number,
    page: number,
    engineKey: Uint8Array,
    value: Uint8Array,
  ): EditedEntry {
    const frame = this.#spare.pop() ?? new Frame();
    frame.keyspaceShard = keyspaceShard;
    frame.id = id;
    frame.page = page;
    frame.engineKey = engineKey.slice();
    frame.entry = new EditedEntry(plainEntry(value, 0), frame);
    frame.isUsed = false;
    const hash = hashOfPage(keyspaceShard, id, page);
    const other = this.#frames.get(hash);
    if (other !== undefined) this.#evict(other);
    this.#frames.set(hash, frame);
    return frame.entry;
  }

  /** Drops a page without writing it. */
  delete(keyspaceShard: number, id: number, page: number): void {
    const frame = this.#frameOf(keyspaceShard, id, page);
    if (frame !== undefined) this.#free(frame);
  }

  /** Drops all pages of a collection without writing them. */
  deleteAll(keyspaceShard: number, id: number): void {
    for (const frame of this.#frames.values())
      if (frame.id === id && frame.keyspaceShard === keyspaceShard) this.#free(frame);
  }

  /**
   * Evicts the oldest pages until the cache is within its limit. A recently used page is kept, and moves to
   * the back of the queue.
   *
   * Call this only between log entries. Otherwise one entry could evict and reload the same page many times,
   * and each eviction writes the whole page.
   *
   * An entry may edit tens of thousands of pages, so this charges each page.
   */
  trim(charge?: Charge): void {
    if (this.count <= this.#pagesMax) return;
    for (const [hash, frame] of this.#frames) {
      if (frame.isUsed) {
        frame.isUsed = false;
        this.#frames.delete(hash);
        this.#frames.set(hash, frame);
      } else this.#evict(frame);
      if (this.count <= this.#pagesMax) return;
      charge?.(TRIMMED_PAGE_US);
    }
  }

  writeBack(): void {
    for (const frame of this.#frames.values()) this.#evict(frame);
  }

  #frameOf(keyspaceShard: number, id: number, page: number): Frame | undefined {
    const frame = this.#frames.get(hashOfPage(keyspaceShard, id, page));
    return frame?.page === page && frame.id === id && frame.keyspaceShard === keyspaceShard
      ? frame
      : undefined;
  }

  #evict(frame: Frame): void {
    this.#write(frame.engineKey!, frame.entry!.value);
    this.#free(frame);
  }

  #free(frame: Frame): void {
    this.#frames.delete(hashOfPage(frame.keyspaceShard, frame.id, frame.page));
    frame.entry = undefined;
    // Keep the frame for reuse. Allow a few extra frames, because the cache may exceed its limit while an
    // entry is applied.
    if (this.count + this.#spare.length < this.#pagesMax + SLACK_FRAMES) this.#spare.push(frame);
  }
}

/**
 * Hashes a page's identity to a 32-bit integer, the fastest kind of map key. Pages of one collection never
 * collide, and pages of different collections rarely do.
 */
export function hashOfPage(keyspaceShard: number, id: number, page: number): number {
  return (Math.imul(Math.imul(keyspaceShard, 0x85eb_ca6b) ^ id, 0x9e37_79b1) + page) | 0;
}
