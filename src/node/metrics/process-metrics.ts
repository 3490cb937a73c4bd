import { by, counter, gauge, histogram, type Metric, seconds } from "./metric.ts";

export const PROCESS_METRICS: readonly Metric[] = [
  gauge(
    "flotilla_node_info",
    "Always 1. The labels identify the node.",
    by(["node_id", "cluster_id", "version"], ({ status: { id, clusterId, version } }) => [
      [{ node_id: id, cluster_id: clusterId, version }, 1],
    ]),
  ),
  gauge(
    "flotilla_ready",
    "1 if /readyz reports the node as ready.",
    ({ status }) => status.readiness.isReady,
  ),
  gauge("flotilla_start_time_seconds", "When the node started, in Unix time.", ({ services }) =>
    seconds(services.startedAtMs),
  ),
  counter("flotilla_cpu_seconds_total", "CPU time of all threads of the node.", ({ services }) =>
    services.env.usage?.cpuSeconds(),
  ),
  gauge(
    "flotilla_memory_resident_bytes",
    "Resident memory of the node.",
    ({ status }) => status.memory.residentBytes,
  ),
  gauge("flotilla_memory_heap_bytes", "JavaScript heap in use.", ({ status }) => status.memory.heapBytes),
  gauge(
    "flotilla_memory_share_bytes",
    "How the node divides its memory. The share `account` is what all clients together may hold.",
    by(["share"], ({ status }) =>
      Object.entries(status.memory.shares ?? {}).map(([share, bytes]) => [{ share }, bytes]),
    ),
  ),
  gauge(
    "flotilla_memory_account_bytes",
    "Memory that clients hold.",
    by(["use"], ({ services }) =>
      Object.entries(services.memory.uses).map(([use, bytes]) => [{ use }, bytes]),
    ),
  ),
  gauge(
    "flotilla_memory_waiting",
    "Requests that wait for memory.",
    ({ services }) => services.memory.waiting,
  ),
  counter(
    "flotilla_memory_waits_total",
    "Times that a request had to wait for memory.",
    ({ services }) => services.memory.waits,
  ),
  counter(
    "flotilla_memory_disconnects_total",
    "Connections that the node has closed because it was short of memory.",
    ({ services }) => services.memory.disconnects,
  ),
  histogram(
    "flotilla_event_loop_delay_seconds",
    "How late the node's periodic timer ran. A long delay means that the node served no request for " +
      "that time.",
    ({ components }) => components.eventLoop.delays,
  ),
  gauge(
    "flotilla_clock_offset_seconds",
    "How far this node's wall clock is ahead of the cluster's time. The value is negative if the clock " +
      "is behind.",
    ({ status }) => seconds(status.clock.aheadMs),
  ),
  gauge(
    "flotilla_clock_wrong",
    "1 if this node's clock is so far off that the node uses the time of the other nodes instead.",
    ({ status }) => status.clock.isWrong,
  ),
  gauge(
    "flotilla_certificate_expiry_time_seconds",
    "When a certificate expires, in Unix time. Only a node with TLS reports this metric.",
    by(["certificate"], ({ status: { tls } }) => [
      [{ certificate: "node" }, seconds(tls?.expiresAtMs)],
      [{ certificate: "authority" }, seconds(tls?.authorityExpiresAtMs)],
    ]),
  ),
];
