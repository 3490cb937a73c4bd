/** Distances on a sphere, and the members of a sorted set that lie within an area. */
import type { ScoredMember, SortedSet } from "../sorted-set.ts";
import {
  type Coordinates,
  cellOf,
  edgeOf,
  GRID_BITS,
  interleave,
  LATITUDE_MAX,
  LONGITUDE_MAX,
  positionOfScore,
} from "./geohash.ts";
import { type Bounds, boundsOf, encloses, RADIANS } from "./polygon.ts";

/** In meters. */
export type Shape =
  | { readonly kind: "circle"; readonly radius: number }
  | { readonly kind: "box"; readonly width: number; readonly height: number }
  | { readonly kind: "polygon"; readonly vertices: readonly Coordinates[] };

export interface Match extends ScoredMember {
  /** From the center, in meters. */
  readonly distance: number;
}

/** Redis' values, which decide the digits of distances and the order of unsorted results. */
const EARTH_RADIUS_METERS = 6372797.560856;
const HALF_EQUATOR_METERS = 20037726.37;
const NEIGHBORHOOD = [
  [0, 0],
  [0, 1],
  [0, -1],
  [1, 0],
  [-1, 0],
  [1, 1],
  [-1, 1],
  [1, -1],
  [-1, -1],
] as const;

/**
 * Reads the cell of the center and up to eight neighbors. Yields `undefined` for each of their members that
 * lies outside of the shape.
 */
export function* searchArea(
  set: SortedSet,
  center: Coordinates,
  shape: Shape,
): Generator<Match | undefined, void> {
  const { bits, cells } = cellsAround(center, shape);
  const scoresPerCell = 4 ** (GRID_BITS - bits);
  for (const cell of cells) {
    const from = set.countBelowScore(cell * scoresPerCell, false);
    const to = set.countBelowScore((cell + 1) * scoresPerCell, false);
    for (const { member, score } of set.entries(from, to)) {
      const distance = distanceWithin(center, shape, positionOfScore(score));
      yield distance === undefined ? undefined : { member, score, distance };
    }
  }
}

/** The haversine formula. Returns meters. */
export function distanceBetween(a: Coordinates, b: Coordinates): number {
  const across = Math.sin((b.longitude * RADIANS - a.longitude * RADIANS) / 2);
  if (across === 0) return meridianDistance(a, b);
  const from = a.latitude * RADIANS;
  const to = b.latitude * RADIANS;
  const along = Math.sin((to - from) / 2);
  const haversine = along * along + Math.cos(from) * Math.cos(to) * across * across;
  return 2 * EARTH_RADIUS_METERS * Math.asin(Math.sqrt(Math.min(1, haversine)));
}

function meridianDistance(a: Coordinates, b: Coordinates): number {
  return EARTH_RADIUS_METERS * Math.abs(b.latitude * RADIANS - a.latitude * RADIANS);
}

function distanceWithin(center: Coordinates, shape: Shape, position: Coordinates): number | undefined {
  if (shape.kind === "circle") {
    const distance = distanceBetween(center, position);
    return distance <= shape.radius ? distance : undefined;
  }
  if (shape.kind === "polygon")
    return encloses(shape.vertices, position) ? distanceBetween(center, position) : undefined;
  const isInside =
    meridianDistance(center, position) <= shape.height / 2 &&
    distanceBetween(position, { longitude: center.longitude, latitude: position.latitude }) <=
      shape.width / 2;
  return isInside ? distanceBetween(center, position) : undefined;
}

/**
 * The cells that cover the shape, in a grid with 2^`bits` rows whose cells are about as large as the shape.
 */
function cellsAround(center: Coordinates, shape: Shape): { bits: number; cells: Set<number> } {
  const { west, east, south, north, radius } = extentOf(center, shape);
  // The center of a polygon may lie closer to a pole than the grid reaches.
  const latitude = Math.max(-LATITUDE_MAX, Math.min(LATITUDE_MAX, center.latitude));
  const axesAt = (bits: number) =>
    [
      axisAround(center.longitude, west, east, LONGITUDE_MAX, bits),
      axisAround(latitude, south, north, LATITUDE_MAX, bits),
    ] as const;

  let bits = gridBitsFor(radius, latitude);
  if (bits > 1 && !axesAt(bits).every(({ isCovered }) => isCovered)) bits--;
  const [columns, rows] = axesAt(bits);
  const cells = new Set<number>();
  for (const [right, up] of NEIGHBORHOOD) {
    const column = columns.cells[right + 1];
    const row = rows.cells[up + 1];
    if (column !== undefined && row !== undefined) cells.add(interleave(column, row));
  }
  return { bits, cells };
}

/** `radius`: the distance from the center to the farthest point of the shape, in meters. */
function extentOf(center: Coordinates, shape: Shape): Bounds & { readonly radius: number } {
  if (shape.kind === "polygon") {
    const bounds = boundsOf(shape.vertices);
    const distances = [bounds.west, bounds.east].flatMap((longitude) =>
      [bounds.south, bounds.north].map((latitude) => distanceBetween(center, { longitude, latitude })),
    );
    return { ...bounds, radius: Math.max(...distances) };
  }
  const { longitude, latitude } = center;
  const isCircle = shape.kind === "circle";
  const halfWidth = isCircle ? shape.radius : shape.width / 2;
  const halfHeight = isCircle ? shape.radius : shape.height / 2;
  const latitudeReach = halfHeight / EARTH_RADIUS_METERS / RADIANS;
  const narrowest = Math.cos((Math.abs(latitude) + latitudeReach) * RADIANS);
  const longitudeReach = halfWidth / EARTH_RADIUS_METERS / narrowest / RADIANS;
  return {
    west: longitude - longitudeReach,
    east: longitude + longitudeReach,
    south: latitude - latitudeReach,
    north: latitude + latitudeReach,
    radius: isCircle ? shape.radius : Math.hypot(halfWidth, halfHeight),
  };
}

function gridBitsFor(radius: number, latitude: number): number {
  const doublings = Math.ceil(Math.log2(HALF_EQUATOR_METERS / radius));
  // Cells are narrower near the poles.
  const polar = Number(Math.abs(latitude) > 66) + Number(Math.abs(latitude) > 80);
  return Math.max(1, Math.min(GRID_BITS, doublings - 1 - polar));
}

/**
 * The column or row of `degrees` between its two neighbors, which are `undefined` outside of `low` to `high`;
 * and whether the three cover that range.
 */
function axisAround(degrees: number, low: number, high: number, max: number, bits: number) {
  const count = 2 ** bits;
  const cell = cellOf(degrees, max, bits);
  const before = (cell + count - 1) % count;
  const after = (cell + 1) % count;
  const edge = (index: number): number => edgeOf(index, max, bits);
  return {
    cells: [
      bits > 1 && edge(cell) < low ? undefined : before,
      cell,
      bits > 1 && edge(cell + 1) > high ? undefined : after,
    ],
    isCovered: edge(before) <= low && edge(after + 1) >= high,
  };
}
