/**
 * The commands on single positions of a sorted set, and the arguments and replies that searches share with
 * them.
 */
import {
  type Coordinates,
  geohashText,
  LATITUDE_MAX,
  LONGITUDE_MAX,
  positionOfScore,
  scoreOfPosition,
} from "../../data/geo/geohash.ts";
import { distanceBetween } from "../../data/geo/search.ts";
import { openSortedSet, type ScoredMember, type SortedSet } from "../../data/sorted-set.ts";
import { formatNumber } from "../../lib/format-number.ts";
import { optionName } from "../arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { type CollectionRow, collectionCommands } from "./collection-parts.ts";
import { addEntries, double, parseAddOptions } from "./sorted-sets.ts";

const READ = [keyAt(1, "RO", "access")];
const METERS_PER_UNIT = new Map([
  ["M", 1],
  ["KM", 1000],
  ["FT", 0.3048],
  ["MI", 1609.34],
]);

export const GEO_COMMANDS = collectionCommands("geo", "geo", [
  {
    name: "geoadd",
    arity: -5,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "update")],
    summary: "Adds members with positions to a sorted set, and returns how many are new.",
    syntax: "key [NX | XX] [CH] (longitude:double latitude:double member) ...",
    execute: (transaction, args, reply) => {
      const { options, end } = parseAddOptions(args, ["NX", "XX", "CH"]);
      const left = args.length - end;
      if (left === 0 || left % 3 !== 0 || (options.NX && options.XX)) throw new CommandError(SYNTAX_ERROR);
      const entries: ScoredMember[] = [];
      for (let i = end; i < args.length; i += 3)
        entries.push({ member: args[i + 2]!, score: scoreOfPosition(parsePosition(args[i]!, args[i + 1]!)) });
      addEntries(transaction, args[1]!, entries, options, reply);
    },
  },
  {
    name: "geodist",
    arity: -4,
    flags: ["readonly"],
    keys: READ,
    summary: "Returns the distance between two members.",
    syntax: "key member1 member2 [M | KM | FT | MI]",
    execute: (transaction, args, reply) => {
      if (args.length > 5) throw new CommandError(SYNTAX_ERROR);
      const unit = args.length === 5 ? parseUnit(args[4]!) : 1;
      const set = openSortedSet(transaction, args[1]!);
      const from = positionOf(set, args[2]!);
      const to = positionOf(set, args[3]!);
      if (from === undefined || to === undefined) reply.nullBulk();
      else writeDistance(reply, distanceBetween(from, to) / unit);
    },
  },
  lookup("geohash", "Returns the positions of members as geohashes.", (reply, position) =>
    position === undefined ? reply.nullBulk() : reply.text(geohashText(position)),
  ),
  lookup("geopos", "Returns the longitudes and latitudes of members.", (reply, position) =>
    position === undefined ? reply.nullArray() : writePosition(reply, position),
  ),
]);

export function positionOf(set: SortedSet | undefined, member: Uint8Array): Coordinates | undefined {
  const score = set?.scoreOf(member);
  return score === undefined ? undefined : positionOfScore(score);
}

export function parsePosition(first: Uint8Array, second: Uint8Array): Coordinates {
  const longitude = double(first);
  const latitude = double(second);
  if (Math.abs(longitude) <= LONGITUDE_MAX && Math.abs(latitude) <= LATITUDE_MAX)
    return { longitude, latitude };
  const shown = [longitude, latitude].map((value) =>
    Number.isFinite(value) ? value.toFixed(6) : formatNumber(value),
  );
  throw new CommandError(`ERR invalid longitude,latitude pair ${shown.join()}`);
}

/** Returns the meters per unit. */
export function parseUnit(argument: Uint8Array): number {
  const meters = METERS_PER_UNIT.get(optionName(argument));
  if (meters === undefined) throw new CommandError("ERR unsupported unit provided. please use M, KM, FT, MI");
  return meters;
}

export function writeDistance(reply: Reply, distance: number): void {
  reply.text(distance.toFixed(4));
}

/** Redis prints coordinates with 17 decimals, and not with the fewest that identify them. */
export function writePosition(reply: Reply, { longitude, latitude }: Coordinates): void {
  reply.arrayHeader(2);
  for (const degrees of [longitude, latitude])
    reply.double(degrees, degrees.toFixed(17).replace(/\.?0+$/, ""));
}

function lookup(
  name: string,
  summary: string,
  write: (reply: Reply, position: Coordinates | undefined) => void,
): CollectionRow {
  return {
    name,
    arity: -2,
    flags: ["readonly"],
    keys: READ,
    summary,
    syntax: "key [member ...]",
    execute: function* (transaction, args, reply) {
      const set = openSortedSet(transaction, args[1]!);
      reply.arrayHeader(args.length - 2);
      for (let i = 2; i < args.length; i++) yield write(reply, positionOf(set, args[i]!));
    },
  };
}
