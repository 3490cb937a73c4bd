/** A change moves at most this many names. */
const CHUNK_NAMES_MAX = 512;

/** An ordered set of strings, stored as a list of sorted chunks. No chunk is empty. */
export class SortedNames {
  readonly #chunks: string[][] = [];

  add(name: string): void {
    const [index, at] = this.#find(name);
    const chunk = this.#chunks[index];
    if (chunk === undefined) this.#chunks.push([name]);
    else if (chunk[at] !== name) {
      chunk.splice(at, 0, name);
      if (chunk.length > CHUNK_NAMES_MAX)
        this.#chunks.splice(index + 1, 0, chunk.splice(CHUNK_NAMES_MAX / 2));
    }
  }

  delete(name: string): void {
    const [index, at] = this.#find(name);
    const chunk = this.#chunks[index];
    if (chunk?.[at] !== name) return;
    chunk.splice(at, 1);
    if (chunk.length === 0) this.#chunks.splice(index, 1);
  }

  /** Yields the names that are not less than `start`. The set must not change meanwhile. */
  *from(start: string): Generator<string, void> {
    for (let [index, at] = this.#find(start); index < this.#chunks.length; index++, at = 0)
      for (const chunk = this.#chunks[index]!; at < chunk.length; at++) yield chunk[at]!;
  }

  /** The chunk to which `name` belongs, and its position there. */
  #find(name: string): [index: number, at: number] {
    const chunks = this.#chunks;
    const index = countLeading(chunks.length - 1, (i) => chunks[i + 1]![0]! <= name);
    const chunk = chunks[index] ?? [];
    return [index, countLeading(chunk.length, (i) => chunk[i]! < name)];
  }
}

/** A binary search for the first of `length` positions at which `isBefore` is false. */
function countLeading(length: number, isBefore: (position: number) => boolean): number {
  let low = 0;
  for (let high = length; low < high; ) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
