import type { NodeStatus } from "../../protocol/messages.ts";
import { counted } from "../lib/counted.ts";
import { type Finding, finding } from "./finding.ts";

export function* checkRedelivery({ id, failedReturns }: NodeStatus): Iterable<Finding> {
  if (failedReturns === undefined) return;
  yield finding(
    "warning",
    id,
    `the elements of ${counted(failedReturns, "undelivered pop")} cannot be returned to their key; they are kept, and the node keeps trying`,
    'The node logs the key and the reason as "cannot return undelivered elements". If the reason is a size limit, let workers empty that key.',
  );
}
