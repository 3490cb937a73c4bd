import { type ClusterSpec, type TestCluster, withCluster } from "./cluster.ts";
import { eventually } from "./eventually.ts";

/** Reads the probes and metrics of a node. */
export class Monitor {
  readonly port: number;

  constructor(port: number) {
    this.port = port;
  }

  /** The status code and the body, such as `200 ready`. */
  async probe(path: "/livez" | "/readyz"): Promise<string> {
    const response = await fetch(`http://127.0.0.1:${this.port}${path}`);
    return `${response.status} ${(await response.text()).trim()}`;
  }

  async untilReadiness(expected: string): Promise<void> {
    await eventually(
      `/readyz says ${expected}`,
      async () => {
        const found = await this.probe("/readyz");
        if (!found.startsWith(expected)) throw new Error(found);
        return true;
      },
      { intervalMs: 100 },
    );
  }

  async scrape(): Promise<string> {
    const response = await fetch(`http://127.0.0.1:${this.port}/metrics`);
    if (!response.ok) throw new Error(await response.text());
    return await response.text();
  }

  /** The values by name and labels, without the prefix `flotilla_`. */
  async samples(): Promise<Record<string, number>> {
    const lines = (await this.scrape()).matchAll(/^flotilla_(.+) (\S+)$/gm);
    return Object.fromEntries(lines.map(([, series, value]) => [series, Number(value)]));
  }
}

/** Runs `body` with three ready nodes that serve HTTP. */
export async function withMonitoredCluster(
  spec: Omit<ClusterSpec, "nodes" | "http">,
  body: (cluster: TestCluster, monitors: readonly [Monitor, Monitor, Monitor]) => Promise<void>,
): Promise<void> {
  await withCluster({ ...spec, http: true }, async (cluster) => {
    const monitors = cluster.nodes.map(({ httpPort }) => new Monitor(httpPort)) as [
      Monitor,
      Monitor,
      Monitor,
    ];
    for (const monitor of monitors) await monitor.untilReadiness("200");
    await body(cluster, monitors);
  });
}
