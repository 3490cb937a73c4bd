/** Random commands on vector sets, against Redis 8.8. */
import { expect, test } from "bun:test";
import { startNode } from "../../../test/support/module-keys.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { peerNamed, startPeer } from "../../../test/support/server/redis-peers.ts";
import { RespClient, type Word } from "../../../test/support/server/resp-client.ts";
import { seededRandom } from "../../lib/prng.ts";
import { VECTOR_SET_COMMANDS } from "./vector-sets.ts";

const program = peerNamed("Redis 8.8");
const random = seededRandom(testSeed(import.meta.file));
const pick = <Item>(...items: readonly Item[]): Item => items[random.below(items.length)]!;
const rarely = (usual: Word[], ...others: Word[][]): Word[] =>
  random.below(15) === 0 ? pick(...others) : usual;
const some = (words: Word[]): Word[] => pick(words, []);

/** By key: the dimensions of a vector, and the options of VADD before it and after it. */
const SETS: Readonly<Record<string, readonly [number, string[], string[]]>> = {
  codes: [7, [], []],
  wide: [70, [], ["Q8", "M", "8"]],
  floats: [5, [], ["NOQUANT"]],
  bits: [70, [], ["BIN"]],
  reduced: [11, ["REDUCE", "4"], ["NOQUANT"]],
  string: [2, [], []],
};
const SCALARS = ["1", "-2", "2.5", "0", "1e2", '"a"', '"ab"', '"2"', '""', '"é"', '"a\\"b"', "null"];

const name = (): string => pick("", "é", "x".repeat(300), ..."abcdefghijkl");

function vector(dimensions: number): Word[] {
  const scale = pick(1, 1, 1000, 1e-5, random.below(10) === 0 ? 0 : 1);
  const values = Float32Array.from({ length: dimensions }, () => scale * (random.float() - 0.5));
  return pick(
    ["FP32", new Uint8Array(values.buffer)],
    ["VALUES", `${dimensions}`, ...Array.from(values, String)],
  );
}

function attributes(): string {
  const value = () =>
    pick(...SCALARS, "true", "false", '[1, "a"]', "[ ]", "[[1]]", '{"a":1}', "[{}]", '"\\n"');
  const text = `{${[..."abc"].map((member) => ` "${member}" : ${value()}`).slice(pick(0, 0, 0, 1))}}`;
  return pick(text, text, text, text.slice(0, -1), "[1]");
}

function expression(depth: number): string {
  if (depth === 0) return pick(".a", ".b", ".c", ".a", pick(...SCALARS), '[1, "a", -2]');
  const operator = pick(..."and or && || == != < <= > >= in + - * / % **".split(" "));
  const operand = () => expression(random.below(depth));
  return pick(
    `${operand()} ${operator} ${operand()}`,
    `${pick("", "not ", "!")}( ${operand()} ${operator} ${operand()} )`,
  );
}

function command(): Word[] {
  const key = pick(...Object.keys(SETS));
  const [dimensions, before, after] = SETS[key]!;
  const values = () =>
    rarely(vector(dimensions), ["FP32", "abc"], ["VALUES", "2", "1", "x"], ["VALUES", "0"], ["OTHER", "1"]);
  const bound = () => pick("-", "+", `[${name()}`, `(${name()}`, `[${name()}`, "a");
  const add = () => [
    ...["VADD", key, ...before, ...values(), name(), ...after, ...some(["SETATTR", attributes()])],
    ...rarely([], ["EF", "0"], ["EF", "10"], ["M", "3"], ["M"], ["OTHER"]),
  ];
  const filter = () =>
    rarely([expression(3)], [".a +"], ["( .a"], [".a # 1"], ["'a"], ["[1 2]"], ["1.2.3 + 1"], [""]);
  const similar = () => [
    ...[
      "VSIM",
      key,
      ...pick(values(), rarely(["ELE", name()], vector(4))),
      "TRUTH",
      "COUNT",
      "99",
      "WITHSCORES",
    ],
    ...[...some(["WITHATTRIBS"]), ...some(["FILTER", ...filter()])],
    ...rarely(
      [],
      ["EPSILON", "0.4321"],
      ["EPSILON", "0"],
      ["COUNT", "0"],
      ["EF", "x"],
      ["FILTER-EF", "0"],
      ["EF"],
    ),
  ];
  const mismatch = () => [
    ...["VADD", key, ...pick(before, [], ["REDUCE", "3"], ["REDUCE", "99"]), ...vector(dimensions + 1), "a"],
    ...pick(after, after, ["BIN"], ["M", "5"]),
  ];
  return pick<() => Word[]>(
    ...[add, add, add, similar, similar, similar],
    () => (key === "string" ? add() : mismatch()),
    () => [pick("VREM", "VGETATTR", "VISMEMBER", "VEMB"), key, name()],
    () => ["VEMB", key === "reduced" ? "missing" : key, name(), pick("RAW", "RAW", "OTHER")],
    () => ["VSETATTR", key, name(), pick(attributes(), attributes(), "")],
    () => [pick("VCARD", "VDIM", "VINFO"), pick(key, key, "missing")],
    () => ["VRANGE", key, bound(), bound(), ...some([pick("-1", "0", "2", "x")])],
    () =>
      pick(
        ["VRANDMEMBER", key, pick("0", "99", "x")],
        ["VRANDMEMBER", "missing"],
        ["VLINKS", key, "missing"],
      ),
  )();
}

/** Redis orders elements at the same distance by chance, so this sorts the items of such replies. */
function linesOf([name, ...args]: Word[], reply: string): string[] {
  const lines = reply
    .replace(/(max-level|uid)\r\n:\d+/g, "$1")
    .split("\r\n")
    .filter((line) => !/^\$\d+$/.test(line));
  if (name === "VRANDMEMBER") return lines.sort();
  if (name !== "VSIM" || lines.length === 1) return lines;
  const width = 2 + (args.includes("WITHATTRIBS") ? (reply[0] === "%" ? 2 : 1) : 0);
  const items = Array.from({ length: (lines.length - 1) / width }, (_, at) =>
    lines.slice(1 + at * width, 1 + (at + 1) * width),
  );
  return [lines[0]!, ...items.sort((a, b) => (a[0]! < b[0]! ? -1 : 1)).flat()];
}

/** The same number may have other digits, and sums of floats are rounded differently. */
function areClose(ours: string, theirs: string | undefined, isExact: boolean): boolean {
  const [a, b] = [ours, theirs ?? ""].map((line) => Number(line.replace(/^,/, "") || "x")) as [
    number,
    number,
  ];
  return isExact ? a === b : Math.abs(a - b) <= 1e-6 + 1e-4 * Math.max(0, Math.abs(a) - 1);
}

test.skipIf(program === undefined).each(["2", "3"])(
  "the replies in RESP%s are those of Redis",
  async (version) => {
    await using redis = await startPeer(program!);
    await using node = await startNode();
    using client = await RespClient.connect(Number(node.address.split(":")[1]));
    const first = Object.entries(SETS).map(([key, [dimensions, before, after]]) =>
      key === "string"
        ? ["SET", key, "1"]
        : ["VADD", key, ...before, ...vector(dimensions), "first", ...after],
    );
    await Promise.all([client, redis.client].map((each) => each.pipeline([["HELLO", version], ...first])));
    const commands = Array.from({ length: 4000 }, command);
    const replies = await Promise.all([client, redis.client].map((each) => each.pipeline(commands)));
    for (const [index, words] of commands.entries()) {
      const [ours, theirs] = replies.map((all) => linesOf(words, all[index]!)) as [string[], string[]];
      const isExact = words[0] !== "VSIM" && words[1] !== "reduced";
      const lines = ours.map((line, at) => (areClose(line, theirs[at], isExact) ? theirs[at] : line));
      expect(lines, words.join(" ")).toEqual(theirs);
    }
  },
);

test.skipIf(program === undefined)("a wrong number of arguments gets the error of Redis", async () => {
  await using redis = await startPeer(program!);
  await using node = await startNode();
  using client = await RespClient.connect(Number(node.address.split(":")[1]));
  const commands = [
    ...VECTOR_SET_COMMANDS.map(({ name }) => name),
    ...["vadd k VALUES 1 1", "vlinks k a b c", "vrandmember k 1 2", "vrange k - + 1 2"],
  ].map((line) => line.split(" "));
  expect(await client.pipeline(commands)).toEqual(await redis.client.pipeline(commands));
});
