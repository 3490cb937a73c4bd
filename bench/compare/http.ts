/** The HTTP API beside etcd's HTTP gateway: three nodes each, connections spread over all nodes, linearizable reads. */
import { counted } from "../../src/lib/counted.ts";
import { type TestCluster, withCluster } from "../../test/support/cluster.ts";
import { encodeHttp, loadHttp } from "./http-load.ts";
import type { Comparison, Sample } from "./report.ts";
import { startEtcd } from "./servers.ts";
import { type Effort, inTurns } from "./subjects.ts";

const CONNECTIONS = 64;
const KEYS = Array.from({ length: 10_000 }, (_, i) => `key${String(i).padStart(13, "0")}`);
const VALUE = "0123456789".repeat(10);
const SECONDS = 2;
const WARM_UP_SECONDS = 10;

interface Operation {
  readonly request: (key: string) => Uint8Array;
  readonly expected: string;
}

/** The puts come first, because they create the keys. */
const OPERATIONS: Readonly<Record<string, { readonly ours: Operation; readonly etcd: Operation }>> = {
  put: {
    ours: { request: (key) => encodeHttp("PUT", `/v1/keys/${key}`, VALUE), expected: "HTTP/1.1 204" },
    etcd: {
      request: (key) =>
        encodeHttp("POST", "/v3/kv/put", JSON.stringify({ key: btoa(key), value: btoa(VALUE) })),
      expected: "HTTP/1.1 200",
    },
  },
  get: {
    ours: { request: (key) => encodeHttp("GET", `/v1/keys/${key}`), expected: VALUE },
    etcd: {
      request: (key) => encodeHttp("POST", "/v3/kv/range", JSON.stringify({ key: btoa(key) })),
      expected: btoa(VALUE),
    },
  },
};

export async function besideEtcdGateway(effort: Effort): Promise<Comparison[]> {
  const comparisons: Comparison[] = [];
  for (const shards of effort.shards) {
    await withCluster({ shards, http: true }, async (cluster) => {
      comparisons.push(...(await compareCluster(cluster, shards, effort)));
    });
  }
  return comparisons;
}

async function compareCluster(
  { nodes }: TestCluster,
  shards: number,
  { rounds, scale, tell }: Effort,
): Promise<Comparison[]> {
  await using etcd = await startEtcd(nodes.length);
  const ours = {
    ports: nodes.map(({ httpPort }) => httpPort),
    cpuSeconds: () => nodes.reduce((sum, node) => sum + node.cpuSeconds(), 0),
  };
  const comparisons: Comparison[] = [];
  for (const [name, operations] of Object.entries(OPERATIONS)) {
    const what = `HTTP, three nodes, ${counted(shards, "shard")}: ${name}, ${CONNECTIONS} connections`;
    const measure = (side: "ours" | "etcd", seconds: number): Promise<Sample> => {
      const { ports, cpuSeconds } = { ours, etcd }[side];
      const { request, expected } = operations[side];
      return loadHttp(
        { ports, requests: KEYS.map(request), expected, connections: CONNECTIONS, seconds },
        cpuSeconds,
      );
    };
    tell(`${what}: warming up`);
    await measure("ours", WARM_UP_SECONDS);
    await measure("etcd", WARM_UP_SECONDS);
    const samples: Comparison["rounds"][number][] = [];
    for (let round = 0; round < rounds; round++) {
      tell(`${what}: round ${round + 1} of ${rounds}`);
      samples.push(
        await inTurns(
          round,
          () => measure("ours", SECONDS * scale),
          () => measure("etcd", SECONDS * scale),
        ),
      );
    }
    comparisons.push({ what, peer: "etcd", rounds: samples });
  }
  return comparisons;
}
