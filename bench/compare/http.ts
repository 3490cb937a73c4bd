/**
 * The HTTP API beside etcd's HTTP gateway: three nodes each, connections spread over all nodes, linearizable
 * reads.
 */
import { KEY_NAMES, preloadKeys } from "./cluster-load.ts";
import { encodeHttp, loadHttp } from "./http-load.ts";
import type { Comparison, Sample } from "./report.ts";
import { startEtcd, startFlotilla } from "./servers.ts";
import { type Effort, inTurns, NODES, nameOfCluster } from "./subjects.ts";

const CONNECTIONS = 64;
const VALUE = "0123456789".repeat(10);
const SECONDS = 2;

interface Operation {
  readonly request: (key: string) => Uint8Array;
  readonly expected: string;
}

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
  for (const shards of effort.shards) comparisons.push(...(await compareCluster(shards, effort)));
  return comparisons;
}

async function compareCluster(
  shards: number | undefined,
  { rounds, scale, warmUpSeconds, rows, tell }: Effort,
): Promise<Comparison[]> {
  const subjects = Object.entries(OPERATIONS)
    .map(([name, operations]) => ({
      what: `HTTP, ${nameOfCluster(shards)}: ${name}, ${CONNECTIONS} connections`,
      operations,
    }))
    .filter(({ what }) => rows.test(what));
  if (subjects.length === 0) return [];
  await using flotilla = await startFlotilla(NODES, { shards, http: true });
  await using etcd = await startEtcd(NODES);
  await preloadKeys(flotilla, "binary", [Buffer.from(VALUE)]);
  await preloadKeys(etcd, "etcd", [Buffer.from(VALUE)]);
  const ours = { ...flotilla, ports: flotilla.processes.map(({ httpPort }) => httpPort) };
  const comparisons: Comparison[] = [];
  for (const { what, operations } of subjects) {
    const measure = (side: "ours" | "etcd", seconds: number): Promise<Sample> => {
      const { ports, cpuSeconds } = { ours, etcd }[side];
      const { request, expected } = operations[side];
      return loadHttp(
        { ports, requests: KEY_NAMES.map(request), expected, connections: CONNECTIONS, seconds },
        cpuSeconds,
      );
    };
    tell(`${what}: warming up`);
    await measure("ours", warmUpSeconds);
    await measure("etcd", warmUpSeconds);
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
