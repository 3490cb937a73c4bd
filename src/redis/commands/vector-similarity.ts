/** VSIM and VLINKS. */
import type { Transaction } from "../../data/transaction.ts";
import { Nearest, type Neighbor, type Query } from "../../data/vector-sets/nearest.ts";
import { VectorSet } from "../../data/vector-sets/vector-set.ts";
import { DISTANCE_MAX, encodeVector, valuesOf } from "../../data/vector-sets/vectors.ts";
import { equalBytes, nameOfBytes } from "../../lib/bytes.ts";
import { type Arguments, optionName, parseDouble } from "../arguments.ts";
import type { Resumable } from "../command.ts";
import type { Environment } from "../environment.ts";
import { wrongArity } from "../errors.ts";
import { type Reply, writeValue } from "../reply.ts";
import { fail } from "./module-parts.ts";
import { EF_MAX, optionValue, parseVector, storedVector } from "./vector-arguments.ts";
import { compileFilter } from "./vector-filter.ts";

const DEFAULT_COUNT = 10;
const FLAGS = ["WITHSCORES", "WITHATTRIBS", "TRUTH", "NOTHREAD"];
const SYNTAX_ERROR = "ERR syntax error in VSIM command";

export function* similar(
  transaction: Transaction,
  args: Arguments,
  reply: Reply,
  environment: Environment,
): Resumable {
  const set = VectorSet.open(transaction, args[1]!);
  if (set === undefined) return reply.arrayHeader(0);
  const { vector, end } = parseQueryVector(set, args);
  const flags = new Set<string>();
  let [count, distanceMax] = [DEFAULT_COUNT, DISTANCE_MAX];
  let filter: Query["filter"];
  for (let at = end; at < args.length; at++) {
    const option = optionName(args[at]!);
    if (FLAGS.includes(option)) {
      flags.add(option);
      continue;
    }
    const value = args[++at] ?? fail(SYNTAX_ERROR);
    if (option === "COUNT") count = optionValue(option, value, 1, Number.POSITIVE_INFINITY);
    else if (option === "EF") optionValue(option, value, 1, EF_MAX);
    else if (option === "FILTER-EF") optionValue(option, value, 1, Number.POSITIVE_INFINITY);
    else if (option === "FILTER") filter = compileFilter(value, transaction.work);
    else if (option !== "EPSILON") fail(SYNTAX_ERROR);
    else {
      const epsilon = parseDouble(value) ?? 0;
      distanceMax = epsilon > 0 ? DISTANCE_MAX * Math.fround(epsilon) : fail("ERR invalid EPSILON");
    }
  }
  const query = { vector, count, distanceMax, filter, isExact: flags.has("TRUTH") };
  const neighbors = yield* find(transaction, args[1]!, new Nearest(set, query), environment);
  const [hasScores, hasAttributes] = [flags.has("WITHSCORES"), flags.has("WITHATTRIBS")];
  const details = Number(hasScores) + Number(hasAttributes);
  const isMap = details > 0 && reply.protocolVersion === 3;
  if (isMap) reply.mapHeader(neighbors.length);
  else reply.arrayHeader(neighbors.length * (1 + details));
  for (const { name, row, distance } of neighbors) {
    reply.bulk(name);
    if (isMap && details === 2) reply.arrayHeader(2);
    if (hasScores) reply.double(scoreOf(distance));
    if (hasAttributes) writeAttributes(reply, set.at(row).attributes);
    yield;
  }
}

/** The lowest layer of Redis' graph has up to twice M links for each element. */
export function* links(
  transaction: Transaction,
  args: Arguments,
  reply: Reply,
  environment: Environment,
): Resumable {
  const hasScores = args.length === 4 && optionName(args[3]!) === "WITHSCORES";
  if (args.length > 3 && !hasScores) fail(wrongArity("vlinks"));
  const set = VectorSet.open(transaction, args[1]!);
  const vector = set?.find(args[2]!)?.vector;
  if (set === undefined || vector === undefined) return reply.nullBulk();
  const count = 2 * set.settings.links;
  const query = { vector, count: count + 1, distanceMax: DISTANCE_MAX, isExact: false };
  const found = yield* find(transaction, args[1]!, new Nearest(set, query), environment);
  const others = found.filter(({ name }) => !equalBytes(name, args[2]!)).slice(0, count);
  reply.arrayHeader(1);
  if (hasScores) reply.mapHeader(others.length);
  else reply.arrayHeader(others.length);
  for (const { name, distance } of others) {
    reply.bulk(name);
    if (hasScores) reply.double(Math.fround(scoreOf(distance)));
    yield;
  }
}

export function writeAttributes(reply: Reply, attributes: Uint8Array | undefined): void {
  writeValue(reply, attributes?.length === 0 ? undefined : attributes);
}

function parseQueryVector(set: VectorSet, args: Arguments): { vector: Uint8Array; end: number } {
  const { settings } = set;
  if (optionName(args[2]!) === "ELE") {
    const { vector } = set.find(args[3]!) ?? fail("ERR element not found in set");
    return { vector: encodeVector(valuesOf(vector, settings), settings), end: 4 };
  }
  const { values, end } = parseVector(args, 2);
  // Redis does not project a query if REDUCE keeps all dimensions, and then finds unrelated elements.
  const isProjected =
    settings.inputDimensions > 0 &&
    (values.length !== settings.dimensions || values.length === settings.inputDimensions);
  return { vector: storedVector(values, settings, isProjected), end };
}

function* find(
  { keyspace }: Transaction,
  key: Uint8Array,
  nearest: Nearest,
  { node }: Environment,
): Generator<void, Neighbor[]> {
  yield* node.vectorCodes?.search(`${keyspace} ${nameOfBytes(key)}`, nearest) ??
    nearest.readAll(0, nearest.set.size);
  return yield* nearest.take();
}

function scoreOf(distance: number): number {
  return 1 - distance / DISTANCE_MAX;
}
