import type { Services } from "../services.ts";
import { by, counter, gauge, histogram, type Metric, type Sources } from "./metric.ts";

const byCommand = (read: (count: Services["server"]["commandCounts"][number][1]) => number) =>
  by(["command"], ({ services }: Sources) =>
    services.server.commandCounts.map(([command, count]) => [{ command }, read(count)]),
  );

export const REQUEST_METRICS: readonly Metric[] = [
  counter(
    "flotilla_requests_total",
    "Requests of all protocols that this node has executed. A forwarded request counts at the node that" +
      " executes it.",
    by(["kind"], ({ status: { requests } }) => [
      [{ kind: "read" }, requests.reads],
      [{ kind: "write" }, requests.writes],
    ]),
  ),
  histogram(
    "flotilla_request_duration_seconds",
    "Time from a request's arrival at its shard to the response.",
    by(["kind"], ({ services: { stats } }) => [
      [{ kind: "read" }, stats.readLatency.total],
      [{ kind: "write" }, stats.writeLatency.total],
    ]),
  ),
  counter(
    "flotilla_request_errors_total",
    "Requests that ended with an error. An error counts at the node to which the client is connected.",
    by(["code"], ({ services }) =>
      Object.entries(services.stats.clientErrors).map(([code, count]) => [{ code }, count]),
    ),
  ),
  counter(
    "flotilla_redis_commands_total",
    "Redis commands that the clients of this node have run.",
    byCommand((it) => it.calls),
  ),
  counter(
    "flotilla_redis_command_errors_total",
    "Redis commands that failed or were rejected.",
    byCommand((it) => it.failed + it.rejected),
  ),
  counter(
    "flotilla_redis_command_seconds_total",
    "Time that Redis commands took, including forwarding.",
    byCommand((it) => it.microseconds / 1e6),
  ),
  counter(
    "flotilla_expired_keys_total",
    "Expired keys that this node's replicas have deleted. Each replica counts them, so do not sum over " +
      "the nodes.",
    ({ services }) => services.server.keyEvents.expiredKeys,
  ),
  gauge(
    "flotilla_connections",
    "Open connections of clients and peers on the main port.",
    ({ status }) => status.requests.connections,
  ),
  gauge(
    "flotilla_connections_waiting_to_write",
    "Connections from which the node has stopped reading, because too many writes are in flight.",
    ({ services }) => services.server.writes.waiting,
  ),
  gauge(
    "flotilla_queue_usage_ratio",
    "How full a queue is. At 1, the node refuses or drops work.",
    by(["queue"], ({ status }) => status.queues.map(({ name, used, max }) => [{ queue: name }, used / max])),
  ),
];
