import type { NodeStatus } from "../../protocol/messages.ts";
import { bytes } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

export function* checkIndexes({ id, search }: NodeStatus): Iterable<Finding> {
  if (search === undefined) return;
  if (search.building > 0)
    yield finding(
      "note",
      id,
      "the node is building search indexes",
      "Searches wait for the builds of their groups' leaders. FT.INFO shows their progress. Restart no node until the builds have finished.",
    );
  if (search.missingBytes === 0) return;
  yield finding(
    "warning",
    id,
    `the search indexes need about ${bytes(search.missingBytes)} more than the ${bytes(search.bytes)} that they have`,
    "Results stay complete, but each search reads the documents that are not indexed. Give the node more memory (--memory-mib), add nodes, or drop an index. FT.INFO shows which ones do not fit.",
  );
}
