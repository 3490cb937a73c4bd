/**
 * The parameters of a Bloom filter, and the positions of an item's bits. Both equal those of RedisBloom 8.8,
 * because a filter that moves between Redis and Flotilla cannot hash its items again.
 *
 * A layout is encoded as the first chunk of BF.SCANDUMP, in little-endian order:
 *
 *     header    = u64 items, u32 number of subfilters, u32 options, u32 expansion, subfilters
 *     subfilter = u64 bytes, u64 bits, u64 items, f64 error rate, f64 bits per item, u32 hashes, u64 capacity,
 *                 u8 power
 */

export interface Layout {
  /** A combination of `OPTION`. */
  readonly options: number;
  /** The factor by which the capacity of each subfilter exceeds that of the one before it. */
  readonly expansion: number;
  /** From the oldest to the newest. Only the newest one takes items. */
  readonly subfilters: readonly Subfilter[];
}

export interface Subfilter {
  /** The offset of its first byte. The bytes of all subfilters are numbered consecutively. */
  readonly start: number;
  readonly bytes: number;
  readonly capacity: number;
  readonly errorRate: number;
  readonly bitsPerItem: number;
  /** The number of bits that an item sets. */
  readonly hashes: number;
  /** If it is not 0, only the first 2^power bits are used. */
  readonly power: number;
  items: number;
}

export interface FilterSettings {
  readonly capacity: number;
  readonly errorRate: number;
  readonly expansion: number;
  readonly isScaling: boolean;
}

/** Those of Redis, unless its configuration changes them. */
export const DEFAULT_SETTINGS: FilterSettings = {
  capacity: 100,
  errorRate: 0.01,
  expansion: 2,
  isScaling: true,
};

/** Every new filter has the first two options. A filter from an old version of RedisBloom may lack them. */
export const OPTION = { exactSize: 1, wideHash: 4, nonScaling: 8 } as const;
const ALL_OPTIONS = OPTION.exactSize | OPTION.wideHash | OPTION.nonScaling;

/** The bytes of all subfilters together, including the zeros that are not stored. */
const FILTER_BYTES_MAX = 2 ** 40;
const ITEMS_MAX = 8 * FILTER_BYTES_MAX;
/**
 * The error rate halves with each subfilter and each hash, and the smallest positive number is 2^-1074. So
 * only a forged header has more subfilters or hashes than this.
 */
export const HALVINGS_MAX = 1075;

const HEADER_BYTES = 20;
const SUBFILTER_BYTES = 53;
// These are the digits that RedisBloom uses. `Math.LN2` has more, and would give other sizes.
// biome-ignore lint/suspicious/noApproximativeNumericConstant: see above
const LN2 = 0.693147180559945;
const LN2_SQUARED = 0.480453013918201;
const WIDE_SEED = 0xc6a4a7935bd1e995n;
const NARROW_SEED = 0x9747b28c;
/** Copying a layout here takes less time than creating a `DataView` of it for each command. */
const SCRATCH_BYTES = new Uint8Array(HEADER_BYTES + SUBFILTER_BYTES * HALVINGS_MAX);
const SCRATCH = new DataView(SCRATCH_BYTES.buffer);

/** Returns `undefined` if the error rate is too small to be halved. */
export function newLayout({ capacity, errorRate, expansion, isScaling }: FilterSettings): Layout | undefined {
  const options = OPTION.exactSize | OPTION.wideHash | (isScaling ? 0 : OPTION.nonScaling);
  // The rates of a scaling filter are 1/2, 1/4, ... of the requested one, so their sum stays below it.
  return withSubfilter(
    { options, expansion, subfilters: [] },
    capacity,
    isScaling ? errorRate / 2 : errorRate,
  );
}

/** Adds a larger subfilter with a lower error rate. Returns `undefined` if that would exceed a limit. */
export function grownLayout(layout: Layout): Layout | undefined {
  const { capacity, errorRate } = layout.subfilters.at(-1)!;
  return withSubfilter(layout, capacity * layout.expansion, errorRate / 2);
}

function withSubfilter(layout: Layout, wanted: number, errorRate: number): Layout | undefined {
  if (wanted === 0 || errorRate === 0) return undefined;
  const bitsPerItem = -Math.log(errorRate) / LN2_SQUARED;
  let bits = wanted * bitsPerItem;
  let capacity = wanted;
  let power = 0;
  if (!(layout.options & OPTION.exactSize)) {
    while (2 ** power <= bits) power++;
    capacity += Math.trunc(Math.trunc(2 ** power - bits) / bitsPerItem);
    bits = 2 ** power;
  }
  const start = bytesOf(layout);
  const bytes = 8 * Math.ceil(Math.trunc(bits) / 64);
  const added = {
    start,
    bytes,
    capacity,
    errorRate,
    bitsPerItem,
    hashes: hashesFor(bitsPerItem),
    power,
    items: 0,
  };
  return validated({ ...layout, subfilters: [...layout.subfilters, added] });
}

function hashesFor(bitsPerItem: number): number {
  return Math.ceil(LN2 * bitsPerItem);
}

export function bytesOf({ subfilters }: Layout): number {
  const newest = subfilters.at(-1);
  return newest === undefined ? 0 : newest.start + newest.bytes;
}

export function totalOf({ subfilters }: Layout, field: "items" | "capacity"): number {
  return subfilters.reduce((sum, subfilter) => sum + subfilter[field], 0);
}

/** Returns `undefined` if the layout contradicts itself or exceeds a limit. */
export function validated(layout: Layout): Layout | undefined {
  const { options, expansion, subfilters } = layout;
  const isValid =
    (options & ALL_OPTIONS) === options &&
    expansion < 2 ** 32 &&
    subfilters.length > 0 &&
    subfilters.length <= HALVINGS_MAX &&
    bytesOf(layout) <= FILTER_BYTES_MAX &&
    // Adding items does not change this sum, so it never makes a layout invalid.
    subfilters.reduce((sum, { items, capacity }) => sum + Math.max(items, capacity), 0) <= ITEMS_MAX &&
    subfilters.every(
      ({ bytes, errorRate, bitsPerItem, hashes, power }) =>
        2 ** power <= 8 * bytes &&
        errorRate > 0 &&
        errorRate < 1 &&
        hashes === hashesFor(bitsPerItem) &&
        hashes > 0 &&
        hashes <= HALVINGS_MAX,
    );
  return isValid ? layout : undefined;
}

export function encodeLayout(layout: Layout): Uint8Array {
  const { options, expansion, subfilters } = layout;
  const header = new Uint8Array(HEADER_BYTES + SUBFILTER_BYTES * subfilters.length);
  const view = new DataView(header.buffer);
  const setUint64 = (at: number, value: number): void => view.setBigUint64(at, BigInt(value), true);
  setUint64(0, totalOf(layout, "items"));
  view.setUint32(8, subfilters.length, true);
  view.setUint32(12, options, true);
  view.setUint32(16, expansion, true);
  for (const [index, subfilter] of subfilters.entries()) {
    const at = HEADER_BYTES + SUBFILTER_BYTES * index;
    setUint64(at, subfilter.bytes);
    setUint64(at + 8, 8 * subfilter.bytes);
    setUint64(at + 16, subfilter.items);
    view.setFloat64(at + 24, subfilter.errorRate, true);
    view.setFloat64(at + 32, subfilter.bitsPerItem, true);
    view.setUint32(at + 40, subfilter.hashes, true);
    setUint64(at + 44, subfilter.capacity);
    view.setUint8(at + 52, subfilter.power);
  }
  return header;
}

/** Returns `undefined` if the header is damaged or exceeds a limit. */
export function decodeLayout(header: Uint8Array): Layout | undefined {
  const count = (header.length - HEADER_BYTES) / SUBFILTER_BYTES;
  if (count < 1 || count > HALVINGS_MAX) return undefined;
  SCRATCH_BYTES.set(header);
  const view = SCRATCH;
  if (view.getUint32(8, true) !== count) return undefined;
  // The result is inexact above 2^53, but such a number exceeds the limits anyway.
  const uint64 = (at: number): number => view.getUint32(at, true) + view.getUint32(at + 4, true) * 2 ** 32;
  const subfilters: Subfilter[] = [];
  for (let at = HEADER_BYTES, start = 0; at < header.length; at += SUBFILTER_BYTES) {
    const bytes = uint64(at);
    if (uint64(at + 8) !== 8 * bytes) return undefined;
    subfilters.push({
      start,
      bytes,
      capacity: uint64(at + 44),
      errorRate: view.getFloat64(at + 24, true),
      bitsPerItem: view.getFloat64(at + 32, true),
      hashes: view.getUint32(at + 40, true),
      power: view.getUint8(at + 52),
      items: uint64(at + 16),
    });
    start += bytes;
  }
  const layout = { options: view.getUint32(12, true), expansion: view.getUint32(16, true), subfilters };
  return uint64(0) === totalOf(layout, "items") ? validated(layout) : undefined;
}

/**
 * Two hashes of an item, from which the positions of all its bits follow (double hashing). Each is divided
 * into halves of 32 bits, because arithmetic with `bigint` is slow.
 */
export type ItemHash = readonly [firstHigh: number, firstLow: number, stepHigh: number, stepLow: number];

export function hashOf({ options }: Layout, item: Uint8Array): ItemHash {
  if (options & OPTION.wideHash) {
    const first = Bun.hash.murmur64v2(item, WIDE_SEED);
    SCRATCH.setBigUint64(0, first);
    SCRATCH.setBigUint64(8, Bun.hash.murmur64v2(item, first));
    return [SCRATCH.getUint32(0), SCRATCH.getUint32(4), SCRATCH.getUint32(8), SCRATCH.getUint32(12)];
  }
  const first = Bun.hash.murmur32v2(item, NARROW_SEED);
  return [0, first, 0, Bun.hash.murmur32v2(item, first)];
}

/** The position of one of an item's bits among the bits of all subfilters. `index` is less than `hashes`. */
export function bitOf({ start, bytes, power }: Subfilter, hash: ItemHash, index: number): number {
  const bits = power === 0 ? 8 * bytes : 2 ** power;
  // This is (first + index * step) mod 2^64 mod bits. No intermediate result has more than 53 significant
  // bits, and the remainder of two floats is exact.
  const low = hash[1] + index * hash[3];
  const high = (hash[0] + index * hash[2] + Math.floor(low / 2 ** 32)) >>> 0;
  return 8 * start + ((((high * 2 ** 32) % bits) + (low >>> 0)) % bits);
}
