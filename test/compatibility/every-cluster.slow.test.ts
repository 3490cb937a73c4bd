/** The clusters of all releases. The tests that run for every change open only some of them. */
import { test } from "bun:test";
import { expectToSurviveKills, STORED_CLUSTERS } from "./stored-clusters.ts";

test.each([...STORED_CLUSTERS])(
  "$name opens with equal replicas, takes writes, and survives SIGKILL around the rise of its level",
  expectToSurviveKills,
);
