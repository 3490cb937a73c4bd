import type { NodeStatus } from "../../../protocol/messages.ts";
import type { Components } from "../components.ts";
import type { Services } from "../services.ts";
import { counter, gauge, histogram, type Metric, seconds } from "./metric.ts";

export function processMetrics(
  status: NodeStatus,
  { env, startedAtMs }: Services,
  { eventLoop }: Components,
): Metric[] {
  const { clock, clusterId, id, memory, tls, version } = status;
  return [
    gauge("flotilla_node_info", "Always 1; the labels identify the node.", [
      [{ node_id: id, cluster_id: clusterId, version }, 1],
    ]),
    gauge("flotilla_ready", "1 if /readyz reports the node as ready.", status.readiness?.isReady),
    gauge("flotilla_start_time_seconds", "When the node started, in Unix time.", seconds(startedAtMs)),
    counter("flotilla_cpu_seconds_total", "CPU time of all threads.", env.usage?.cpuSeconds()),
    gauge("flotilla_memory_resident_bytes", "Resident memory.", memory.residentBytes),
    gauge("flotilla_memory_heap_bytes", "JavaScript heap in use.", memory.heapBytes),
    histogram("flotilla_event_loop_delay_seconds", "How late each Raft tick ran.", [[{}, eventLoop.delays]]),
    gauge(
      "flotilla_clock_offset_seconds",
      "How far the wall clock is ahead of the cluster's time.",
      seconds(clock?.aheadMs),
    ),
    gauge(
      "flotilla_clock_wrong",
      "1 if the node uses the other nodes' time instead of its own.",
      clock?.isWrong,
    ),
    gauge("flotilla_certificate_expiry_time_seconds", "When a certificate expires, in Unix time.", [
      [{ certificate: "node" }, seconds(tls?.expiresAtMs)],
      [{ certificate: "authority" }, seconds(tls?.authorityExpiresAtMs)],
    ]),
  ];
}
