import type { FileHandle } from "../../env/env.ts";
import { broken } from "../../lib/assert.ts";
import { JobError } from "../job.ts";

const MEMORY_BYTES_MAX = 16 * 1024 * 1024;

/**
 * The pages of the collection that an export is receiving. Its elements are read in the order of its tree,
 * which is not that of its pages, so all pages must have arrived first. Those that exceed
 * `MEMORY_BYTES_MAX` go to a temporary file.
 */
export class CollectionPages {
  readonly #createFile: () => FileHandle;
  #file: FileHandle | undefined;
  readonly #inMemory = new Map<number, Uint8Array>();
  #memoryBytes = 0;
  /** The ascending numbers of the pages in the file. The n-th lies between the offsets n and n + 1. */
  #numbers: number[] = [];
  #offsets = [0];

  constructor(createFile: () => FileHandle) {
    this.#createFile = createFile;
  }

  /** The numbers must ascend. Keeps `bytes`. */
  add(page: number, bytes: Uint8Array): void {
    if (this.#memoryBytes < MEMORY_BYTES_MAX) {
      this.#inMemory.set(page, bytes);
      this.#memoryBytes += bytes.length;
      return;
    }
    const offset = this.#offsets.at(-1)!;
    this.#file ??= this.#createFile();
    this.#file.write(bytes, 0, bytes.length, offset);
    this.#numbers.push(page);
    this.#offsets.push(offset + bytes.length);
  }

  get(page: number): Uint8Array {
    return this.#inMemory.get(page) ?? this.#read(page);
  }

  clear(): void {
    if (this.#memoryBytes === 0) return;
    this.#inMemory.clear();
    this.#memoryBytes = 0;
    this.#numbers = [];
    this.#offsets = [0];
  }

  #read(page: number): Uint8Array {
    let at = 0;
    for (let end = this.#numbers.length; at < end; ) {
      const middle = (at + end) >>> 1;
      if (this.#numbers[middle]! < page) at = middle + 1;
      else end = middle;
    }
    if (this.#numbers[at] !== page)
      throw new JobError("CORRUPT", `a snapshot lacks page ${page} of a collection; run: flotilla verify`);
    const bytes = new Uint8Array(this.#offsets[at + 1]! - this.#offsets[at]!);
    if (this.#file!.read(bytes, 0, bytes.length, this.#offsets[at]!) < bytes.length)
      broken(`${this.#file!.path} was truncated`);
    return bytes;
  }
}
