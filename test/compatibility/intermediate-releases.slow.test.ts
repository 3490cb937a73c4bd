/** The clusters that `stored-data.slow.test.ts` leaves out, because it runs for every change. */
import { test } from "bun:test";
import { expectToOpen, STORED_CLUSTERS } from "./stored-clusters.ts";

test.each(STORED_CLUSTERS.filter(({ isIntermediate }) => isIntermediate))(
  "the cluster $name opens with equal replicas, and takes writes",
  expectToOpen,
);
