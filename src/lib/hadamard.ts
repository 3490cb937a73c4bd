/**
 * Multiplies `length` numbers from `start` on by a Hadamard matrix, in place. `length` must be a power of
 * two. The entry (i, j) of the matrix is -1 if `i & j` has an odd number of bits, and otherwise 1.
 */
export function hadamard(numbers: Float64Array, start: number, length: number): void {
  const end = start + length;
  let step = 1;
  // Two rounds at a time halve the accesses to memory.
  for (; 4 * step <= length; step *= 4)
    for (let first = start; first < end; first += 4 * step)
      for (let at = first; at < first + step; at++) {
        const a = numbers[at]! + numbers[at + step]!;
        const b = numbers[at]! - numbers[at + step]!;
        const c = numbers[at + 2 * step]! + numbers[at + 3 * step]!;
        const d = numbers[at + 2 * step]! - numbers[at + 3 * step]!;
        numbers[at] = a + c;
        numbers[at + step] = b + d;
        numbers[at + 2 * step] = a - c;
        numbers[at + 3 * step] = b - d;
      }
  for (let at = start; at + step < end; at++) {
    const other = numbers[at + step]!;
    numbers[at + step] = numbers[at]! - other;
    numbers[at]! += other;
  }
}
