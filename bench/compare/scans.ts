/** Short ordered scans from random keys. No peer has them, so they are compared with the baseline. */
import { join } from "node:path";
import { seededRandom } from "../../src/lib/prng.ts";
import { ROOT } from "../../test/house/source-files.ts";
import type { Row } from "../harness/harness.ts";
import { closedLoop, type Sample } from "../harness/meter.ts";
import type { Nodes } from "../harness/nodes.ts";
import type { Servers } from "../harness/servers.ts";
import type { Measured } from "../harness/turns.ts";
import { KEY_NAMES, loadCluster, preloadKeys } from "../load/cluster-load.ts";
import { redisRow } from "../load/redis-rows.ts";
import { type ClusterEffort, onThreeNodes } from "./three-nodes.ts";

const SCAN_KEYS = 50;
const CLIENTS = 4;
const START_KEYS = KEY_NAMES.length - SCAN_KEYS;

export function compareScans(effort: ClusterEffort): Promise<Measured[]> {
  // The scans come first: after the writes, the faster side would have more old versions to skip.
  const rows: Row[] = [
    { what: `scan of ${SCAN_KEYS} keys, library`, prepare: preloadKeys, measure: scanByLibrary },
    { what: `scan of ${SCAN_KEYS} keys, merged by a node`, prepare: preloadKeys, measure: scanByNode },
    redisRow({ name: "SET", pipeline: 16 }),
  ];
  return onThreeNodes(rows, {}, effort);
}

/** Scans with the client library of the nodes' version. */
async function scanByLibrary(nodes: Nodes, seconds: number): Promise<Sample> {
  const library: typeof import("../../src/client/client.ts") = await import(
    join(nodes.options.checkout ?? ROOT, "src/client/client.ts")
  );
  const client = await library.connect({ addresses: nodes.addresses });
  const random = seededRandom(1);
  return await closedLoop(nodes, { clients: CLIENTS, seconds }, async () => {
    const start = KEY_NAMES[random.below(START_KEYS)]!;
    const { length } = await Array.fromAsync(client.scan({ start, limit: SCAN_KEYS }));
    if (length !== SCAN_KEYS)
      throw new Error(`a scan from ${start} returned ${length} keys, expected ${SCAN_KEYS}`);
    return 1;
  }).finally(() => client.close());
}

/** Sends each scan as one request, to the nodes in turn. */
function scanByNode(servers: Servers, seconds: number): Promise<Sample> {
  const random = seededRandom(1);
  const workload = {
    kind: "scan" as const,
    key: 0,
    scanLimit: SCAN_KEYS,
    next(): boolean {
      this.key = random.below(START_KEYS);
      return true;
    },
    settled(): void {},
  };
  return loadCluster(servers, { workload, clients: CLIENTS, seconds });
}
