/**
 * Polygons as Valkey treats them: the edges are straight lines on a map of longitudes and latitudes, and
 * never cross the date line.
 */
import { type Coordinates, LATITUDE_MAX, LONGITUDE_MAX } from "./geohash.ts";

export const RADIANS = Math.PI / 180;

/** In degrees. */
export interface Bounds {
  readonly west: number;
  readonly east: number;
  readonly south: number;
  readonly north: number;
}

/** The point on the sphere above the average of the vertices. */
export function centerOf(vertices: readonly Coordinates[]): Coordinates {
  let [x, y, z] = [0, 0, 0];
  for (const { longitude, latitude } of vertices) {
    x += Math.cos(latitude * RADIANS) * Math.cos(longitude * RADIANS);
    y += Math.cos(latitude * RADIANS) * Math.sin(longitude * RADIANS);
    z += Math.sin(latitude * RADIANS);
  }
  return { longitude: Math.atan2(y, x) / RADIANS, latitude: Math.atan2(z, Math.hypot(x, y)) / RADIANS };
}

export function boundsOf(vertices: readonly Coordinates[]): Bounds {
  let [west, east, south, north] = [LONGITUDE_MAX, -LONGITUDE_MAX, LATITUDE_MAX, -LATITUDE_MAX];
  for (const { longitude, latitude } of vertices) {
    [west, east] = [Math.min(west, longitude), Math.max(east, longitude)];
    [south, north] = [Math.min(south, latitude), Math.max(north, latitude)];
  }
  return { west, east, south, north };
}

/** A position is inside if an odd number of edges cross its parallel to the east of it. */
export function encloses(vertices: readonly Coordinates[], { longitude, latitude }: Coordinates): boolean {
  let crossings = 0;
  let from = vertices.at(-1)!;
  for (const to of vertices) {
    if (from.latitude > latitude !== to.latitude > latitude) {
      const share = (latitude - to.latitude) / (from.latitude - to.latitude);
      if (longitude < to.longitude + share * (from.longitude - to.longitude)) crossings++;
    }
    from = to;
  }
  return crossings % 2 === 1;
}
