/** What the folders `types` and `backup` hold since version 0.3.0. `released/README.md` describes them. */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { LATER_MS } from "./released-data.ts";

/** The first port of the cluster in `types`. */
export const TYPES_PORT = 17461;

const NUMBERS = Array.from({ length: 5000 }, (_, n) => n);

/** Checks every element of the released collections, and the function. */
export async function checkCollectionData(client: Client): Promise<void> {
  expect(await client.command<number>(["FCALL", "answer", 0])).toBe(42);
  for (const prefix of ["first", "second"]) {
    const read = <T = unknown>(command: string, key: string, ...args: (string | number)[]): Promise<T> =>
      client.command<T>([command, `${prefix}:${key}`, ...args]);
    expect(await read("HGETALL", "hash")).toEqual({
      ...Object.fromEntries(NUMBERS.map((n) => [`f${n}`, `v${n}`])),
      long: "x".repeat(70_000),
    });
    expect(await read("LRANGE", "list", 0, -1)).toEqual(NUMBERS.slice(1).map((n) => `e${n}`));
    expect([...(await read<string[]>("SMEMBERS", "set"))].sort()).toEqual(NUMBERS.map((n) => `m${n}`).sort());
    expect(await read("ZRANGE", "zset", 0, -1, "REV", "WITHSCORES")).toEqual(
      NUMBERS.map((n) => [`m${n}`, 0 - n / 2]),
    );
    expect(await read("TYPE", "small")).toBe("hash");
    expect(await read("PEXPIRETIME", "small")).toBe(LATER_MS);
    const entries = await read<[id: string][]>("XRANGE", "stream", "-", "+");
    expect(entries.map(([id]) => id)).toEqual(NUMBERS.slice(1, 501).map((n) => `${n}-1`));
    expect((await read<unknown[]>("XPENDING", "stream", "workers")).at(-1)).toEqual([["w1", "7"]]);
    expect(await read("PFCOUNT", "hll")).toBe(3);
    expect([await read("BITCOUNT", "bits"), await read("BITPOS", "bits", 1)]).toEqual([1, 100_000]);
  }
}
