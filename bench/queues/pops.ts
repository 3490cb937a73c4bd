/** The cost of redelivery: `BRPOP` on a filled list, in turns with and without it. */
import { counted } from "../../src/lib/counted.ts";
import type { RedisLoad } from "../compare/redis-benchmark.ts";
import { type Comparison, resultOf, type Sample, textTable } from "../compare/report.ts";
import { type FlotillaServers, startFlotilla } from "../compare/servers.ts";
import { type Effort, measureRedis, portOfLeader } from "../compare/subjects.ts";
import { compareInTurns } from "../compare/turns.ts";
import { redeliver } from "./stores.ts";

const LOAD: RedisLoad = { command: "BRPOP", clients: 50, pipeline: 1, requests: 30_000 };
const WARM_UP_ROUNDS = 3;

export async function comparePops(effort: Pick<Effort, "baseline" | "rounds" | "tell">): Promise<string> {
  const comparisons: Comparison[] = [];
  for (const count of [1, 3]) {
    const compare = async (what: string, ours: FlotillaServers, peer: string, theirs: FlotillaServers) => {
      const name = `${counted(count, "node")}: ${what}`;
      comparisons.push(
        ...(await compareInTurns(name, { ours, [peer]: theirs }, measure, effort, WARM_UP_ROUNDS)),
      );
    };
    {
      await using ours = await startFlotilla(count);
      await using plain = await startFlotilla(count);
      await redeliver(ours, 0);
      await compare("BRPOP with --redeliver", ours, "without", plain);
    }
    if (effort.baseline === undefined) continue;
    await using ours = await startFlotilla(count);
    await using baseline = await startFlotilla(count, { checkout: effort.baseline });
    await compare("BRPOP", ours, "baseline", baseline);
  }
  return textTable(comparisons.map(resultOf));
}

/** The clients connect to the leader, as Sentinel clients do. */
async function measure(servers: FlotillaServers): Promise<Sample> {
  return await measureRedis({ ...servers, ports: [await portOfLeader(servers)] }, LOAD);
}
