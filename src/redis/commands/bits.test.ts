import { expect, test } from "bun:test";
import fc from "fast-check";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";

const start = serverPerTest();

test("BITCOUNT and BITPOS, which read whole words, match a search of single bits in any range", async () => {
  using client = await RespClient.connect((await start()).port);
  const run = fc.tuple(fc.oneof(fc.constantFrom(0, 255), fc.nat(255)), fc.integer({ min: 1, max: 12 }));
  const values = fc
    .array(run, { minLength: 1 })
    .map((runs) => Buffer.concat(runs.map(([byte, length]) => Buffer.alloc(length, byte))));
  await fc.assert(
    fc.asyncProperty(values, fc.nat(), fc.nat(), async (value, a, b) => {
      const bits = [...value].map((byte) => byte.toString(2).padStart(8, "0")).join("");
      const [first, last] = [a % bits.length, b % bits.length].sort((x, y) => x - y) as [number, number];
      const range = [String(first), String(last), "BIT"];
      const position = (bit: string) => bits.slice(0, last + 1).indexOf(bit, first);
      const replies = await client.pipeline([
        ["SET", "k", value],
        ["BITCOUNT", "k", ...range],
        ["BITPOS", "k", "0", ...range],
        ["BITPOS", "k", "1", ...range],
      ]);
      const count = bits.slice(first, last + 1).replaceAll("0", "").length;
      expect(replies).toEqual(["+OK", `:${count}`, `:${position("0")}`, `:${position("1")}`]);
    }),
  );
});

test("BITPOS finds a bit at the borders of the parts in which it reads a long value", async () => {
  using client = await RespClient.connect((await start()).port);
  for (const at of [4096 * 8 - 1, 4096 * 8, 9 * 4096 * 8 - 1, 9 * 4096 * 8 + 3]) {
    const bit = String(at);
    const replies = await client.pipeline([
      ["SET", "k", Buffer.alloc(40_000)],
      ["SETBIT", "k", bit, "1"],
      ["BITPOS", "k", "1"],
      ["BITPOS", "k", "1", "3", bit, "BIT"],
      ["BITPOS", "k", "1", "3", String(at - 1), "BIT"],
    ]);
    expect(replies.slice(2)).toEqual([`:${at}`, `:${at}`, ":-1"]);
  }
});

test("BITOP, which combines whole words, matches the operation on single bits", async () => {
  using client = await RespClient.connect((await start()).port);
  const operations: Record<string, (bits: readonly number[]) => boolean> = {
    AND: (bits) => !bits.includes(0),
    OR: (bits) => bits.includes(1),
    XOR: (bits) => bits.filter(Boolean).length % 2 === 1,
    ONE: (bits) => bits.filter(Boolean).length === 1,
    NOT: ([first]) => first === 0,
    DIFF: ([first, ...others]) => first === 1 && !others.includes(1),
    DIFF1: ([first, ...others]) => first === 0 && others.includes(1),
    ANDOR: ([first, ...others]) => first === 1 && others.includes(1),
  };
  const sources = fc.array(fc.uint8Array({ maxLength: 20, size: "max" }), { minLength: 2, maxLength: 4 });
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...Object.keys(operations)), sources, async (name, all) => {
      const values = name === "NOT" ? all.slice(0, 1) : all;
      const expected = Buffer.alloc(Math.max(...values.map(({ length }) => length)));
      for (let at = 0; at < expected.length * 8; at++)
        if (operations[name]!(values.map((value) => ((value[at >> 3] ?? 0) >> (at & 7)) & 1)))
          expected[at >> 3]! |= 1 << (at & 7);
      const replies = await client.pipeline([
        ...values.map((value, n) => ["SET", `k${n}`, Buffer.from(value)]),
        ["BITOP", name, "result", ...values.map((_, n) => `k${n}`)],
        ["EVAL", "return (redis.call('GET', KEYS[1]) or '') == ARGV[1]", "1", "result", expected],
      ]);
      expect(replies.slice(-2)).toEqual([`:${expected.length}`, ":1"]);
    }),
  );
});
