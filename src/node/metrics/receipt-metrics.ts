import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { ReturnStats } from "../../replica/write/receipt-returns.ts";
import { counter, gauge, type Metric, seconds } from "./metric.ts";

/** Covers the groups that the node leads, so the sum over the nodes is that of the cluster. */
export function receiptMetrics({ replicas }: ReplicaHost, { returned, dropped }: ReturnStats): Metric[] {
  let count = 0;
  let ageMs = 0;
  for (const replica of replicas) {
    const receipts = replica.isLeader ? replica.machine?.data.receipts : undefined;
    if (receipts?.oldest === undefined) continue;
    count += receipts.count;
    ageMs = Math.max(ageMs, replica.currentTime().clockMs - receipts.oldest.openedMs);
  }
  const byReason = (counts: Readonly<Record<string, number>>) =>
    Object.entries(counts).map(([reason, value]) => [{ reason }, value] as const);
  return [
    gauge("flotilla_receipts_open", "Receipts of blocking pops in the groups that the node leads.", count),
    gauge(
      "flotilla_receipt_age_seconds",
      "Age of the oldest of these receipts; 0: there are none.",
      seconds(ageMs),
    ),
    counter(
      "flotilla_redelivery_returned_total",
      "Undelivered elements that the node has put back as a leader.",
      byReason(returned),
    ),
    counter(
      "flotilla_redelivery_dropped_total",
      "Undelivered elements that the node could not put back, because their key had expired or had another type.",
      byReason(dropped),
    ),
  ];
}
