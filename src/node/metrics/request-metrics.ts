import type { NodeStatus } from "../../../protocol/messages.ts";
import type { Services } from "../services.ts";
import { counter, gauge, histogram, type Metric } from "./metric.ts";

export function requestMetrics({ queues, requests }: NodeStatus, { server, stats }: Services): Metric[] {
  const commands = server.commandCounts;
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
    counter(
      "flotilla_redis_commands_total",
      "Redis commands executed.",
      commands.map(([command, { calls }]) => [{ command }, calls]),
    ),
    counter(
      "flotilla_redis_command_errors_total",
      "Redis commands that failed or were rejected.",
      commands.map(([command, { failed, rejected }]) => [{ command }, failed + rejected]),
    ),
    counter(
      "flotilla_redis_command_seconds_total",
      "Time that Redis commands took, including forwarding.",
      commands.map(([command, { microseconds }]) => [{ command }, microseconds / 1e6]),
    ),
    counter(
      "flotilla_expired_keys_total",
      "Expired keys that the node's replicas have deleted. Each replica counts them, so do not sum over nodes.",
      server.keyEvents.expiredKeys,
    ),
    gauge(
      "flotilla_connections",
      "Open connections of clients and peers on the main port.",
      requests.connections,
    ),
    gauge(
      "flotilla_connections_waiting_to_write",
      "Connections that the node does not read from, because too many writes are in flight.",
      server.waitingWriters,
    ),
    gauge(
      "flotilla_queue_usage_ratio",
      "How full a queue is; at 1 the node refuses or drops work.",
      queues.map(({ name, used, max }) => [{ queue: name }, used / max]),
    ),
  ];
}
