import type { ReplicaHost } from "../../replica/replica-host.ts";
import { by, counter, gauge, type Metric, type Sources, seconds } from "./metric.ts";

const byReason = (field: "returned" | "dropped") =>
  by(["reason"], ({ services }: Sources) =>
    Object.entries(services.stats.returns[field]).map(([reason, count]) => [{ reason }, count]),
  );

export const RECEIPT_METRICS: readonly Metric[] = [
  gauge(
    "flotilla_receipts_open",
    "Receipts in the Raft groups that this node leads. A receipt records a blocking pop whose delivery " +
      "is not confirmed yet, and a large pop has several.",
    ({ components }) => openReceipts(components.host).count,
  ),
  gauge(
    "flotilla_receipt_age_seconds",
    "Age of the oldest open receipt in the Raft groups that this node leads, or 0 if there is none.",
    ({ components }) => seconds(openReceipts(components.host).ageMs),
  ),
  counter(
    "flotilla_redelivery_returned_total",
    "Undelivered elements that this node has put back as a leader. The reason is client_left, or " +
      "timeout if no confirmation came in time.",
    byReason("returned"),
  ),
  counter(
    "flotilla_redelivery_dropped_total",
    "Undelivered elements that this node could not put back. The reason is expired if their key had " +
      "expired, or wrong_type if it had another type.",
    byReason("dropped"),
  ),
];

function openReceipts({ replicas }: ReplicaHost): { readonly count: number; readonly ageMs: number } {
  let count = 0;
  let ageMs = 0;
  for (const replica of replicas) {
    const receipts = replica.isLeader ? replica.machine?.data.receipts : undefined;
    if (receipts?.oldest === undefined) continue;
    count += receipts.count;
    ageMs = Math.max(ageMs, replica.currentTime().clockMs - receipts.oldest.openedMs);
  }
  return { count, ageMs };
}
