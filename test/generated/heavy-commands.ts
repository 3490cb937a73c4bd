/**
 * Turns the sample of a command into requests that cost a node much more than their size suggests, and
 * defines the keys that they use.
 */

import { isChunkedType } from "../../protocol/key-types.ts";
import { type Argument, parseSyntax } from "../../src/redis/syntax.ts";
import { IS_NIGHTLY } from "../support/rounds.ts";
import type { CommandSample } from "./command-samples.ts";
import type { KeyType } from "./key-types.ts";
import { MODULE_SAMPLES } from "./module-samples.ts";

export interface HeavyCommand {
  /** How the sample was changed. */
  readonly change: string;
  readonly words: readonly string[];
}

/** `many`: a key with many short elements. `large`: a key with a few elements of the largest size. */
export const SHAPES = ["many", "large"] as const;
export type Shape = (typeof SHAPES)[number];

const MIB = 1024 * 1024;
/**
 * How often an argument is repeated. Each argument of a command without keys is cheap, so it takes more of
 * them.
 */
const REPEATS = { withKeys: 20_000, withoutKeys: 200_000 } as const;
const ELEMENTS = 10_000;
/** On a slow machine, adding all elements to a filter at once exceeds the CPU limit of a command. */
const FILTER_BATCH_ITEMS = 1000;
const HUGE = "2000000000";
/** Every position of a run of `a` is the beginning of a partial match. */
const LONG_PATTERN = `*${"a".repeat(20_000)}b*`;
/** The first selects the member `7` many times, and the second compares each array element with all. */
const HEAVY_PATHS = [
  ["a repeating path", `$[${Array(10_000).fill('"7"')}]`],
  ["a quadratic filter", "$.list[?(@ > $.list[*] && @ == $.list[*] && @ < 0)]"],
] as const;
const LARGEST = "a".repeat(8 * MIB);
/** Keywords and numbers, except `7` and `8`, which the samples use as values. */
const NO_VALUE = /^(?![78]$)([A-Z]+|-?[\d.]+)$/;
/** A command refuses it in place of a keyword or number. Quadratic work shows at the smaller size too. */
const LONG_WORD = IS_NIGHTLY ? LARGEST : LARGEST.slice(0, MIB / 2);
/** A sorted set stores each member twice, and both copies count toward the size of a step. */
const LARGEST_MEMBER = LARGEST.slice(0, 5 * MIB);

/**
 * Each edit rewrites a whole document, so large ones make slow tests. The other JSON commands share their
 * code with these, and run only on the document with many members.
 */
export function skipsShape({ command, type }: CommandSample, shape: Shape): boolean {
  return type === "json" && shape === "large" && !/^json\.(mset|get|mget|strappend)$/.test(command.name);
}

/**
 * The commands that create a key. It has the elements that the samples name: `7`, and the entry `7-0` that is
 * pending in `group`.
 */
export function heavyKey(type: KeyType, shape: Shape, key: string): string[][] {
  const large = [LARGEST_MEMBER, `${LARGEST_MEMBER}b`];
  const batches =
    shape === "many"
      ? [Array.from({ length: ELEMENTS }, (_, i) => String(i))]
      : [["7"], ...large.map((element) => [element])];
  const value = shape === "many" ? "a" : LARGEST.slice(100);
  if (type !== "hyperloglog" && isChunkedType(type)) {
    const { create, add } = MODULE_SAMPLES[type];
    const parts = Map.groupBy(batches[0]!, (_, at) => Math.floor(at / FILTER_BATCH_ITEMS));
    return [...(create(key, "7") as string[][]), ...parts.values().flatMap((items) => add(key, items))];
  }
  switch (type) {
    case "string":
      return [["SET", key, shape === "many" ? LARGEST.slice(0, 5000) : LARGEST]];
    case "hyperloglog":
      return [["PFADD", key, ...batches[0]!]];
    case "json": {
      const members = Object.fromEntries(batches[0]!.map((name) => [name, value]));
      const list = batches[0]!.map(Number);
      return [["JSON.SET", key, "$", JSON.stringify({ ...members, number: 7, flag: true, list })]];
    }
    case "list":
    case "set":
      return batches.map((batch) => [type === "list" ? "RPUSH" : "SADD", key, ...batch]);
    case "zset":
      return batches.map((batch) => ["ZADD", key, ...batch.flatMap((member) => ["7", member])]);
    case "hash":
      return batches.map((batch) => [
        "HSET",
        key,
        ...batch.flatMap((field) => [field, field.length > 5 ? "7" : value]),
      ]);
    case "stream":
      return [
        ...Array.from({ length: shape === "many" ? ELEMENTS : 2 }, (_, i) => [
          "XADD",
          key,
          `7-${i}`,
          "7",
          value,
        ]),
        ["XGROUP", "CREATE", key, "group", "0"],
        [
          "XREADGROUP",
          "GROUP",
          "group",
          "consumer",
          "COUNT",
          shape === "many" ? "5000" : "1",
          "STREAMS",
          key,
          ">",
        ],
      ];
  }
}

/**
 * Repeated keys and arguments, huge counts, long patterns and the largest values, in each place where the
 * command may take them.
 */
export function heavyCommands(
  sample: CommandSample,
  keys: readonly [string, string],
  shape: Shape,
): HeavyCommand[] {
  const words = sample
    .args({ keys, prefix: "", channel: "a" })
    .map((word) => Buffer.from(word).toString("latin1"));
  const { name, arity, row } = sample.command;
  const first = name.split("|").length;
  const repeats = sample.keyUses.length > 0 ? REPEATS.withKeys : REPEATS.withoutKeys;
  const found = new Map<string, readonly string[]>();
  for (let at = first; at < words.length; at++) {
    const word = words[at]!;
    if (keys.includes(word)) {
      if (arity < 0) found.set(`argument ${at} repeated`, withRepeatedKey(words, at, keys));
      continue;
    }
    for (const width of arity < 0 && !/^[A-Z]+$/.test(word) ? [1, 2, 3] : []) {
      const part = words.slice(at, at + width);
      if (width === 1 || at + width === words.length)
        found.set(
          `${width} from argument ${at} repeated`,
          words.slice(0, at).concat(repeated(part, repeats), words.slice(at + width)),
        );
    }
    if (/^-?[\d.]+$/.test(word)) found.set(`argument ${at} huge`, words.with(at, HUGE));
    if (shape === "large")
      found.set(`argument ${at} largest`, words.with(at, NO_VALUE.test(word) ? LONG_WORD : LARGEST));
    if (/^json\.(get|strappend)$/.test(name) && word.startsWith("$"))
      for (const [label, path] of HEAVY_PATHS) found.set(`argument ${at} ${label}`, words.with(at, path));
    if (word === "*") found.set(`argument ${at} a long pattern`, words.with(at, LONG_PATTERN));
  }
  for (const option of parseSyntax(row.syntax ?? "").filter(({ isOptional }) => isOptional)) {
    const label = option.token ?? option.name;
    for (const number of [HUGE, "-1000000"]) {
      const added = wordsOf(option, number);
      if (number === HUGE || added.includes(number))
        found.set(`${label} with ${number}`, [...words, ...added]);
    }
    if (option.isMultiple) {
      const unit = wordsOf(option, "0").map((word) => (word === LONG_PATTERN ? "#" : word));
      const [token, ...rest] = unit;
      const added =
        option.token === undefined || option.repeatsToken
          ? repeated(unit, repeats)
          : [token!, ...repeated(rest, repeats)];
      found.set(`${label} repeated`, [...words, ...added]);
    }
  }
  return [
    { change: "unchanged", words },
    ...Array.from(found, ([change, changed]) => ({ change, words: changed })),
  ];
}

/** Keeps a preceding number of keys, and the ids that follow STREAMS, consistent. */
function withRepeatedKey(words: readonly string[], at: number, keys: readonly string[]): readonly string[] {
  const start = words.findLastIndex((word, i) => i < at && !keys.includes(word));
  const more = words.toSpliced(at, 0, ...repeated([words[at]!]));
  if (words[start] === "STREAMS") return [...more, ...repeated([words.at(-1) === ">" ? "0" : words.at(-1)!])];
  return /^[12]$/.test(words[start]!)
    ? more.with(start, String(Number(words[start]) + REPEATS.withKeys))
    : more;
}

function repeated(words: readonly string[], length: number = REPEATS.withKeys): string[] {
  return Array<string>(length * words.length)
    .fill("")
    .map((_, i) => words[i % words.length]!);
}

function wordsOf({ type, token, arguments: parts = [] }: Argument, number: string): string[] {
  const own = token === undefined ? [] : [token];
  if (type === "pure-token") return own;
  if (type === "oneof") return [...own, ...wordsOf(parts.at(-1)!, number)];
  if (type === "block") return [...own, ...parts.flatMap((part) => wordsOf(part, number))];
  return [...own, type === "pattern" ? LONG_PATTERN : type === "string" || type === "key" ? "7" : number];
}
