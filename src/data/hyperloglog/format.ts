/**
 * Redis' format of a HyperLogLog, which is a string: `HYLL`, the encoding, three unused bytes, a cached
 * cardinality of eight bytes, and 16,384 registers.
 *
 * The dense encoding packs the registers into six bits each, lowest bits first. The sparse encoding is a
 * series of runs:
 *
 * | bits | run |
 * |---|---|
 * | `00nnnnnn` | n + 1 empty registers |
 * | `01nnnnnn nnnnnnnn` | n + 1 empty registers |
 * | `1rrrrrnn` | n + 1 registers with the rank r + 1 |
 */

export const REGISTERS = 16_384;
/** The bits of a hash that remain after those that select the register. */
export const RANK_BITS = 50;
/** The values that the six bits of a register can have. */
export const RANKS = 64;
export const HEADER_BYTES = 16;
export const CACHE_OFFSET = 8;
/** The highest bit of the cached cardinality marks it as stale. */
export const STALE_OFFSET = 15;
export const STALE = 0x80;
export const SPARSE_RANK_MAX = 32;
export const RANKED_RUN_MAX = 4;

const MAGIC = [0x48, 0x59, 0x4c, 0x4c];
const ENCODING_OFFSET = 4;
const DENSE = 0;
const SPARSE = 1;
const DENSE_BYTES = HEADER_BYTES + (REGISTERS * 6) / 8;
const SHORT_RUN_MAX = 64;

/** The runs of a sparse HyperLogLog do not add up to its registers. */
export class CorruptSketch extends Error {
  override readonly name = "CorruptSketch";
}

/** Checks the header. Sparse runs are checked when they are read. */
export function isSketch(value: Uint8Array): boolean {
  if (value.length < HEADER_BYTES || MAGIC.some((byte, i) => value[i] !== byte)) return false;
  return isDense(value) ? value.length === DENSE_BYTES : value[ENCODING_OFFSET] === SPARSE;
}

export function isDense(sketch: Uint8Array): boolean {
  return sketch[ENCODING_OFFSET] === DENSE;
}

export function emptySketch(): Uint8Array {
  return Uint8Array.of(...MAGIC, SPARSE, ...new Uint8Array(11), ...encodeRun(0, REGISTERS));
}

/** A dense sketch with `ranks`, which has one byte per register, and the cached cardinality of `sketch`. */
export function denseOf(ranks: Uint8Array, sketch: Uint8Array): Uint8Array {
  const dense = new Uint8Array(DENSE_BYTES);
  dense.set(sketch.subarray(0, HEADER_BYTES));
  dense[ENCODING_OFFSET] = DENSE;
  for (let register = 0, at = HEADER_BYTES; register < REGISTERS; register += 4) {
    const four =
      ranks[register]! |
      (ranks[register + 1]! << 6) |
      (ranks[register + 2]! << 12) |
      (ranks[register + 3]! << 18);
    dense[at++] = four;
    dense[at++] = four >> 8;
    dense[at++] = four >> 16;
  }
  return dense;
}

/**
 * Raises each of `ranks`, which has one byte per register, to the rank in `sketch`. Throws `CorruptSketch`.
 */
export function mergeRanks(ranks: Uint8Array, sketch: Uint8Array): void {
  let register = 0;
  if (isDense(sketch)) {
    for (let at = HEADER_BYTES; at < DENSE_BYTES; at += 3) {
      const four = sketch[at]! | (sketch[at + 1]! << 8) | (sketch[at + 2]! << 16);
      ranks[register] = higher(ranks[register]!, four & 63);
      ranks[register + 1] = higher(ranks[register + 1]!, (four >> 6) & 63);
      ranks[register + 2] = higher(ranks[register + 2]!, (four >> 12) & 63);
      ranks[register + 3] = higher(ranks[register + 3]!, four >> 18);
      register += 4;
    }
    return;
  }
  for (let at = HEADER_BYTES; at < sketch.length; at += runBytes(sketch[at]!)) {
    const rank = runRank(sketch[at]!);
    const end = register + runLength(sketch, at);
    if (end > REGISTERS) throw new CorruptSketch();
    if (rank > 0) for (let i = register; i < end; i++) ranks[i] = higher(ranks[i]!, rank);
    register = end;
  }
  if (register !== REGISTERS) throw new CorruptSketch();
}

/** Unlike `Math.max`, it has no branch, which the processor would mispredict for random ranks. */
function higher(a: number, b: number): number {
  return a - ((a - b) & ((a - b) >> 31));
}

/** The number of registers with each rank. Throws `CorruptSketch`. */
export function histogramOf(sketch: Uint8Array): Int32Array {
  const histogram = new Int32Array(RANKS);
  if (isDense(sketch)) {
    for (let at = HEADER_BYTES; at < DENSE_BYTES; at += 3) {
      const four = sketch[at]! | (sketch[at + 1]! << 8) | (sketch[at + 2]! << 16);
      histogram[four & 63]!++;
      histogram[(four >> 6) & 63]!++;
      histogram[(four >> 12) & 63]!++;
      histogram[four >> 18]!++;
    }
    return histogram;
  }
  let registers = 0;
  for (let at = HEADER_BYTES; at < sketch.length && registers <= REGISTERS; at += runBytes(sketch[at]!)) {
    const length = runLength(sketch, at);
    histogram[runRank(sketch[at]!)]! += length;
    registers += length;
  }
  if (registers !== REGISTERS) throw new CorruptSketch();
  return histogram;
}

/** The size of the run that begins with the byte `first`. */
export function runBytes(first: number): number {
  return first >> 6 === 1 ? 2 : 1;
}

export function runRank(first: number): number {
  return first < 0x80 ? 0 : ((first >> 2) & 31) + 1;
}

/** The number of registers in the run at the offset `at`. */
export function runLength(sketch: Uint8Array, at: number): number {
  const first = sketch[at]!;
  if (first >= 0x80) return (first & 3) + 1;
  return (first < 0x40 ? first : ((first & 63) << 8) | (sketch[at + 1] ?? 0)) + 1;
}

/** No bytes for a run without registers. */
export function encodeRun(rank: number, length: number): number[] {
  if (length === 0) return [];
  const last = length - 1;
  if (rank > 0) return [0x80 | ((rank - 1) << 2) | last];
  return length <= SHORT_RUN_MAX ? [last] : [0x40 | (last >> 8), last & 0xff];
}
