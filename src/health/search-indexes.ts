import type { NodeStatus } from "../../protocol/messages.ts";
import { bytes } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

export function* checkIndexes({ id, search }: NodeStatus): Iterable<Finding> {
  if (search === undefined || search.missingBytes === 0) return;
  yield finding(
    "warning",
    id,
    `the search indexes need about ${bytes(search.missingBytes)} more than the ${bytes(search.bytes)} that they have`,
    "Results stay complete, but each search reads the documents that are not indexed. Give the node more memory (--memory-mib), add nodes, or drop an index. FT.INFO shows which ones do not fit.",
  );
}
