import { BUFFER_BYTES, type BufferSource, newBuffer, type PageBuffer } from "../../data/buffer-pool.ts";
import { EditedEntry, plainEntry } from "../../data/edited-entry.ts";

/** What a resident page takes, with its key. */
const RESIDENT_PAGE_BYTES = BUFFER_BYTES + 512;

/** Room for one page. */
class Frame implements BufferSource {
  readonly #buffer = newBuffer(BUFFER_BYTES);
  position = 0;
  id = 0;
  page = 0;
  engineKey: Uint8Array | undefined = undefined;
  /** `undefined`: the frame is free. */
  entry: EditedEntry | undefined = undefined;
  isUsed = false;

  take(size: number): PageBuffer {
    return size < BUFFER_BYTES ? this.#buffer : newBuffer(size + 1);
  }
}

/**
 * The pages of all groups on a node that have changed since the engine last got them (`docs/decisions/page-caches.md`). Apply edits them
 * in place, so a page that is written a thousand times enters the memtable once.
 *
 * The engine's version of such a page is out of date. Reads of single pages look here first. Everything else must call `writeBack` before it
 * uses pages in the engine: a seal, a snapshot, an iterator, a range deletion. A crash loses nothing, because the Raft log is the WAL.
 *
 * When all frames are taken, the clock algorithm chooses the page to write back, as in `KeptPages`.
 */
export class ResidentPages {
  readonly #write: (engineKey: Uint8Array, value: Uint8Array) => void;
  readonly #frames: Frame[] = [];
  readonly #framesMax: number;
  /** By `hashOfPage`. Of two pages with the same hash, only one is resident. */
  readonly #byHash = new Map<number, Frame>();
  #hand = 0;

  constructor(bytesMax: number, write: (engineKey: Uint8Array, value: Uint8Array) => void) {
    this.#framesMax = Math.ceil(bytesMax / RESIDENT_PAGE_BYTES);
    this.#write = write;
  }

  get count(): number {
    return this.#byHash.size;
  }

  /** `position`: see `positionOf`. */
  find(position: number, id: number, page: number): EditedEntry | undefined {
    const frame = this.#byHash.get(hashOfPage(position, id, page));
    if (frame?.page !== page || frame.id !== id || frame.position !== position) return undefined;
    frame.isUsed = true;
    return frame.entry;
  }

  /** Makes a copy of `value` the page's resident version. `engineKey` and `value` are borrowed. */
  put(position: number, id: number, page: number, engineKey: Uint8Array, value: Uint8Array): EditedEntry {
    const hash = hashOfPage(position, id, page);
    this.delete(position, id, page);
    const frame = this.#byHash.get(hash) ?? this.#nextFrame();
    if (frame.entry !== undefined) this.#evict(frame);
    frame.position = position;
    frame.id = id;
    frame.page = page;
    frame.engineKey = engineKey.slice();
    frame.entry = new EditedEntry(plainEntry(value, 0), frame);
    this.#byHash.set(hash, frame);
    return frame.entry;
  }

  /** Drops a page without writing it. */
  delete(position: number, id: number, page: number): void {
    if (this.find(position, id, page) !== undefined)
      this.#free(this.#byHash.get(hashOfPage(position, id, page))!);
  }

  /** Drops all pages of a collection without writing them. */
  deleteAll(position: number, id: number): void {
    for (const frame of this.#byHash.values())
      if (frame.id === id && frame.position === position) this.#free(frame);
  }

  writeBack(): void {
    for (const frame of this.#byHash.values()) this.#evict(frame);
    this.#hand = 0;
  }

  #nextFrame(): Frame {
    for (;;) {
      this.#frames[this.#hand] ??= new Frame();
      const frame = this.#frames[this.#hand]!;
      this.#hand = (this.#hand + 1) % this.#framesMax;
      if (!frame.isUsed) return frame;
      frame.isUsed = false;
    }
  }

  #evict(frame: Frame): void {
    this.#write(frame.engineKey!, frame.entry!.value);
    this.#free(frame);
  }

  #free(frame: Frame): void {
    this.#byHash.delete(hashOfPage(frame.position, frame.id, frame.page));
    frame.entry = undefined;
    frame.isUsed = false;
  }
}

/** A 32-bit integer, which is the fastest key of a map. The pages of one collection rarely collide with each other or with another one's. */
export function hashOfPage(position: number, id: number, page: number): number {
  return (Math.imul(Math.imul(position, 0x85eb_ca6b) ^ id, 0x9e37_79b1) + page) | 0;
}
