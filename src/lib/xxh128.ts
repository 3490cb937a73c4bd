/** XXH3 with 128 bits and the default secret. Bun has only the variant with 64 bits. */

/** Unsigned halves of 64 bits. */
export type Hash128 = readonly [low: bigint, high: bigint];

const SECRET = new DataView(
  Uint8Array.fromHex(
    "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221" +
      "b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8" +
      "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb" +
      "170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e",
  ).buffer,
);
const [Q1, Q2, Q3] = [0x9e3779b1n, 0x85ebca77n, 0xc2b2ae3dn];
const [P1, P2, P3] = [0x9e3779b185ebca87n, 0xc2b2ae3d27d4eb4fn, 0x165667b19e3779f9n];
const [P4, P5] = [0x85ebca77c2b2ae63n, 0x27d4eb2f165667c5n];
const MIXER = 0x9fb21c651e98df25n;
const STRIPE_BYTES = 64;
const BLOCK_STRIPES = 16;

const u64 = (value: bigint): bigint => BigInt.asUintN(64, value);
const wordAt = (view: DataView, at: number): bigint => view.getBigUint64(at, true);
const secretAt = (at: number): bigint => wordAt(SECRET, at);
const shifted = (value: bigint, bits: bigint): bigint => value ^ (value >> bits);
const avalanche = (value: bigint): bigint =>
  shifted(u64(shifted(u64(value), 37n) * 0x165667919e3779f9n), 32n);

/** `bytes` must have at least 8 bytes. */
export function xxh128(bytes: Uint8Array): Hash128 {
  const { length } = bytes;
  const view = new DataView(bytes.buffer, bytes.byteOffset, length);
  if (length === 8) return hashOneWord(wordAt(view, 0));
  if (length <= 16) return hashTwoWords(wordAt(view, 0), wordAt(view, length - 8), length);
  return length <= 240 ? hashMedium(view, length) : hashLong(view, length);
}

function hashOneWord(word: bigint): Hash128 {
  const product = (word ^ secretAt(16) ^ secretAt(24)) * (P1 + 32n);
  const high = u64((product >> 64n) + (product << 1n));
  return [shifted(u64(shifted(u64(product) ^ (high >> 3n), 35n) * MIXER), 28n), avalanche(high)];
}

function hashTwoWords(first: bigint, last: bigint, length: number): Hash128 {
  const product = (first ^ last ^ secretAt(32) ^ secretAt(40)) * P1;
  const keyed = last ^ secretAt(48) ^ secretAt(56);
  const high = u64((product >> 64n) + keyed + (keyed & 0xffffffffn) * (Q2 - 1n));
  const swapped = new DataView(new BigUint64Array([high]).buffer).getBigUint64(0);
  const mixed = (u64(product + (BigInt(length - 1) << 54n)) ^ swapped) * P2;
  return [avalanche(mixed), avalanche((mixed >> 64n) + high * P2)];
}

function hashMedium(view: DataView, length: number): Hash128 {
  let low = BigInt(length) * P1;
  let high = 0n;
  const mix = (at: number, otherAt: number, secret: number): void => {
    const [a, b, c, d] = [at, at + 8, otherAt, otherAt + 8].map((offset) => wordAt(view, offset));
    low = u64((low + folded(a!, b!, secret)) ^ (c! + d!));
    high = u64((high + folded(c!, d!, secret + 16)) ^ (a! + b!));
  };
  if (length <= 128) for (let i = (length - 1) >> 5; i >= 0; i--) mix(16 * i, length - 16 * (i + 1), 32 * i);
  else {
    for (let at = 0; at < 128; at += 32) mix(at, at + 16, at);
    [low, high] = [avalanche(low), avalanche(high)];
    for (let at = 128; at + 32 <= length; at += 32) mix(at, at + 16, at - 125);
    mix(length - 16, length - 32, 103);
  }
  return [avalanche(low + high), u64(-avalanche(low * P1 + high * P4 + BigInt(length) * P2))];
}

function hashLong(view: DataView, length: number): Hash128 {
  let lanes = [Q3, P1, P2, P3, P4, Q2, P5, Q1];
  // What the current block adds to the two halves of each lane. Numbers are far faster than bigints.
  const sums = new Float64Array(16);
  const totalOf = (lane: bigint, i: number): bigint =>
    u64(lane + BigInt(sums[2 * i]!) + (BigInt(sums[2 * i + 1]!) << 32n));
  for (let stripe = 0; (stripe + 1) * STRIPE_BYTES < length; ) {
    addStripe(sums, view, stripe * STRIPE_BYTES, 8 * (stripe % BLOCK_STRIPES));
    if (++stripe % BLOCK_STRIPES !== 0) continue;
    lanes = lanes.map((lane, i) => u64((shifted(totalOf(lane, i), 47n) ^ secretAt(128 + 8 * i)) * Q1));
    sums.fill(0);
  }
  addStripe(sums, view, length - STRIPE_BYTES, 121);
  lanes = lanes.map(totalOf);
  const merged = (start: bigint, secret: number): bigint =>
    avalanche([0, 2, 4, 6].reduce((sum, i) => sum + folded(lanes[i]!, lanes[i + 1]!, secret + 8 * i), start));
  return [merged(BigInt(length) * P1, 11), merged(~(BigInt(length) * P2), 117)];
}

function addStripe(sums: Float64Array, view: DataView, at: number, secret: number): void {
  for (let i = 0; i < 16; i += 2) {
    const low = view.getUint32(at + 4 * i, true);
    const high = view.getUint32(at + 4 * i + 4, true);
    const a = (low ^ SECRET.getUint32(secret + 4 * i, true)) >>> 0;
    const b = (high ^ SECRET.getUint32(secret + 4 * i + 4, true)) >>> 0;
    const productLow = Math.imul(a, b) >>> 0;
    sums[i ^ 2]! += low;
    sums[(i ^ 2) + 1]! += high;
    sums[i]! += productLow;
    // The rounding error of `a * b` is far below 2^32.
    sums[i + 1]! += Math.round((a * b - productLow) / 2 ** 32);
  }
}

function folded(a: bigint, b: bigint, secret: number): bigint {
  const product = (a ^ secretAt(secret)) * (b ^ secretAt(secret + 8));
  return u64(product) ^ (product >> 64n);
}
