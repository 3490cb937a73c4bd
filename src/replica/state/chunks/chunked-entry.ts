import type { KeyEntry } from "../../../data/transaction.ts";
import type { StoredEntry } from "../../../storage/engine.ts";
import type { Head } from "./chunk-format.ts";
import type { ChunkReader } from "./chunk-reader.ts";
import type { JoinedValue } from "./joined-value.ts";

/** A value that is stored in chunks. It reads them only when its bytes are needed. */
export class ChunkedEntry implements KeyEntry {
  readonly lacksValue = true;
  readonly length: number;
  readonly isCollection: boolean;
  readonly expiresAt: number;
  readonly revision: number;
  readonly #reader: ChunkReader;
  readonly #joined: JoinedValue | undefined;
  #value: Uint8Array | undefined;

  /** Pass `joined` only if `reader` reads the newest version. */
  constructor(stored: StoredEntry, head: Head, reader: ChunkReader, joined: JoinedValue | undefined) {
    this.length = head.length;
    this.isCollection = head.isCollection;
    this.expiresAt = stored.expiresAt;
    this.revision = stored.revision;
    this.#reader = reader;
    this.#joined = joined;
  }

  get value(): Uint8Array {
    this.#value ??= this.#joined?.read(this.#reader, this) ?? this.#reader.read(0, this.length);
    return this.#value;
  }

  part(start: number, end: number): Uint8Array {
    // The lookups end the loan of the value's bytes.
    this.#value = undefined;
    return this.#reader.read(start, end);
  }
}
