import type { NodeStatus } from "../../../protocol/messages.ts";
import { STALLED_MS } from "../../health/transactions.ts";
import { counter, gauge, type Metric, type Sources, seconds } from "./metric.ts";

export const TRANSACTION_METRICS: readonly Metric<Pick<Sources, "status" | "components">>[] = [
  gauge(
    "flotilla_locks",
    "Locks that transactions across Raft groups hold in the groups that this node leads.",
    ({ status }) => locksOf(status).reduce((sum, { count }) => sum + count, 0),
  ),
  gauge(
    "flotilla_lock_age_seconds",
    "Age of the oldest lock of a transaction in the Raft groups that this node leads, or 0 if there is none.",
    ({ status }) => seconds(Math.max(0, ...locksOf(status).map(({ ageMs }) => ageMs))),
  ),
  gauge(
    "flotilla_lock_waiting_requests",
    "Requests that wait for the lock of a transaction in the Raft groups that this node leads.",
    ({ status }) => locksOf(status).reduce((sum, { waiting }) => sum + waiting, 0),
  ),
  gauge(
    "flotilla_coordinator",
    "1 if this node is the coordinator, which executes all requests whose keys belong to several Raft " +
      "groups.",
    ({ status }) => status.transactions?.coordinator !== undefined,
  ),
  gauge(
    "flotilla_coordinator_waiting_requests",
    "Requests that the coordinator has received and not answered yet.",
    ({ status }) => status.transactions?.coordinator?.waiting ?? 0,
  ),
  gauge(
    "flotilla_coordinator_awaited_shards",
    "Shards that have kept the coordinator waiting for a second or more to acknowledge the end of a batch.",
    ({ status }) =>
      status.transactions?.coordinator?.awaited.filter(({ ageMs }) => ageMs >= STALLED_MS).length ?? 0,
  ),
  counter(
    "flotilla_coordinator_batches_total",
    "Batches of requests that this node has committed as the coordinator.",
    ({ components }) => components.coordinator.stats.batches,
  ),
  counter(
    "flotilla_coordinator_steps_total",
    "Commands, scripts and transactions that this node has committed as the coordinator.",
    ({ components }) => components.coordinator.stats.steps,
  ),
  counter(
    "flotilla_coordinator_rounds_total",
    "Round trips in which the coordinator has locked or fetched the keys of a batch.",
    ({ components }) => components.coordinator.stats.rounds,
  ),
  counter(
    "flotilla_coordinator_runs_total",
    "Executions of requests by the coordinator. A request that needs further keys runs again, and " +
      "counts again.",
    ({ components }) => components.coordinator.stats.runs,
  ),
  counter(
    "flotilla_coordinator_aborts_total",
    "Batches of the coordinator that have ended without a confirmed commit.",
    ({ components }) => components.coordinator.stats.aborts,
  ),
];

/** The locks in the shards that the node leads. */
function locksOf({ shards, transactions }: NodeStatus): NonNullable<NodeStatus["transactions"]>["locks"] {
  const led = new Set(shards.filter(({ role }) => role === "leader").map(({ shard }) => shard));
  return transactions?.locks.filter(({ shard }) => led.has(shard)) ?? [];
}
