/**
 * Each test file is in one of two lanes.
 *
 * - Tests of function run in parallel. Their nodes and clients get timeouts that a busy machine does not
 *   reach.
 * - Tests of timing run alone, and their nodes and clients keep the shipped defaults.
 *
 * The runner and the helpers both read `TIMING_LANE`, so the schedule and the timeouts of a file always
 * agree.
 */
import { join, relative } from "node:path";

/**
 * Long tests that wait for a timeout or for the detection of a silent node, or check that none occurs, and
 * those that type the manual's commands, with their default timeouts.
 */
export const TIMING_LANE: readonly string[] = [
  "bench/network/transfers.slow.test.ts",
  "bench/overload/loads.slow.test.ts",
  "test/console/cluster.slow.test.ts",
  "test/console/demo.slow.test.ts",
  "test/deploy/deploy.slow.test.ts",
  "test/e2e/checklist.slow.test.ts",
  "test/e2e/client-cache.slow.test.ts",
  "test/e2e/coordination.slow.test.ts",
  "test/e2e/demo-server.slow.test.ts",
  "test/e2e/demo.slow.test.ts",
  "test/e2e/deposed-leader.slow.test.ts",
  "test/e2e/faults.slow.test.ts",
  "test/e2e/hostile-clients.slow.test.ts",
  "test/e2e/import-export-faults.slow.test.ts",
  "test/e2e/large-values.slow.test.ts",
  "test/e2e/leaderless-faults.slow.test.ts",
  "test/e2e/long-steps.slow.test.ts",
  "test/e2e/members.slow.test.ts",
  "test/e2e/partitions.slow.test.ts",
  "test/e2e/readiness.slow.test.ts",
  "test/e2e/recovery.slow.test.ts",
  "test/e2e/redis-busy-leader.slow.test.ts",
  "test/e2e/redis-cluster.slow.test.ts",
  "test/e2e/redis-partial-writes.slow.test.ts",
  "test/e2e/redis-sentinel.slow.test.ts",
  "test/e2e/stalls.slow.test.ts",
  "test/e2e/work-limits.slow.test.ts",
];

const REQUEST_MS = 30_000;

const PATIENT = {
  /** Every release accepts these flags. A longer election timeout would need a longer `--idle-ms` there. */
  flags: ["--election-timeout-ms", "2000", "--request-timeout-ms", String(REQUEST_MS)],
  /**
   * The election timeout can be short, because the nodes of one process stall together and count it in ticks.
   * A longer one delays the start of each cluster.
   */
  memoryNode: { electionTimeoutMs: 1000, requestTimeoutMs: REQUEST_MS },
  client: { requestTimeoutMs: REQUEST_MS, silenceMs: REQUEST_MS },
} as const;

const SHIPPED = { flags: [], memoryNode: {}, client: {} } as const;

/**
 * The timeouts for the test file that is running. Benchmarks use the same helpers, and get the shipped
 * defaults.
 */
export function laneTimeouts(): typeof PATIENT | typeof SHIPPED {
  const file = relative(join(import.meta.dir, "../.."), Bun.main);
  return file.endsWith(".test.ts") && !TIMING_LANE.includes(file) ? PATIENT : SHIPPED;
}
