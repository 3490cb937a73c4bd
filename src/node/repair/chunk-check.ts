import { chunksIn } from "../../replica/state/chunks/chunk-format.ts";

/** Collects the rows of one chunked value in the order of their keys, and compares them with each other. */
export class ChunkCheck {
  /** The length that the head states, if there is one. */
  length: number | undefined;
  /** The numbers of all stored chunks. */
  readonly stored: number[] = [];
  /** The chunks that the directory does not list. */
  readonly strays: number[] = [];
  /** By number: the lengths of the listed chunks that have not been found. */
  #missing: Map<number, number> | undefined;

  get isComplete(): boolean {
    return this.#missing?.size === 0;
  }

  addDirectory(directory: Uint8Array): void {
    const chunks = chunksIn(directory);
    if (chunks.at(-1)!.end === this.length)
      this.#missing = new Map(chunks.map(({ number, start, end }) => [number, end - start]));
  }

  addChunk(number: number, length: number): void {
    const expected = this.#missing?.get(number);
    this.stored.push(number);
    if (expected === undefined) this.strays.push(number);
    else if (expected === length) this.#missing!.delete(number);
  }
}
