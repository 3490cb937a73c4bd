/**
 * The metrics of a node in Prometheus' text format. A scrape reads the status that `flotilla status` and INFO show, and the counters
 * behind it. It asks no other node, and the number of series does not depend on the number of shards or keys.
 */
import Registry from "prom-client/lib/registry.js";
import type { Components } from "../components.ts";
import type { Services } from "../services.ts";
import { clusterMetrics, ElectionCounter } from "./cluster-metrics.ts";
import { processMetrics } from "./process-metrics.ts";
import { requestMetrics } from "./request-metrics.ts";
import { storageMetrics } from "./storage-metrics.ts";

export interface Scrape {
  readonly contentType: string;
  readonly text: string;
}

export class Metrics {
  readonly #elections = new ElectionCounter();

  async scrape(services: Services, components: Components): Promise<Scrape> {
    const status = components.status();
    const registry = new Registry();
    for (const metric of [
      ...processMetrics(status, services, components),
      ...requestMetrics(status, services),
      ...clusterMetrics(status, components.membership, services.peerEvents.isUp, this.#elections),
      ...storageMetrics(status, components),
    ]) {
      registry.registerMetric({ name: metric.name, get: () => metric });
    }
    return { contentType: registry.contentType, text: await registry.metrics() };
  }
}
