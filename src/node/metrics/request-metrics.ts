import type { NodeStatus } from "../../../protocol/messages.ts";
import type { Services } from "../services.ts";
import { counter, gauge, histogram, type Metric } from "./metric.ts";

export function requestMetrics({ queues, requests }: NodeStatus, { stats }: Services): Metric[] {
  return [
    counter("flotilla_requests_total", "Requests that the node executed, from all protocols.", [
      [{ kind: "read" }, requests.reads],
      [{ kind: "write" }, requests.writes],
    ]),
    histogram(
      "flotilla_request_duration_seconds",
      "Time from a request's arrival at its shard to the response.",
      [
        [{ kind: "read" }, stats.readLatency.total],
        [{ kind: "write" }, stats.writeLatency.total],
      ],
    ),
    counter(
      "flotilla_request_errors_total",
      "Requests of the node's clients that ended with an error.",
      Object.entries(stats.clientErrors).map(([code, count]) => [{ code }, count]),
    ),
    gauge(
      "flotilla_connections",
      "Open connections of clients and peers on the main port.",
      requests.connections,
    ),
    gauge(
      "flotilla_queue_usage_ratio",
      "How full a queue is; at 1 the node refuses or drops work.",
      queues.map(({ name, used, max }) => [{ queue: name }, used / max]),
    ),
  ];
}
