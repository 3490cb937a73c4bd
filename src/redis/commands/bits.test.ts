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
