/** Reads a value in any encoding of Redis 6.2 to 8 and Valkey 9. */
import { parseDouble } from "../arguments.ts";
import { ArraySource, readSigned, readUnsigned } from "./byte-source.ts";
import { fieldsWithDeadlines } from "./hash-reader.ts";
import { bytesOf, listpackItems, type PackedItem } from "./listpack.ts";
import { readModuleValue } from "./module-codec.ts";
import type { RdbInput } from "./primitives.ts";
import { readStream } from "./stream-reader.ts";
import { malformed, RDB_TYPE, RdbError, type RdbValue } from "./value.ts";
import { ziplistItems } from "./ziplist.ts";

const PLAIN_NODE = 1;
const PACKED_NODE = 2;
const SCRATCH = new DataView(new ArrayBuffer(8));

/**
 * Begins to read a value of the given `RDB_TYPE`. The input is at the end of the value once the caller has
 * taken all elements, and the state of a stream. Both this function and the iteration throw `RdbError`.
 * `isValkey`: Valkey wrote the value, and gives type 22 another meaning than Redis does.
 */
export function readValue(input: RdbInput, type: number, isValkey: boolean): RdbValue {
  const string = (): Uint8Array => input.string();
  switch (type) {
    case RDB_TYPE.string:
      return { type: "string", bytes: string() };
    case RDB_TYPE.list:
      return { type: "list", elements: counted(input, string) };
    case RDB_TYPE.listZiplist:
      return { type: "list", elements: strings([ziplistItems(string())]) };
    case RDB_TYPE.listOfZiplists:
      return { type: "list", elements: strings(counted(input, () => ziplistItems(string()))) };
    case RDB_TYPE.listOfListpacks:
      return { type: "list", elements: strings(counted(input, () => listNode(input))) };
    case RDB_TYPE.set:
      return { type: "set", elements: counted(input, string) };
    case RDB_TYPE.intset:
      return { type: "set", elements: strings([intsetItems(string())]) };
    case RDB_TYPE.setListpack:
      return { type: "set", elements: strings([listpackItems(string())]) };
    case RDB_TYPE.hash:
      return { type: "hash", elements: counted(input, () => [string(), string()]) };
    case RDB_TYPE.hashZiplist:
      return { type: "hash", elements: pairs(ziplistItems(string()), field) };
    case RDB_TYPE.hashListpack:
      return { type: "hash", elements: pairs(listpackItems(string()), field) };
    case RDB_TYPE.earlyHashWithDeadlines:
    case RDB_TYPE.earlyHashListpackWithDeadlines:
    case RDB_TYPE.hashWithDeadlines:
    case RDB_TYPE.hashListpackWithDeadlines:
      return { type: "hash", elements: fieldsWithDeadlines(input, type, isValkey), hasDeadlines: true };
    case RDB_TYPE.zsetWithTextScores:
      return {
        type: "zset",
        elements: counted(input, () => ({ member: string(), score: textScore(input) })),
      };
    case RDB_TYPE.zset:
      return {
        type: "zset",
        elements: counted(input, () => ({ member: string(), score: binaryScore(input) })),
      };
    case RDB_TYPE.zsetZiplist:
      return { type: "zset", elements: pairs(ziplistItems(string()), scoredMember) };
    case RDB_TYPE.zsetListpack:
      return { type: "zset", elements: pairs(listpackItems(string()), scoredMember) };
    case RDB_TYPE.stream:
    case RDB_TYPE.streamWithCounters:
    case RDB_TYPE.streamWithActiveTimes:
    case RDB_TYPE.streamWithProducers:
    case RDB_TYPE.streamWithReleasedEntries:
      return readStream(input, type);
    case RDB_TYPE.module:
      return readModuleValue(input);
    case RDB_TYPE.earlyModule:
    case RDB_TYPE.moduleMetadata:
      throw new RdbError("unsupported", "the value has data of a Redis module that is not supported");
    case RDB_TYPE.array:
      throw new RdbError("unsupported", "the value is an array of Redis 8, and arrays are not supported");
    case RDB_TYPE.hashZipmap:
      throw new RdbError(
        "unsupported",
        "the hash has the encoding of Redis 2.4; save it with a later Redis first",
      );
    default:
      return malformed(`the type ${type} is unknown`);
  }
}

function* counted<Element>(input: RdbInput, read: () => Element): Generator<Element, void> {
  const count = input.count();
  if (count === 0) malformed("the collection is empty");
  for (let i = 0; i < count; i++) yield read();
}

function* strings(nodes: Iterable<Iterable<PackedItem>>): Generator<Uint8Array, void> {
  let isEmpty = true;
  for (const items of nodes) {
    for (const item of items) {
      isEmpty = false;
      yield bytesOf(item);
    }
  }
  if (isEmpty) malformed("the collection is empty");
}

function* pairs<Pair>(
  items: Generator<PackedItem, void>,
  combine: (first: Uint8Array, second: PackedItem) => Pair,
): Generator<Pair, void> {
  for (const first of strings([items])) {
    yield combine(first, items.next().value ?? malformed("the last pair is incomplete"));
  }
}

const field = (name: Uint8Array, value: PackedItem) => [name, bytesOf(value)] as const;
const scoredMember = (member: Uint8Array, score: PackedItem) => ({ member, score: scoreOf(score) });

function listNode(input: RdbInput): Iterable<PackedItem> {
  const kind = input.count();
  if (kind === PLAIN_NODE) return [input.string()];
  return kind === PACKED_NODE
    ? listpackItems(input.string())
    : malformed(`a list has a node of kind ${kind}`);
}

/** The width of the integers and their number, in four bytes each, and then the integers. */
function* intsetItems(bytes: Uint8Array): Generator<PackedItem, void> {
  const source = new ArraySource(bytes);
  const width = readUnsigned(source, 4);
  const count = readUnsigned(source, 4);
  if (![2, 4, 8].includes(width) || count * width !== source.remaining)
    malformed("an intset declares a wrong size");
  while (source.remaining > 0) yield readSigned(source, width);
}

function scoreOf(item: PackedItem): number {
  return item instanceof Uint8Array
    ? (parseDouble(item) ?? malformed("a score is not a number"))
    : Number(item);
}

function textScore({ source }: RdbInput): number {
  const length = source.byte();
  if (length === 253) malformed("a score is not a number");
  if (length === 254) return Number.POSITIVE_INFINITY;
  return length === 255 ? Number.NEGATIVE_INFINITY : scoreOf(source.bytes(length));
}

function binaryScore({ source }: RdbInput): number {
  for (let at = 0; at < 8; at++) SCRATCH.setUint8(at, source.byte());
  const score = SCRATCH.getFloat64(0, true);
  return Number.isNaN(score) ? malformed("a score is not a number") : score;
}
