/** Puts and gets of a leaderless keyspace beside those of a Raft keyspace, on the same nodes. */
import type { QuorumLevel } from "../../protocol/messages.ts";
import { connect } from "../../src/client/client.ts";
import type { WorkloadName } from "../../src/load/workload.ts";
import { loadCluster } from "../compare/cluster-load.ts";
import type { Comparison, Sample } from "../compare/report.ts";
import { type Servers, startFlotilla } from "../compare/servers.ts";
import { inTurns } from "../compare/subjects.ts";

const NODES = 3;
const CLIENTS = 64;
const KEYSPACE = "leaderless";
/** Bun compiles the functions of a node in its first seconds of load. */
const WARM_UP_SECONDS = 3;

interface Pair {
  readonly workload: "put" | "get";
  readonly level: QuorumLevel;
  /** What the Raft keyspace does meanwhile. */
  readonly beside: WorkloadName;
}

const PAIRS: readonly Pair[] = [
  { workload: "put", level: "one", beside: "put" },
  { workload: "put", level: "quorum", beside: "put" },
  { workload: "put", level: "all", beside: "put" },
  { workload: "get", level: "one", beside: "stale-get" },
  { workload: "get", level: "quorum", beside: "get" },
  { workload: "get", level: "all", beside: "get" },
];

export async function compareRequests(
  rounds: number,
  seconds: number,
  tell: (progress: string) => void,
): Promise<Comparison[]> {
  await using servers = await startFlotilla(NODES);
  const client = await connect({ addresses: servers.ports.map((port) => `127.0.0.1:${port}`) });
  await client.createKeyspace(KEYSPACE, { mode: "quorum" });
  client.close();
  tell("requests: warming up");
  for (const pair of PAIRS) {
    // Elections may still be under way, so that some requests fail.
    await measureRaft(servers, pair, WARM_UP_SECONDS).catch(() => undefined);
    await measureLeaderless(servers, pair, WARM_UP_SECONDS).catch(() => undefined);
  }
  const results = PAIRS.map((pair) => ({ pair, rounds: [] as Comparison["rounds"][number][] }));
  for (let round = 0; round < rounds; round++) {
    tell(`requests: round ${round + 1} of ${rounds}`);
    for (const { pair, rounds: samples } of results) {
      samples.push(
        await inTurns(
          round,
          () => measureLeaderless(servers, pair, seconds),
          () => measureRaft(servers, pair, seconds),
        ),
      );
    }
  }
  return results.map(({ pair, rounds: samples }) => ({
    what: `${pair.workload} at ${pair.level}`,
    peer: `raft: ${pair.beside}`,
    rounds: samples,
  }));
}

function measureRaft(servers: Servers, { beside }: Pair, seconds: number): Promise<Sample> {
  return loadCluster(servers, { protocol: "binary", workload: beside, clients: CLIENTS, seconds });
}

function measureLeaderless(servers: Servers, { workload, level }: Pair, seconds: number): Promise<Sample> {
  const load = { protocol: "binary", workload, clients: CLIENTS, seconds } as const;
  return loadCluster(servers, { ...load, keyspace: KEYSPACE, level });
}
