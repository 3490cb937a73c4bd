/** The arguments of GEOSEARCH and of the deprecated commands that it replaces. */
import type { Coordinates } from "../../data/geo/geohash.ts";
import { centerOf } from "../../data/geo/polygon.ts";
import type { Shape } from "../../data/geo/search.ts";
import type { SortedSet } from "../../data/sorted-set.ts";
import { type Arguments, integer, optionName, parseCount, shownText } from "../arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { parsePosition, parseUnit, positionOf } from "./geo.ts";
import { double } from "./sorted-sets.ts";

export interface GeoForm {
  /** What follows the key: the center of GEORADIUS or GEORADIUSBYMEMBER, or only options. */
  readonly center: "position" | "member" | "option";
  readonly mayStore: boolean;
}

export interface GeoQuery {
  /** These two may be missing only if the sorted set is. */
  center?: Coordinates | undefined;
  shape?: Shape;
  /** In meters. */
  unit: number;
  /** 1: nearest first; -1: farthest first; 0: unsorted. */
  order: number;
  count: number;
  destination?: Uint8Array;
  readonly flags: Set<Flag>;
}

/** A search compares each member near a polygon with all of its edges. */
const VERTICES_MAX = 10_000;
const FLAGS = ["WITHDIST", "WITHHASH", "WITHCOORD", "ANY"] as const;
type Flag = (typeof FLAGS)[number] | "STOREDIST";

export function sourceIndexOf({ center, mayStore }: GeoForm): number {
  return center === "option" && mayStore ? 2 : 1;
}

export function firstOptionOf(form: GeoForm): number {
  return sourceIndexOf(form) + { position: 5, member: 4, option: 1 }[form.center];
}

export function parseGeoQuery(args: Arguments, form: GeoForm, set: SortedSet | undefined): GeoQuery {
  const query: GeoQuery = { unit: 1, order: 0, count: Number.POSITIVE_INFINITY, flags: new Set() };
  const first = firstOptionOf(form);
  const isSearch = form.center === "option";
  if (isSearch && form.mayStore) query.destination = args[1]!;
  if (form.center === "position") query.center = parsePosition(args[2]!, args[3]!);
  if (form.center === "member") query.center = centerAt(set, args[2]!);
  if (query.center !== undefined) parseCircle(query, args, first - 2);

  let origin: "member" | "position" | "polygon" | undefined;
  for (let i = first; i < args.length; i++) {
    const option = optionName(args[i]!);
    const left = args.length - 1 - i;
    const flag = FLAGS.find((name) => name === option);
    if (flag !== undefined) query.flags.add(flag);
    else if (option === "ASC" || option === "DESC") query.order = option === "ASC" ? 1 : -1;
    else if (option === "COUNT" && left >= 1) {
      query.count = integer(args[++i]!);
      if (query.count <= 0) throw new CommandError("ERR COUNT must be > 0");
    } else if (!isSearch) {
      if (!form.mayStore || left === 0 || (option !== "STORE" && option !== "STOREDIST"))
        throw new CommandError(SYNTAX_ERROR);
      query.destination = args[++i]!;
      query.flags[option === "STORE" ? "delete" : "add"]("STOREDIST");
    } else if (option === "STOREDIST" && form.mayStore) query.flags.add(option);
    else if (option === "FROMMEMBER" && left >= 1 && (origin ?? "member") === "member") {
      origin = "member";
      query.center = centerAt(set, args[++i]!);
    } else if (option === "FROMLONLAT" && left >= 2 && (origin ?? "position") === "position") {
      origin = "position";
      query.center = parsePosition(args[++i]!, args[++i]!);
    } else if (option === "BYRADIUS" && left >= 2 && (query.shape?.kind ?? "circle") === "circle") {
      parseCircle(query, args, i + 1);
      i += 2;
    } else if (option === "BYBOX" && left >= 3 && (query.shape?.kind ?? "box") === "box") {
      parseBox(query, args, i + 1);
      i += 3;
    } else if (
      option === "BYPOLYGON" &&
      left >= 2 &&
      (origin ?? query.shape?.kind ?? "polygon") === "polygon"
    ) {
      origin = "polygon";
      i += 1 + 2 * parsePolygon(query, args, i + 1);
    } else throw new CommandError(SYNTAX_ERROR);
  }
  validate(query, args[0]!, isSearch, origin !== undefined);
  return query;
}

/** How many details follow each member in the reply. */
export function detailCount({ flags }: GeoQuery): number {
  return Number(flags.has("WITHDIST")) + Number(flags.has("WITHHASH")) + Number(flags.has("WITHCOORD"));
}

function validate(query: GeoQuery, name: Uint8Array, isSearch: boolean, hasOrigin: boolean): void {
  if (query.destination !== undefined && detailCount(query) > 0) {
    const subject = isSearch ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS";
    throw new CommandError(`ERR ${subject} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`);
  }
  if (isSearch && (!hasOrigin || query.shape === undefined)) {
    const options = hasOrigin ? "BYRADIUS and BYBOX" : "FROMMEMBER or FROMLONLAT";
    throw new CommandError(`ERR exactly one of ${options} can be specified for ${shownText(name)}`);
  }
  if (query.flags.has("ANY") && query.count === Number.POSITIVE_INFINITY)
    throw new CommandError("ERR the ANY argument requires COUNT argument");
}

function centerAt(set: SortedSet | undefined, member: Uint8Array): Coordinates | undefined {
  const center = positionOf(set, member);
  if (set !== undefined && center === undefined)
    throw new CommandError("ERR could not decode requested zset member");
  return center;
}

function parseCircle(query: GeoQuery, args: Arguments, at: number): void {
  const radius = double(args[at]!, "ERR need numeric radius");
  if (radius < 0) throw new CommandError("ERR radius cannot be negative");
  query.unit = parseUnit(args[at + 1]!);
  query.shape = { kind: "circle", radius: Math.abs(radius) * query.unit };
}

function parseBox(query: GeoQuery, args: Arguments, at: number): void {
  const width = double(args[at]!, "ERR need numeric width");
  const height = double(args[at + 1]!, "ERR need numeric height");
  if (width < 0 || height < 0) throw new CommandError("ERR height or width cannot be negative");
  query.unit = parseUnit(args[at + 2]!);
  query.shape = { kind: "box", width: width * query.unit, height: height * query.unit };
}

/** Returns the number of vertices. */
function parsePolygon(query: GeoQuery, args: Arguments, at: number): number {
  const count = parseCount(args[at]!);
  if (count === undefined) throw new CommandError("ERR invalid number of vertices");
  if (count < 3 || at + 2 * count >= args.length)
    throw new CommandError("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
  if (count > VERTICES_MAX)
    throw new CommandError(
      `ERR GEOSEARCH BYPOLYGON must have at most ${VERTICES_MAX} vertices; simplify the polygon`,
    );
  const vertices = Array.from({ length: count }, (_, i) =>
    parsePosition(args[at + 2 * i + 1]!, args[at + 2 * i + 2]!),
  );
  query.center = centerOf(vertices);
  query.shape = { kind: "polygon", vertices };
  return count;
}
