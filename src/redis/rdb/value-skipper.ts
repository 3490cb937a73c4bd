/**
 * Finds the end of a value without decoding it. RDB does not store the size of a value, so each type needs
 * its own rule.
 */
import { ID_BYTES } from "../../data/stream/id.ts";
import { TIME_BYTES } from "./hash-reader.ts";
import type { RdbInput } from "./primitives.ts";
import { isNewerType, MODULE_TAG, malformed, RDB_TYPE, RdbError } from "./value.ts";

/** The length bytes of a text score from here on stand for NaN and the infinities. */
const SPECIAL_SCORES = 253;

/**
 * Returns the length of the longest string in the value, where a listpack counts as one string. Throws
 * `RdbError`.
 */
export function skipValue(input: RdbInput, type: number, isValkey: boolean): number {
  if (type === RDB_TYPE.string) return input.skipString();
  if (isNewerType(type, isValkey)) throw unknownType(type);
  const { source } = input;
  let longest = 0;
  const string = (): void => {
    longest = Math.max(longest, input.skipString());
  };
  switch (type) {
    case RDB_TYPE.hashZipmap:
    case RDB_TYPE.listZiplist:
    case RDB_TYPE.intset:
    case RDB_TYPE.zsetZiplist:
    case RDB_TYPE.hashZiplist:
    case RDB_TYPE.hashListpack:
    case RDB_TYPE.zsetListpack:
    case RDB_TYPE.setListpack:
    case RDB_TYPE.earlyHashListpackWithDeadlines:
      string();
      break;
    case RDB_TYPE.hashListpackWithDeadlines:
      source.skip(TIME_BYTES);
      string();
      break;
    case RDB_TYPE.list:
    case RDB_TYPE.set:
    case RDB_TYPE.listOfZiplists:
      repeat(input, string);
      break;
    case RDB_TYPE.listOfListpacks:
      repeat(input, () => input.count(), string);
      break;
    case RDB_TYPE.hash:
      repeat(input, string, string);
      break;
    case RDB_TYPE.earlyHashWithDeadlines:
      if (isValkey) repeat(input, string, string, () => source.skip(TIME_BYTES));
      else repeat(input, () => input.count(), string, string);
      break;
    case RDB_TYPE.hashWithDeadlines:
      source.skip(TIME_BYTES);
      repeat(input, () => input.count(), string, string);
      break;
    case RDB_TYPE.zset:
      repeat(input, string, () => source.skip(8));
      break;
    case RDB_TYPE.zsetWithTextScores:
      repeat(input, string, () => {
        const length = source.byte();
        if (length < SPECIAL_SCORES) source.skip(length);
      });
      break;
    case RDB_TYPE.stream:
    case RDB_TYPE.streamWithCounters:
    case RDB_TYPE.streamWithActiveTimes:
    case RDB_TYPE.streamWithProducers:
    case RDB_TYPE.streamWithReleasedEntries:
      skipStream(input, type, string);
      break;
    case RDB_TYPE.module:
      input.uint64();
      skipModuleData(input);
      break;
    case RDB_TYPE.array:
      skipArray(input);
      break;
    default:
      throw unknownType(type);
  }
  return longest;
}

/** Skips the tagged items of a module. Returns whether they hold anything but integers that are 0. */
export function skipModuleData(input: RdbInput): boolean {
  let hasContent = false;
  for (let tag = input.count(); tag !== MODULE_TAG.end; tag = input.count()) {
    if (tag === MODULE_TAG.signed || tag === MODULE_TAG.unsigned) {
      if (input.count() === 0) continue;
    } else if (tag === MODULE_TAG.float) input.source.skip(4);
    else if (tag === MODULE_TAG.double) input.source.skip(8);
    else if (tag === MODULE_TAG.string) input.skipString();
    else malformed(`the data of a module has an item of type ${tag}`);
    hasContent = true;
  }
  return hasContent;
}

export function unknownType(type: number): RdbError {
  return new RdbError("unsupported", `the type ${type} is unknown`);
}

/** Reads a count, and runs the steps that many times. */
function repeat(input: RdbInput, ...steps: readonly (() => void)[]): void {
  for (let rest = input.count(); rest > 0; rest--) for (const step of steps) step();
}

function skipStream(input: RdbInput, type: number, string: () => void): void {
  const integers = (count: number) => (): void => {
    for (let i = 0; i < count; i++) input.count();
  };
  const bytes = (count: number) => (): void => input.source.skip(count);
  const ids = (): void => input.source.skip(input.count() * ID_BYTES);
  const hasCounters = type >= RDB_TYPE.streamWithCounters;
  const times = bytes((type >= RDB_TYPE.streamWithActiveTimes ? 2 : 1) * TIME_BYTES);
  repeat(input, string, string);
  integers(hasCounters ? 8 : 3)();
  repeat(input, string, integers(hasCounters ? 3 : 2), () => {
    repeat(input, bytes(ID_BYTES + TIME_BYTES), integers(1));
    repeat(input, string, times, ids);
    if (type >= RDB_TYPE.streamWithReleasedEntries) ids();
  });
  if (type < RDB_TYPE.streamWithProducers) return;
  integers(2)();
  repeat(input, string, () => repeat(input, string, integers(2)));
  integers(2)();
}

/**
 * The number of elements, an optional insert position, and for each element its index, a tag, and a string or
 * a number of 8 bytes.
 */
function skipArray(input: RdbInput): void {
  const count = input.count();
  if (input.count() !== 0) input.count();
  for (let i = 0; i < count; i++) {
    input.count();
    const tag = input.count();
    if (tag === 0 || tag === 3) input.skipString();
    else if (tag === 1 || tag === 2) input.source.skip(8);
    else malformed(`an array has an element of type ${tag}`);
  }
}
