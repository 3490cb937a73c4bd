/** What `filters` and `backup-filters` hold. `released/README.md` describes them. */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { expectFound } from "./released-search.ts";

export const FILTERS_PORT = 17541;

/**
 * Checks the indexes over these documents:
 *
 *     e:1  trial 1, state open             j:1  {"name":"ada"}
 *     e:2  paid 1, state done              j:2  {"$name":"ada"}
 *     e:3  paid 0, trial 0, state open
 *
 * The expected keys are those that 0.9.0 found after it had opened the cluster.
 */
export async function checkFilterData(client: Client): Promise<void> {
  const names = await client.command<string[]>(["FT._LIST"]);
  expect([...names].sort()).toEqual(["either", "named", "odd", "open", "paid", "plain"]);
  // No FILTER.
  await expectFound(client, "plain", "@state:{open}", ["e:1", "e:3"]);
  // FILTER @paid>0
  await expectFound(client, "paid", "*", ["e:2"]);
  // FILTER (startswith)(@paid'1'); is accepted only as a stored definition.
  await expectFound(client, "odd", "*", ["e:2"]);
  // The index `either` has FILTER @paid>0||@trial>0, for which 0.8.0 found only e:2.
  await expectFound(client, "alias", "*", ["e:1", "e:2"]);
  // FILTER !@state=='done', for which 0.8.0 found nothing.
  await expectFound(client, "open", "*", ["e:1", "e:3"]);
  // The path $name, for which 0.8.0 found j:2.
  await expectFound(client, "named", "@name:{ada}", ["j:1"]);
}
