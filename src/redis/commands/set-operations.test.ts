/** Intersections and differences choose their method by the sizes and the forms of their operands. */
import { expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { seededRandom } from "../../lib/prng.ts";

const start = serverPerTest();
const random = seededRandom(testSeed("set operations"));
const UNIVERSE = 15_000;
/** Some members need an overflow page. */
const nameOf = (n: number): string => `m${n}`.padEnd(n % 200 === 0 ? 3000 : 0, "x");
const stringsOf = (reply: string): string[] => reply.split("\r\n").filter((line) => !/^[*$]/.test(line));

test.each([[[5000, 4000]], [[600, 12_000]], [[12_000, 600, 5000]], [[5000, 100, 5000]]])(
  "operands with about %j members",
  async (sizes) => {
    using client = await RespClient.connect((await start()).port);
    const operands = sizes.map((size) =>
      Array.from({ length: UNIVERSE }, (_, n) => n).filter(() => random.below(UNIVERSE) < size),
    );
    for (const [i, numbers] of operands.entries()) {
      await client.call("SADD", `s${i}`, ...numbers.map(nameOf));
      await client.call("ZADD", `z${i}`, ...numbers.flatMap((n) => [`${n * (i + 1)}`, nameOf(n)]));
    }
    const others = operands.slice(1).map((numbers) => new Set(numbers));
    const common = operands[0]!.filter((n) => others.every((other) => other.has(n)));
    const own = operands[0]!.filter((n) => !others.some((other) => other.has(n)));
    const ask = async (...words: string[]): Promise<string[]> => stringsOf(await client.call(...words));
    const [sets, sorted] = ["s", "z"].map((kind) => sizes.map((_, i) => kind + i)) as [string[], string[]];
    const count = `${sizes.length}`;
    const factor = sizes.reduce((sum, _, i) => sum + i + 1, 0);

    expect((await ask("SINTER", ...sets)).sort()).toEqual(common.map(nameOf).sort());
    expect((await ask("SDIFF", ...sets)).sort()).toEqual(own.map(nameOf).sort());
    expect(await ask("ZINTER", count, ...sorted, "WITHSCORES")).toEqual(
      common.flatMap((n) => [nameOf(n), `${n * factor}`]),
    );
    for (const rest of [sets.slice(1), sorted.slice(1)]) {
      expect(await ask("ZINTER", count, "z0", ...rest)).toEqual(common.map(nameOf));
      expect(await ask("ZDIFF", count, "z0", ...rest)).toEqual(own.map(nameOf));
    }
    await client.call("SDIFFSTORE", "own", ...sets);
    await client.call("SINTERSTORE", "s1", ...sets, "s0");
    expect((await ask("SMEMBERS", "own")).sort()).toEqual(own.map(nameOf).sort());
    expect((await ask("SMEMBERS", "s1")).sort()).toEqual(common.map(nameOf).sort());
  },
);
