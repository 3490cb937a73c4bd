/**
 * This folder stores long strings and JSON documents in chunks, so that the deadline, the length and a part
 * of such a value can be read and changed without the rest
 * (`docs/internals/decisions/data-types.md#long-values`).
 *
 * For example, `SET` of 4 MB writes a head, a directory and 6 chunks. `EXPIRE` then rewrites only the head.
 * The first `SETBIT`s in a chunk cut it into smaller ones, and later ones edit one of those in place.
 *
 * Each replica chooses its own layout, so replicas may differ. The log knows nothing of chunks, and
 * `ChunkedEntry` and `iterateWhole` show whole values to the readers. Only Raft snapshots and the repair of a
 * stopped node handle the rows themselves.
 */
import type { KeyEntry } from "../../../data/transaction.ts";
import { SMALL_CHUNK_BYTES } from "../../../data/value-parts.ts";
import { lengthAfterSplice, type Splice, spliceInPlace } from "../../../lib/splices.ts";
import type { Engine, StoredEntry } from "../../../storage/engine.ts";
import { unlessDamaged } from "../../../storage/storage-error.ts";
import { chunkKeyOf, directoryKeyOf } from "../engine-keys.ts";
import {
  type Chunk,
  chunksIn,
  encodeDirectory,
  encodeHead,
  headOf,
  ITEM_BYTES,
  indexAt,
  nextNumberIn,
} from "./chunk-format.ts";
import { ChunkReader, type LookUp } from "./chunk-reader.ts";
import { ChunkedEntry } from "./chunked-entry.ts";
import { JoinedValue } from "./joined-value.ts";

/** An edited chunk has up to twice this size, and so has the longest value that stays whole. */
const DEFAULT_CHUNK_BYTES = 2 * SMALL_CHUNK_BYTES;
/** A put writes chunks of this many times that size, so that GET of 1 MiB has no chunks to join. */
const PUT_FACTOR = 80;
/** A splice cuts a long range into chunks of this many times that size, which are faster to read. */
const BULK_FACTOR = 8;
/** The longest chunk of a string with a short key. A splice may rewrite it. */
export const CHUNK_BYTES_MAX = 2 * PUT_FACTOR * DEFAULT_CHUNK_BYTES;
/** Deleting a row takes about as long as moving this many bytes. */
const ROW_BYTES = 4096;

/** The part of `ApplyBuffer` that writes rows. */
interface Writer {
  put(
    key: Uint8Array,
    value: Uint8Array,
    expiresAt?: number,
    revision?: number,
    isCollection?: boolean,
  ): void;
  delete(key: Uint8Array): void;
  edit(key: Uint8Array, stored: StoredEntry, splices: readonly Splice[]): number;
  commit(): void;
}

/**
 * The chunked values of all groups on a node. Each method takes the engine key of a value. Those that write
 * return their work, as a number of moved bytes.
 *
 * Every write ends with a commit. So a lookup of a directory or a chunk need not commit the batch of other
 * writes.
 */
export class Chunks {
  /** Whether all nodes of the cluster can read chunks. Until then, whole values stay whole. */
  isAllowed = (): boolean => false;
  /** Whether any group of this node has had a chunked value. */
  isUsed = false;
  readonly joined: JoinedValue;
  readonly #writer: Writer;
  readonly #lookUp: LookUp;
  readonly #chunkBytes: number;

  constructor(engine: Engine, writer: Writer, joinedBytesMax: number, chunkBytes = DEFAULT_CHUNK_BYTES) {
    this.joined = new JoinedValue(joinedBytesMax);
    this.#writer = writer;
    this.#lookUp = (key) => engine.getEntry(key);
    this.#chunkBytes = chunkBytes;
  }

  /** Whether a string or document of this length should be stored in chunks. */
  suits(engineKey: Uint8Array, length: number): boolean {
    return length >= 2 * this.#chunkBytesOf(engineKey) && this.isAllowed();
  }

  /** The value for which `stored` stands, which is `stored` itself unless that is a head. */
  entryOf(engineKey: Uint8Array, stored: StoredEntry, lookUp = this.#lookUp, isNewest = true): KeyEntry {
    const head = headOf(stored.isCollection, stored.value);
    if (head === undefined) return stored;
    const reader = new ChunkReader(engineKey, lookUp);
    return new ChunkedEntry(stored, head, reader, isNewest ? this.joined : undefined);
  }

  /** Stores a value in chunks, in place of any other. The value must not be borrowed from the engine. */
  put(engineKey: Uint8Array, entry: KeyEntry): number {
    const { value, isCollection } = entry;
    const directoryKey = directoryKeyOf(engineKey);
    const unused = new Set(this.#replacedChunks(directoryKey));
    // Commands read a document as a whole, so it is cut only when it is edited.
    const size = isCollection ? value.length : PUT_FACTOR * this.#chunkBytesOf(engineKey);
    let next = 0;
    const chunks = this.#write(directoryKey, value, 0, size, () => next++);
    for (const { number } of chunks) unused.delete(number);
    this.#delete(directoryKey, unused);
    this.#writer.put(directoryKey, encodeDirectory(chunks));
    this.putHead(engineKey, value.length, isCollection, entry.expiresAt, entry.revision);
    this.isUsed = true;
    return unused.size * ROW_BYTES;
  }

  putHead(key: Uint8Array, length: number, isCollection: boolean, expiresAt: number, revision: number): void {
    this.#writer.put(key, encodeHead({ length, isCollection }), expiresAt, revision, true);
    this.#writer.commit();
  }

  /** Deletes the directory and the chunks of a key, if it has any. The caller replaces the head. */
  remove(engineKey: Uint8Array): number {
    const directoryKey = directoryKeyOf(engineKey);
    const numbers = this.#replacedChunks(directoryKey);
    if (numbers.length === 0) return 0;
    this.#delete(directoryKey, numbers);
    this.#writer.delete(directoryKey);
    this.#writer.commit();
    return numbers.length * ROW_BYTES;
  }

  /** Edits the chunks of a value of `length` bytes. The caller must then call `putHead`. */
  splice(engineKey: Uint8Array, length: number, splice: Splice): number {
    const reader = new ChunkReader(engineKey, this.#lookUp);
    const chunkBytes = this.#chunkBytesOf(engineKey);
    const growth = lengthAfterSplice(length, splice.offset, splice.length, splice.value.length) - length;
    const old = editedChunks(reader.directory().value, splice, growth, chunkBytes);
    const first = old[0]!;
    const { end } = old.at(-1)!;
    const size = end - first.start + growth;
    const local = { offset: splice.offset - first.start, length: splice.length, value: splice.value };
    let movedBytes = this.joined.follow(reader.directoryKey, splice);
    let chunks: readonly Chunk[];
    if (old.length === 1 && size < 2 * chunkBytes) {
      movedBytes += this.#writer.edit(reader.keyOf(first.number), reader.chunk(first), [local]);
      if (growth === 0) return movedBytes;
      chunks = [{ number: first.number, start: first.start, end: end + growth }];
    } else {
      const bytes = new Uint8Array(size + Math.max(0, -growth));
      const before = reader.read(first.start, end, () => bytes);
      if (before !== bytes) bytes.set(before);
      spliceInPlace(bytes, 0, end - first.start, local);
      const unused = old.map(({ number }) => number);
      let next = nextNumberIn(reader.directory().value);
      const cut = size < 8 * BULK_FACTOR * chunkBytes ? chunkBytes : BULK_FACTOR * chunkBytes;
      const newNumber = (): number => unused.pop() ?? next++;
      chunks = this.#write(reader.directoryKey, bytes.subarray(0, size), first.start, cut, newNumber);
      this.#delete(reader.directoryKey, unused);
      movedBytes += bytes.length;
    }
    return movedBytes + this.#replaceInDirectory(reader, old, chunks, growth);
  }

  #replaceInDirectory(
    reader: ChunkReader,
    old: readonly Chunk[],
    chunks: readonly Chunk[],
    growth: number,
  ): number {
    const stored = reader.directory();
    const directory = stored.value;
    const { start } = old[0]!;
    const later = growth === 0 ? [] : chunksIn(directory, start).slice(old.length);
    const moved = later.map(({ number, end }) => ({ number, end: end + growth }));
    const offset = indexAt(directory, start) * ITEM_BYTES;
    const length = (old.length + later.length) * ITEM_BYTES;
    const value = encodeDirectory([...chunks, ...moved]);
    return this.#writer.edit(reader.directoryKey, stored, [{ offset, length, value }]);
  }

  /** Writes the bytes from the offset `start` of a value on, in equal chunks of at least `size` bytes. */
  #write(
    directoryKey: Uint8Array,
    bytes: Uint8Array,
    start: number,
    size: number,
    newNumber: () => number,
  ): Chunk[] {
    const count = bytes.length < 2 * size ? 1 : Math.floor(bytes.length / size);
    return Array.from({ length: count }, (_, index) => {
      const from = Math.floor((index * bytes.length) / count);
      const to = Math.floor(((index + 1) * bytes.length) / count);
      const number = newNumber();
      this.#writer.put(chunkKeyOf(directoryKey, number), bytes.subarray(from, to));
      return { number, start: start + from, end: start + to };
    });
  }

  #delete(directoryKey: Uint8Array, numbers: Iterable<number>): void {
    for (const number of numbers) this.#writer.delete(chunkKeyOf(directoryKey, number));
  }

  /**
   * The numbers of the chunks of a value that is being replaced. Damage must not fail a write that needs no
   * old value. The rebuild or repair of the node then removes the chunks.
   */
  #replacedChunks(directoryKey: Uint8Array): readonly number[] {
    this.joined.forget(directoryKey);
    const directory = unlessDamaged(() => this.#lookUp(directoryKey));
    return directory === undefined ? [] : chunksIn(directory.value).map(({ number }) => number);
  }

  /** Each chunk repeats the key, which must not take more space than the chunk. */
  #chunkBytesOf(engineKey: Uint8Array): number {
    return Math.max(this.#chunkBytes, engineKey.length);
  }
}

/** The chunks that a splice changes. If little would be left of them, they merge with their neighbors. */
function editedChunks(directory: Uint8Array, splice: Splice, growth: number, chunkBytes: number): Chunk[] {
  const chunks = chunksIn(directory, splice.offset, splice.offset + splice.length);
  const { start } = chunks[0]!;
  const { end } = chunks.at(-1)!;
  const isTooSmall = growth < 0 && end - start + growth < Math.min(chunkBytes / 2, SMALL_CHUNK_BYTES);
  return isTooSmall ? chunksIn(directory, start - 1, end + 1) : chunks;
}
