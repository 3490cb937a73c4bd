/**
 * What `across`, `backup-across` and `export.jsonl` of version 0.4.0 hold. `released/README.md` describes
 * them.
 */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { LATER_MS } from "./released-data.ts";

/** The options of a `ReleasedCluster` for the folder `across`. */
export const ACROSS_CLUSTER = { basePort: 17471, nodes: 4 } as const;
export const ACCOUNTS = Array.from({ length: 100 }, (_, n) => `account:${n}`);
/** The sum of all accounts. */
const TOTAL = 100_000;

const FIELDS = Array.from({ length: 3000 }, (_, n) => `f${n}`);

/** Reads all accounts in one atomic step, and checks their sum. */
export async function checkedBalances(client: Client): Promise<number[]> {
  const balances = (await client.command<string[]>(["MGET", ...ACCOUNTS])).map(Number);
  expect(balances.reduce((sum, balance) => sum + balance)).toBe(TOTAL);
  return balances;
}

/** Checks the sum of the accounts, and every field of the hashes with its deadline. */
export async function checkAcrossData(client: Client): Promise<void> {
  await checkedBalances(client);
  const deadlines = (key: string, fields: readonly string[]): Promise<number[]> =>
    client.command(["HPEXPIRETIME", key, "FIELDS", fields.length, ...fields]);
  expect(await client.command<object>(["HGETALL", "fields"])).toEqual(
    Object.fromEntries(FIELDS.map((field, n) => [field, `v${n}`])),
  );
  expect(await deadlines("fields", FIELDS)).toEqual(
    FIELDS.map((_, n) => (n % 3 === 0 ? -1 : LATER_MS + 1000 * (n % 3))),
  );
  expect(await client.command<object>(["HGETALL", "small"])).toEqual({ stays: "1" });
  expect(await deadlines("small", ["stays"])).toEqual([LATER_MS]);
}
