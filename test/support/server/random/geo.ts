/**
 * Random GEO commands. Positions gather around a few places, among them the edges of the map, at distances of
 * many magnitudes.
 */
import type { Random } from "../../../../src/lib/prng.ts";
import { keyOf, many } from "./collections.ts";
import { all, either, maybe, one, type Part, type Shape, several, word } from "./parts.ts";

const PLACES = [
  [13.36, 38.11],
  [0, 0],
  [179.99, -20],
  [-179.99, -20],
  [-70, 84],
  [100, -70],
] as const;

const geo = keyOf("geo");
const member: Part = (random) => [`m${random.below(random.below(2) === 0 ? 10 : 600)}`];
const position: Part = (random) => positionNear(random, PLACES[random.below(PLACES.length)]!);
const positionNear = (random: Random, [longitude, latitude]: readonly [number, number]): string[] => {
  const spread = 10 ** -random.below(4) * 20;
  const near = (degrees: number, max: number): string =>
    String(((degrees + (random.below(2e6) / 1e6 - 1) * spread + 3 * max) % (2 * max)) - max);
  return [near(longitude, 180), near(latitude, 85)];
};
const edge = all(one("180", "-180", "181", "inf"), one("85.05112878", "-85.05112878", "86"));
const length: Part = (random) => [String(random.below(50) * 10 ** random.below(4))];
const unit = one("m", "km", "KM", "ft", "mi");
const area = all(
  either(all(word("FROMMEMBER"), member), all(word("FROMLONLAT"), position)),
  either(all(word("BYRADIUS"), length, unit), all(word("BYBOX"), length, length, unit)),
);
/**
 * Around one of the places, because Valkey misses members if the center of the vertices lies beyond its map.
 * Some have edges that cross each other.
 */
const polygon: Part = (random) => {
  const place = PLACES[random.below(PLACES.length)]!;
  const count = 3 + random.below(4);
  return [
    "BYPOLYGON",
    `${count}`,
    ...Array.from({ length: count }, () => positionNear(random, place)).flat(),
  ];
};
const selection = all(
  maybe(one("ASC", "desc")),
  maybe(word("COUNT"), one("1", "3", "50"), maybe(word("ANY"))),
);
const details = all(maybe(word("WITHDIST")), maybe(word("WITHCOORD")), maybe(word("WITHHASH")));
/**
 * The last digit of a stored distance depends on the C library, so those go to a key that is only counted.
 */
const store = either(all(word("STORE"), geo), word("STOREDIST", "distances"));

export const GEO_SHAPES: readonly Shape[] = [
  ...Array.from({ length: 4 }, (): Shape => ["GEOADD", geo, many(position, member)]),
  ["GEOADD", geo, several(one("NX", "XX", "CH")), many(position, member)],
  ["GEOADD", word("edges"), edge, member],
  ["GEOPOS", either(geo, word("edges")), several(member)],
  ["GEOHASH", either(geo, word("edges")), several(member)],
  ["GEODIST", geo, member, member, maybe(unit)],
  ["ZRANGE", either(geo, word("edges")), word("0", "20", "WITHSCORES")],
  ["GEOSEARCH", geo, area, selection, details],
  ["GEOSEARCH", geo, area, selection, details],
  ["GEOSEARCHSTORE", geo, geo, area, selection],
  ["GEOSEARCHSTORE", word("distances"), geo, area, selection, word("STOREDIST")],
  ["ZCOUNT", word("distances", "0"), length],
  ["GEORADIUS", geo, position, length, unit, selection, either(details, several(store))],
  ["GEORADIUS_RO", geo, position, length, unit, selection, details],
  ["GEORADIUSBYMEMBER", geo, member, length, unit, selection, either(details, store)],
  ["GEORADIUSBYMEMBER_RO", geo, member, length, unit, selection, details],
];

/** Valkey 9 has these. */
export const POLYGON_SHAPES: readonly Shape[] = [
  ["GEOADD", geo, many(position, member)],
  ["GEOADD", geo, many(position, member)],
  ["GEOSEARCH", geo, polygon, selection, details],
  ["GEOSEARCH", geo, several(polygon), maybe(word("FROMLONLAT"), position)],
  ["GEOSEARCH", geo, maybe(word("BYBOX", "1", "1", "m")), polygon, maybe(word("BYRADIUS", "1", "m"))],
  [
    "GEOSEARCH",
    geo,
    word("BYPOLYGON"),
    one("2", "3", "4", "x"),
    word("0", "0", "9", "0", "5"),
    one("9", "86"),
  ],
  ["GEOSEARCHSTORE", geo, geo, polygon, selection],
  ["ZRANGE", geo, word("0", "20", "WITHSCORES")],
];
