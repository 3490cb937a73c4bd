/** Puts and gets of a leaderless keyspace beside those of a Raft keyspace, on the same nodes. */

import type { Sample } from "../harness/meter.ts";
import { startFlotilla } from "../harness/nodes.ts";
import { type Measured, takeTurns } from "../harness/turns.ts";
import { type ClusterLoad, loadCluster } from "../load/cluster-load.ts";
import { createLeaderless, LEADERLESS } from "../load/leaderless-keyspace.ts";

export async function compareRequests(rounds: number, seconds: number): Promise<Measured[]> {
  await using nodes = await startFlotilla(3);
  using client = await nodes.connect();
  await createLeaderless(client);
  const measure = (load: Omit<ClusterLoad, "clients" | "seconds">): Promise<Sample> =>
    loadCluster(nodes, { ...load, clients: 64, seconds });
  const results: Measured[] = [];
  for (const workload of ["put", "get"] as const) {
    for (const level of ["one", "quorum", "all"] as const) {
      const beside = workload === "get" && level === "one" ? "stale-get" : workload;
      const sides = {
        ours: { workload, level, keyspace: LEADERLESS },
        [`raft: ${beside}`]: { workload: beside },
      } as const;
      results.push(await takeTurns(`${workload} at ${level}`, sides, { rounds, warmUpRounds: 3 }, measure));
    }
  }
  return results;
}
