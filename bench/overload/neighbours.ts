/** Light clients and readiness probes. They run in a worker, so that the load generator cannot delay them. */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { Nodes } from "../harness/nodes.ts";
import type { Access, Servers } from "../harness/servers.ts";
import type { Spread } from "../harness/statistics.ts";
import type { Errors } from "./errors.ts";

export interface Observed {
  /** The waits of each neighbour, in milliseconds. */
  readonly waits: Readonly<Record<"GET" | "HGET" | "SET" | "renewal", Spread>>;
  readonly errors: Errors;
  /** The failed requests for `/readyz`, on all nodes. `undefined` for Redis. */
  readonly failedProbes: number | undefined;
}

export interface Neighbours extends AsyncDisposable {
  begin(): void;
  /** Waits for the requests in flight. */
  end(): Promise<Observed>;
}

export interface NeighboursData {
  readonly port: number;
  readonly access: Access;
  readonly probeUrls: readonly string[];
}

/** Resolves when the neighbours have written their keys, and all nodes are ready. */
export async function startNeighbours(servers: Servers, port: number): Promise<Neighbours> {
  const { access } = servers;
  const probeUrls = (servers instanceof Nodes ? servers.processes : []).map(
    ({ httpPort }) => `${access.tls ? "https" : "http"}://127.0.0.1:${httpPort}/readyz`,
  );
  const workerData: NeighboursData = { port, access, probeUrls };
  const worker = new Worker(new URL("neighbours-worker.ts", import.meta.url), { workerData });
  await once(worker, "message");
  const observed = once(worker, "message");
  // An error of the worker surfaces in `end`.
  observed.catch(() => undefined);
  return {
    begin: () => worker.postMessage("begin"),
    async end() {
      worker.postMessage("end");
      return (await observed)[0];
    },
    [Symbol.asyncDispose]: async () => void (await worker.terminate()),
  };
}
