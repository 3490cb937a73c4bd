import type { NodeStatus } from "../../../protocol/messages.ts";
import type { CoordinatorStats } from "../../coordinator/dependencies.ts";
import { STALLED_MS } from "../../health/transactions.ts";
import { counter, gauge, type Metric, seconds } from "./metric.ts";

export function transactionMetrics({ shards, transactions }: NodeStatus, stats: CoordinatorStats): Metric[] {
  const led = new Set(shards.filter(({ role }) => role === "leader").map(({ shard }) => shard));
  const locks = transactions?.locks.filter(({ shard }) => led.has(shard)) ?? [];
  const coordinator = transactions?.coordinator;
  return [
    gauge(
      "flotilla_locks",
      "Locks of transactions across groups in the groups that the node leads.",
      locks.reduce((sum, { count }) => sum + count, 0),
    ),
    gauge(
      "flotilla_lock_age_seconds",
      "Age of the oldest of these locks; 0: there are none.",
      seconds(Math.max(0, ...locks.map(({ ageMs }) => ageMs))),
    ),
    gauge(
      "flotilla_lock_waiting_requests",
      "Requests that wait for these locks.",
      locks.reduce((sum, { waiting }) => sum + waiting, 0),
    ),
    gauge(
      "flotilla_coordinator",
      "1 if the node coordinates transactions across groups.",
      coordinator !== undefined,
    ),
    gauge(
      "flotilla_coordinator_waiting_requests",
      "Requests across groups that have no response yet.",
      coordinator?.waiting ?? 0,
    ),
    gauge(
      "flotilla_coordinator_awaited_shards",
      "Shards that have not acknowledged the end of a batch for a second.",
      coordinator?.awaited.filter(({ ageMs }) => ageMs >= STALLED_MS).length ?? 0,
    ),
    counter(
      "flotilla_coordinator_batches_total",
      "Batches that the node has committed as the coordinator.",
      stats.batches,
    ),
    counter(
      "flotilla_coordinator_steps_total",
      "Commands, scripts and transactions in these batches.",
      stats.steps,
    ),
    counter(
      "flotilla_coordinator_rounds_total",
      "Rounds in which batches have locked or fetched keys.",
      stats.rounds,
    ),
    counter(
      "flotilla_coordinator_runs_total",
      "Executions of requests, including those that were repeated with more keys.",
      stats.runs,
    ),
    counter(
      "flotilla_coordinator_aborts_total",
      "Batches that have ended without a confirmed commit.",
      stats.aborts,
    ),
  ];
}
