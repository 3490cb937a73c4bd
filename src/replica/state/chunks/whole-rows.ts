import type { Engine, EngineIterator, ScanRange, SkipOptions } from "../../../storage/engine.ts";
import { type Head, headOf } from "./chunk-format.ts";
import { ChunkReader, type LookUp } from "./chunk-reader.ts";

/**
 * Like `Engine.iterate`, but the head of a chunked value appears as that value. Its chunks are read only if
 * the caller uses the value's bytes. Without a snapshot, close the iterator before the next write.
 */
export function iterateWhole(
  engine: Pick<Engine, "iterate" | "getEntry">,
  range: ScanRange & SkipOptions,
): EngineIterator {
  const rows = engine.iterate(range);
  return range.keysOnly ? rows : new WholeRows(rows, (key) => engine.getEntry(key, range.snapshot));
}

class WholeRows implements EngineIterator {
  readonly #rows: EngineIterator;
  readonly #lookUp: LookUp;
  #head: Head | undefined;
  #joined: Uint8Array | undefined;

  constructor(rows: EngineIterator, lookUp: LookUp) {
    this.#rows = rows;
    this.#lookUp = lookUp;
  }

  next(): boolean {
    const rows = this.#rows;
    const hasRow = rows.next();
    this.#head = hasRow ? headOf(rows.isCollection, rows.valueBytes, rows.valueStart) : undefined;
    this.#joined = undefined;
    return hasRow;
  }

  /** See `KeyEntry`, for these two. */
  get lacksValue(): boolean {
    return this.#head !== undefined;
  }

  get length(): number {
    return this.valueEnd - this.valueStart;
  }

  get isCollection(): boolean {
    return (this.#head ?? this.#rows).isCollection;
  }

  get value(): Uint8Array {
    if (this.#head === undefined) return this.#rows.value;
    if (this.#joined === undefined) {
      const joined = new Uint8Array(this.#head.length);
      const bytes = new ChunkReader(this.key, this.#lookUp).read(0, joined.length, () => joined);
      // A single chunk is borrowed only until the next lookup, but a row must last until the next one.
      if (bytes !== joined) joined.set(bytes);
      this.#joined = joined;
    }
    return this.#joined;
  }

  get valueBytes(): Uint8Array {
    return this.#head === undefined ? this.#rows.valueBytes : this.value;
  }

  get valueStart(): number {
    return this.#head === undefined ? this.#rows.valueStart : 0;
  }

  get valueEnd(): number {
    return this.#head?.length ?? this.#rows.valueEnd;
  }

  get key(): Uint8Array {
    return this.#rows.key;
  }

  get keyBytes(): Uint8Array {
    return this.#rows.keyBytes;
  }

  get keyStart(): number {
    return this.#rows.keyStart;
  }

  get keyEnd(): number {
    return this.#rows.keyEnd;
  }

  get expiresAt(): number {
    return this.#rows.expiresAt;
  }

  get revision(): number {
    return this.#rows.revision;
  }

  get isInterrupted(): boolean {
    return this.#rows.isInterrupted;
  }

  get shouldYield(): boolean {
    return this.#rows.shouldYield === true;
  }

  seek(key: Uint8Array): void {
    this.#rows.seek(key);
  }

  close(): void {
    this.#rows.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
