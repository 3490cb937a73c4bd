/**
 * The metrics of a node in Prometheus' text format. A scrape reads the status that `flotilla status` and INFO
 * show, and the counters behind it. It asks no other node, and the number of series does not depend on the
 * number of shards or keys.
 */

import Registry from "prom-client/lib/registry.js";
import { onePerGroup } from "../../../protocol/client/shard-rows.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type { ShardStatus } from "../../../protocol/messages.ts";
import { BackgroundWork, type Job } from "../../time/background-work.ts";
import type { Components } from "../components.ts";
import type { Services } from "../services.ts";
import { CLUSTER_METRICS } from "./cluster-metrics.ts";
import { DAMAGE_METRICS } from "./damage-metrics.ts";
import { DISK_METRICS } from "./disk-metrics.ts";
import { ENGINE_METRICS } from "./engine-metrics.ts";
import { KEYSPACE_METRICS } from "./keyspace-metrics.ts";
import { LOAD_METRICS } from "./load-metrics.ts";
import type { Metric } from "./metric.ts";
import { PROCESS_METRICS } from "./process-metrics.ts";
import { ElectionCounter, RAFT_METRICS, type RaftSources } from "./raft-metrics.ts";
import { RECEIPT_METRICS } from "./receipt-metrics.ts";
import { REQUEST_METRICS } from "./request-metrics.ts";
import { SEARCH_METRICS } from "./search-metrics.ts";
import { TRANSACTION_METRICS } from "./transaction-metrics.ts";

/** All metrics, by the heading under which the reference lists them. */
export const METRICS: Readonly<Record<string, readonly Metric<RaftSources>[]>> = {
  "The node": PROCESS_METRICS,
  "Requests and connections": REQUEST_METRICS,
  "Load and waiting": LOAD_METRICS,
  "The cluster": CLUSTER_METRICS,
  Raft: RAFT_METRICS,
  Keyspaces: KEYSPACE_METRICS,
  "The disk": DISK_METRICS,
  Damage: DAMAGE_METRICS,
  Search: SEARCH_METRICS,
  "The storage engine": ENGINE_METRICS,
  "Transactions across groups": TRANSACTION_METRICS,
  Redelivery: RECEIPT_METRICS,
};

export interface Scrape {
  readonly contentType: string;
  readonly text: string;
}

const REPLICA_US = 2;
const METRIC_US = 20;

export class Metrics {
  readonly #elections = new ElectionCounter();

  /** A scrape takes several short turns of the event loop, so that requests are served in between. */
  async scrape(services: Services, components: Components): Promise<Scrape> {
    const registry = await new BackgroundWork(services.time).resultOf(this.#collect(services, components));
    return { contentType: registry.contentType, text: await registry.metrics() };
  }

  *#collect(services: Services, components: Components): Job<Registry> {
    const { host, membership } = components;
    const groups: ShardStatus[] = [];
    for (const shard of [...host.replicas]) {
      // A replica may have been removed between two turns.
      if (host.group(shard.group) !== shard) continue;
      groups.push(shard.status());
      yield REPLICA_US;
    }
    const status = components.status(groups);
    const up = new Set([status, ...status.peers].map(({ id }) => id).filter(services.peerEvents.isUp));
    const engines = [{ engine: "raft", stats: components.engine.stats() }];
    const leaderless = components.leaderless.engine?.stats();
    if (leaderless !== undefined) engines.push({ engine: "leaderless", stats: leaderless });
    const sources: RaftSources = {
      status,
      services,
      components,
      peers: membership.nodes.map(({ id }) => id).filter((id) => id !== status.id),
      isUp: (node: NodeId) => up.has(node),
      engines,
      groups: onePerGroup(status.shards),
      elections: this.#elections,
    };
    const registry = new Registry();
    for (const { name, help, type, read } of Object.values(METRICS).flat()) {
      const values = read(sources);
      registry.registerMetric({ name, get: () => ({ name, help, type, values }) });
      yield METRIC_US;
    }
    return registry;
  }
}
