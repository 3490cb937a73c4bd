/**
 * Positions as Redis stores them in the scores of a sorted set. The map is a grid of 2^26 by 2^26 cells, and
 * a score interleaves the bits of a cell's column and row. So each cell of a coarser grid is one range of
 * scores.
 */

/** In degrees. */
export interface Coordinates {
  readonly longitude: number;
  readonly latitude: number;
}

export const GRID_BITS = 26;
export const LONGITUDE_MAX = 180;
/** The limit of the Web Mercator projection. */
export const LATITUDE_MAX = 85.05112878;

const BASE32 = "0123456789bcdefghjkmnpqrstuvwxyz";
const TEXT_DIGITS = 10;

export function scoreOfPosition({ longitude, latitude }: Coordinates, latitudeMax = LATITUDE_MAX): number {
  return interleave(cellOf(longitude, LONGITUDE_MAX, GRID_BITS), cellOf(latitude, latitudeMax, GRID_BITS));
}

/** The center of the score's cell. */
export function positionOfScore(score: number): Coordinates {
  const low = score >>> 0;
  const high = Math.floor(Math.trunc(score) / 2 ** 32) >>> 0;
  return {
    longitude: centerOf(evenBits(high >>> 1) * 2 ** 16 + evenBits(low >>> 1), LONGITUDE_MAX),
    latitude: centerOf(evenBits(high) * 2 ** 16 + evenBits(low), LATITUDE_MAX),
  };
}

/** The standard geohash, whose grid reaches the poles. As in Redis, its eleventh digit is always 0. */
export function geohashText(position: Coordinates): string {
  const bits = scoreOfPosition(position, 90);
  let text = "";
  for (let i = 1; i <= TEXT_DIGITS; i++) text += BASE32[Math.floor(bits / 2 ** (2 * GRID_BITS - 5 * i)) % 32];
  return `${text}0`;
}

/** The column or row of a coordinate between `-max` and `max`, in a grid with 2^`bits` of them. */
export function cellOf(degrees: number, max: number, bits: number): number {
  return Math.floor(((degrees + max) / (2 * max)) * 2 ** bits);
}

/** The coordinate at which a column or row begins. */
export function edgeOf(cell: number, max: number, bits: number): number {
  return (cell / 2 ** bits) * (2 * max) - max;
}

export function interleave(column: number, row: number): number {
  const high = spread(column >>> 16) * 2 + spread(row >>> 16);
  return high * 2 ** 32 + (spread(column & 0xffff) * 2 + spread(row & 0xffff));
}

function centerOf(cell: number, max: number): number {
  return Math.min(max, (edgeOf(cell, max, GRID_BITS) + edgeOf(cell + 1, max, GRID_BITS)) / 2);
}

/** Moves 16 bits to the even positions. */
function spread(bits: number): number {
  let result = 0;
  for (let i = 0; i < 16; i++) result |= (bits & (1 << i)) << i;
  return result;
}

/** The inverse of `spread`. */
function evenBits(bits: number): number {
  let result = 0;
  for (let i = 0; i < 16; i++) result |= (bits >>> i) & (1 << i);
  return result;
}
