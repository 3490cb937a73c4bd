/**
 * The metrics of a node in Prometheus' text format. A scrape reads the status that `flotilla status` and INFO
 * show, and the counters behind it. It asks no other node, and the number of series does not depend on the
 * number of shards or keys.
 */

import Registry from "prom-client/lib/registry.js";
import type { NodeId } from "../../../protocol/ids.ts";
import type { ShardStatus } from "../../../protocol/messages.ts";
import type { Components } from "../components.ts";
import type { Services } from "../services.ts";
import { clusterMetrics } from "./cluster-metrics.ts";
import { keyspaceMetrics } from "./keyspace-metrics.ts";
import { processMetrics } from "./process-metrics.ts";
import { ElectionCounter, raftMetrics } from "./raft-metrics.ts";
import { receiptMetrics } from "./receipt-metrics.ts";
import { requestMetrics } from "./request-metrics.ts";
import { storageMetrics } from "./storage-metrics.ts";
import { transactionMetrics } from "./transaction-metrics.ts";

export interface Scrape {
  readonly contentType: string;
  readonly text: string;
}

/** A scrape takes several short turns of the event loop, so that requests are served in between. */
const REPLICAS_PER_TURN = 256;

export class Metrics {
  readonly #elections = new ElectionCounter();

  async scrape(services: Services, components: Components): Promise<Scrape> {
    const nextTurn = () => new Promise<void>((resolve) => services.env.clock.timer(0, resolve));
    const { host, membership } = components;
    const groups: ShardStatus[] = [];
    for (const shard of [...host.replicas]) {
      // A replica may have been removed between two turns.
      if (host.group(shard.group) !== shard) continue;
      if (groups.push(shard.status()) % REPLICAS_PER_TURN === 0) await nextTurn();
    }
    const status = components.status(groups);
    const up = new Set([status, ...status.peers].map(({ id }) => id).filter(services.peerEvents.isUp));
    const isUp = (node: NodeId): boolean => up.has(node);
    const registry = new Registry();
    for (const read of [
      () => storageMetrics(status, components),
      () => [...processMetrics(status, services, components), ...requestMetrics(status, services)],
      () => [...keyspaceMetrics(status), ...receiptMetrics(host, services.stats.returns)],
      () => clusterMetrics(status, membership, isUp),
      () => raftMetrics(status, membership, isUp, this.#elections),
      () => transactionMetrics(status, components.coordinator.stats),
    ]) {
      for (const metric of read()) registry.registerMetric({ name: metric.name, get: () => metric });
      await nextTurn();
    }
    return { contentType: registry.contentType, text: await registry.metrics() };
  }
}
