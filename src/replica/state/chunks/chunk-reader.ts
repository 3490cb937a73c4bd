import { copyBytes } from "../../../lib/copy-bytes.ts";
import { FatalError } from "../../../lib/fatal-error.ts";
import type { StoredEntry } from "../../../storage/engine.ts";
import { chunkKeyOf, directoryKeyOf, shardOfEngineKey } from "../engine-keys.ts";
import { type Chunk, chunksIn } from "./chunk-format.ts";

export type LookUp = (engineKey: Uint8Array) => StoredEntry | undefined;

/** The rows of a value contradict each other, although the engine has found no damage. */
export class LostChunk extends FatalError {
  override readonly name = "LostChunk";
}

/** Reads the directory and the chunks of one value. All bytes are borrowed until the next lookup. */
export class ChunkReader {
  readonly directoryKey: Uint8Array;
  readonly #lookUp: LookUp;

  /** Copies `engineKey`, which is that of the value's head. */
  constructor(engineKey: Uint8Array, lookUp: LookUp) {
    this.directoryKey = directoryKeyOf(engineKey);
    this.#lookUp = lookUp;
  }

  keyOf(number: number): Uint8Array {
    return chunkKeyOf(this.directoryKey, number);
  }

  directory(): StoredEntry {
    return this.#lookUp(this.directoryKey) ?? this.#lost("the directory");
  }

  chunk({ number, start, end }: Chunk): StoredEntry {
    const stored = this.#lookUp(this.keyOf(number));
    return stored?.value.length === end - start ? stored : this.#lost(`chunk ${number}`);
  }

  /** The bytes in [start, end). If they span several chunks, they are joined in a buffer from `allocate`. */
  read(start: number, end: number, allocate = (length: number): Uint8Array => new Uint8Array(length)) {
    const chunks = chunksIn(this.directory().value, start, end);
    const first = chunks[0]!;
    if (chunks.length === 1) return this.chunk(first).value.subarray(start - first.start, end - first.start);
    const joined = allocate(end - start);
    let failure: unknown;
    for (const chunk of chunks) {
      const from = Math.max(start, chunk.start);
      const to = Math.min(end, chunk.end);
      try {
        copyBytes(joined, from - start, this.chunk(chunk).value, from - chunk.start, to - chunk.start);
      } catch (error) {
        // A chunk may have to be fetched from the disk. Continue, so that all of them are fetched together.
        failure ??= error;
      }
    }
    if (failure !== undefined) throw failure;
    return joined;
  }

  #lost(row: string): never {
    const shard = shardOfEngineKey(this.directoryKey);
    throw new LostChunk(`shard ${shard}: this replica has lost ${row} of a long value; replace the node`);
  }
}
