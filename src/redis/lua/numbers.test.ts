/**
 * Library calls with random numbers must have the results of a real redis-server on x86-64. `RUNS` sets the
 * calls per expression.
 */
import { expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";
import { REDIS_7, startRedisServer } from "../../../test/support/server/redis-server.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { scriptHost } from "../../../test/support/server/script-host.ts";
import { seededRandom } from "../../lib/prng.ts";

const random = seededRandom(testSeed("numbers.test.ts"));
const pick = (items: string | readonly string[]): string => items[random.below(items.length)]!;
const some = (items: string, most: number): string =>
  Array.from({ length: random.below(most + 1) }, () => pick(items)).join("");

const PLACEHOLDERS: Readonly<Record<string, () => string>> = {
  /** Any number, mostly near a limit of an integer type. */
  N: () => {
    const base = pick([
      "0",
      "0",
      "0",
      "2^31",
      "2^32",
      "2^40",
      "2^53",
      "2^63",
      "2^64",
      "1.5*2^63",
      "1e300",
      "math.huge",
      "1798160863447",
    ]);
    return `(${pick(["", "", "-"])}${base} + ${random.below(9) - 3}${pick(["", "", ".5"])})`;
  },
  /** A number that is small as an `int`, for counts. */
  C: () => `(${pick(["0", "2^32", "-2^32", "2^40", "2^63", "1e300"])} + ${random.below(8) - 2})`,
  F: () =>
    `%${some("-+ #0", 3)}${pick(["", "", "3", "24"])}${pick(["", "", ".", ".2", ".21"])}${pick("diuoxXdxefgc")}`,
  D: () =>
    `${pick(["", "", " ", "-", "+"])}${pick(["", "", "0x1"])}${some(pick(["01", "01234567", "0123456789abcdeF", "z9"]), 24)}`,
  B: () => pick(["2", "8", "10", "16", "36", "2^32 + 16", "37"]),
  I: () => pick(["b", "B", "h", "H", "i", "I", "l", "L", "T", "i3", "I7", "i8", ">I8", "d", "f"]),
};

const EXPRESSIONS = [
  "string.format('$F', $N)",
  "string.format('%s|$F%%d$F', $N, $N, tostring($N))",
  "string.sub('hello', $N, $N)",
  "string.byte('hello', $N, $N)",
  "string.find('hello', 'l', $N)",
  "string.match('hello', '.?', tostring($N))",
  "string.gsub('hello', '.', 'x', $N)",
  "string.rep('ab', $C)",
  "string.char($N)",
  "tonumber('$D', $B)",
  "tonumber('0x', $B), tonumber(' -0X '), tonumber('0x.'), tonumber('0x0')",
  "tostring($N), $N % 7, math.floor($N), math.modf($N)",
  "select($C, 'a', 'b', 'c')",
  "unpack(list, $C, $C)",
  "ipairs(list)(list, $C)",
  "table.concat(list, ',', $N, $N)",
  "table.remove(list, $N), unpack(list)",
  "table.insert(list, $C, 'x'), unpack(list, -2, 6)",
  "table.maxn({[$N] = 1})",
  "(function(t) for i = 1, 9 do t[('$D'):rep(8) .. i] = i end return cmsgpack.pack(t) end)({})",
  "math.ldexp(1, $N)",
  "math.randomseed($N), math.random($N), math.random($C, $C)",
  "bit.tobit($N), bit.bxor($N, $N), bit.rol($N, $N), bit.tohex($N, $C)",
  "struct.pack('$I', $N)",
  "struct.unpack('$I', struct.pack('l', $N))",
  "struct.unpack('b', 'hello', $N)",
  "struct.unpack('dc0', struct.pack('d', $N) .. 'hello')",
  "cmsgpack.pack($N, {[$N] = 1}), cmsgpack.unpack(cmsgpack.pack($N))",
  "cmsgpack.unpack('\\207' .. struct.pack('>L', $N))",
  "cmsgpack.unpack_limit('hello', $N, $N)",
  "cmsgpack.unpack_one('hello', $N)",
  "json.encode({[$N] = $N})",
  "json.encode_number_precision($N), json.encode($N)",
  "json.encode_sparse_array($C > 0, $C, $C), json.encode({1, [5] = 2})",
  "json.encode_max_depth($N), json.encode({{{}}})",
  "json.decode_max_depth($N), #json.decode('[[[]]]')",
  "json.decode_invalid_numbers($C > 0), json.decode('$D')",
];

/** Returns all results as text, and numbers with all their digits. */
const scriptFor = (expression: string): string => `
  local list, json = {'a', 'b', 'c'}, cjson.new()
  local function show(...)
    local texts = {}
    for i = 1, select('#', ...) do
      local value = select(i, ...)
      texts[i] = value ~= value and 'nan' or type(value) == 'number' and string.format('%.17g', value) or tostring(value)
    end
    return table.concat(texts, ' ')
  end
  return show(${expression})`;

test.skipIf(REDIS_7 === null || process.arch !== "x64")(
  "library functions convert numbers as Redis does",
  async () => {
    const run = scriptHost();
    const redis = await startRedisServer(REDIS_7!);
    try {
      using client = await RespClient.connect(redis.port);
      const differences: string[][] = [];
      for (const template of EXPRESSIONS) {
        const expressions = Array.from({ length: Number(process.env.RUNS ?? 25) }, () =>
          template.replace(/\$(\w)/g, (_, name: string) => PLACEHOLDERS[name]!()),
        );
        const expected = await client.pipeline(expressions.map((one) => ["EVAL", scriptFor(one), "0"]));
        const results = expressions.map((one, i) => [one, expected[i]!, run(scriptFor(one))]);
        differences.push(...results.filter(([, theirs, ours]) => theirs !== ours).slice(0, 3));
      }
      expect(differences).toEqual([]);
    } finally {
      await redis.stop();
    }
  },
);
