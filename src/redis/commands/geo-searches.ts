/** The commands that find the members within a circle, a box or a polygon. */
import { positionOfScore } from "../../data/geo/geohash.ts";
import { searchArea } from "../../data/geo/search.ts";
import { createSortedSet, openSortedSet, type ScoredMember, type SortedSet } from "../../data/sorted-set.ts";
import { HELD_ITEM_BYTES, type Work } from "../../data/work-meter.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { Heap } from "../../lib/heap.ts";
import type { Execute } from "../command.ts";
import { type KeySpec, keyAt, lastOptionValue } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { type CollectionRow, collectionCommands } from "./collection-parts.ts";
import { writeDistance, writePosition } from "./geo.ts";
import {
  detailCount,
  firstOptionOf,
  type GeoForm,
  type GeoQuery,
  parseGeoQuery,
  sourceIndexOf,
} from "./geo-query.ts";

interface Result {
  readonly name: string;
  readonly score: number;
  readonly distance: number;
  /** The position in the order of the search. */
  readonly index: number;
}

const READ = keyAt(1, "RO", "access");
const UNIT = "(M | KM | FT | MI)";
const SELECTION = "[ASC | DESC] [COUNT count:integer [ANY]]";
const DETAILS = "[WITHCOORD] [WITHDIST] [WITHHASH]";
const AREA =
  "[FROMMEMBER member | FROMLONLAT longitude:double latitude:double] " +
  `(BYRADIUS radius:double ${UNIT} | BYBOX width:double height:double ${UNIT} | ` +
  "BYPOLYGON num-vertices:integer (longitude:double latitude:double) ...)";
/** What the test of one edge of a polygon counts as work. */
const EDGE_BYTES = 16;

const POLYGON_LIMIT = "`BYPOLYGON` takes at most 10,000 vertices.";

export const GEO_SEARCH_COMMANDS = collectionCommands("geo", "geo", [
  {
    name: "geosearch",
    arity: -7,
    flags: ["readonly"],
    keys: [READ],
    summary: "Returns the members within a circle, a box or a polygon.",
    differences: [POLYGON_LIMIT],
    syntax: `key ${AREA} ${SELECTION} ${DETAILS}`,
    execute: search({ center: "option", mayStore: false }),
  },
  {
    name: "geosearchstore",
    arity: -8,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "OW", "update"), keyAt(2, "RO", "access")],
    alsoReads: true,
    summary: "Stores the members within a circle, a box or a polygon, and returns their number.",
    differences: [POLYGON_LIMIT],
    syntax: `destination:key source:key ${AREA} ${SELECTION} [STOREDIST]`,
    execute: search({ center: "option", mayStore: true }),
  },
  ...radiusCommands("georadius", "position", "longitude:double latitude:double"),
  ...radiusCommands("georadiusbymember", "member", "member"),
]);

function radiusCommands(name: string, center: GeoForm["center"], centerSyntax: string): CollectionRow[] {
  const first = firstOptionOf({ center, mayStore: true });
  const syntax = `key ${centerSyntax} radius:double ${UNIT} ${DETAILS} ${SELECTION}`;
  const destination = (keyword: string): KeySpec => ({
    ...keyAt(first, "OW", "update"),
    keyword,
    locate: (args) => lastOptionValue(args, first, keyword, { STORE: 1, STOREDIST: 1 }),
  });
  return [
    {
      name,
      arity: -first,
      flags: ["write", "denyoom", "movablekeys"],
      keys: [READ, destination("STORE"), destination("STOREDIST")],
      alsoReads: true,
      summary: `Returns or stores the members within a distance of a ${center}.`,
      syntax: `${syntax} [STORE key | STOREDIST key]`,
      execute: search({ center, mayStore: true }),
    },
    {
      name: `${name}_ro`,
      arity: -first,
      flags: ["readonly"],
      keys: [READ],
      summary: `Returns the members within a distance of a ${center}.`,
      syntax,
      execute: search({ center, mayStore: false }),
    },
  ];
}

function search(form: GeoForm): Execute {
  return function* (transaction, args, reply) {
    const set = openSortedSet(transaction, args[sourceIndexOf(form)]!);
    const query = parseGeoQuery(args, form, set);
    const results = yield* collect(set, query, transaction.work);
    const count = Math.min(results.size, query.count);
    if (query.destination === undefined) {
      reply.arrayHeader(count);
      for (let i = 0; i < count; i++) yield writeResult(reply, results.takeTop()!, query);
      return;
    }
    const target = createSortedSet(transaction, query.destination);
    target.addAll(storedEntries(results, count, query));
    target.collection.save(form.center === "option" ? "geosearchstore" : "georadiusstore");
    reply.integer(count);
  };
}

function* collect(set: SortedSet | undefined, query: GeoQuery, work: Work): Generator<void, Heap<Result>> {
  const { center, shape, count, flags } = query;
  const takesAny = flags.has("ANY");
  const order = query.order || Number(Number.isFinite(count) && !takesAny);
  const results = new Heap<Result>((a, b) => order * (a.distance - b.distance) || a.index - b.index);
  if (set === undefined) return results;
  for (const match of searchArea(set, center!, shape!)) {
    if (shape!.kind === "polygon") work.chargeBytes(EDGE_BYTES * shape!.vertices.length);
    if (match !== undefined) {
      const { member, score, distance } = match;
      work.hold(HELD_ITEM_BYTES + member.length);
      results.add({ name: nameOfBytes(member), score, distance, index: results.size });
    }
    if (takesAny && results.size === count) break;
    yield;
  }
  return results;
}

function* storedEntries(
  results: Heap<Result>,
  count: number,
  query: GeoQuery,
): Generator<ScoredMember, void> {
  for (let i = 0; i < count; i++) {
    const { name, score, distance } = results.takeTop()!;
    yield { member: bytesOfName(name), score: query.flags.has("STOREDIST") ? distance / query.unit : score };
  }
}

function writeResult(reply: Reply, { name, score, distance }: Result, query: GeoQuery): void {
  const { flags, unit } = query;
  const details = detailCount(query);
  if (details > 0) reply.arrayHeader(1 + details);
  reply.bulk(bytesOfName(name));
  if (flags.has("WITHDIST")) writeDistance(reply, distance / unit);
  if (flags.has("WITHHASH")) reply.integer(BigInt(Math.trunc(score)));
  if (flags.has("WITHCOORD")) writePosition(reply, positionOfScore(score));
}
