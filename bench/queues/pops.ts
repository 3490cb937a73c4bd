/** The cost of redelivery: `BRPOP` on a filled list, and the jobs of BullMQ, in turns with and without it. */

import { counted } from "../../src/lib/counted.ts";
import { comparisonTable } from "../harness/comparison.ts";
import { type Effort, flotillaSides, runSuite, type Sides } from "../harness/harness.ts";
import { type Nodes, startFlotilla } from "../harness/nodes.ts";
import type { Measured } from "../harness/turns.ts";
import { BULLMQ_ROW } from "../load/bullmq.ts";
import { redisRow } from "../load/redis-rows.ts";

export async function comparePops(effort: Effort): Promise<string> {
  const results: Measured[] = [];
  for (const count of [1, 3]) {
    const compare = async (suffix: string, sides: Sides): Promise<void> => {
      const rows = [
        { ...redisRow({ name: "BRPOP" }), what: `BRPOP${suffix}` },
        { ...BULLMQ_ROW, what: `BullMQ${suffix}` },
      ];
      results.push(
        ...(await runSuite({ sides, rows, title: counted(count, "node"), turnSeconds: 2 }, effort)),
      );
    };
    await compare(" with redelivery", {
      ours: () => startFlotilla(count),
      without: () => startWithoutRedelivery(count),
    });
    if (effort.checkout !== undefined) await compare("", flotillaSides(count, effort));
  }
  return comparisonTable(results);
}

/** Starts nodes, and does the same as `flotilla keyspace change 0 --no-redeliver`. */
async function startWithoutRedelivery(count: number): Promise<Nodes> {
  const nodes = await startFlotilla(count);
  using client = await nodes.connect();
  await client.setRedelivery("0", false);
  return nodes;
}
