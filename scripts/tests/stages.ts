/**
 * Which test files run when. `.ci/run` runs the stages `quick` and `smoke` for every change. `.ci/nightly`
 * runs `quick`, and `long` with its variants `balanced` and `compiled` (`scripts/nightly/checks.ts`).
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../test/house/source-files.ts";
import { TIMING_LANE } from "../../test/support/lanes.ts";
import { isSlow } from "./parts.ts";

/** Each promise of the README, and the test that checks it with real processes for every change. */
const PROMISES = {
  "no acknowledged write is lost, and every later read sees it": "test/e2e/faults.slow.test.ts",
  "a node with a damaged table repairs itself": "test/e2e/demo.slow.test.ts",
  "Redis' data types and transactions": "test/e2e/redis-replies.slow.test.ts",
  "Lua scripts": "test/e2e/redis-scripts.test.ts",
  "pub/sub, and any Redis client on any node": "test/e2e/redis.test.ts",
  "Sentinel clients switch to another node": "test/e2e/redis-sentinel.slow.test.ts",
  "Cluster clients switch to another node": "test/e2e/redis-cluster.slow.test.ts",
  "short stalls cause no election": "test/e2e/stalls.slow.test.ts",
  "one command starts three nodes, and Ctrl-C stops them": "test/e2e/process.slow.test.ts",
  "the web console and the tour show a failover": "test/console/demo.slow.test.ts",
  "the command line": "test/e2e/cli.slow.test.ts",
  "the prompt": "test/e2e/prompt.test.ts",
  "the HTTP API": "test/e2e/http.test.ts",
  "the checklist migrates an application from Redis": "test/e2e/checklist.slow.test.ts",
  "the data may be larger than memory": "test/e2e/larger-than-memory.slow.test.ts",
  "nodes join and leave without downtime": "test/e2e/elastic.slow.test.ts",
  "JSON documents and Bloom filters": "test/e2e/documents-and-filters.slow.test.ts",
  search: "test/e2e/search-example.slow.test.ts",
  "a cache with a size limit beside durable data": "test/e2e/cache.slow.test.ts",
  "Sidekiq, Celery and RQ": "bench/queues/queues.slow.test.ts",
  "redelivery of popped jobs": "test/e2e/redelivery.slow.test.ts",
  "named keyspaces": "test/e2e/keyspaces.slow.test.ts",
  "a keyspace stays available when most nodes are down": "test/e2e/keyspace-without-majority.slow.test.ts",
  "locks, conditional transactions and watches": "test/e2e/coordination.slow.test.ts",
  TLS: "test/e2e/tls.slow.test.ts",
  users: "test/e2e/users.slow.test.ts",
  "point-in-time restore": "test/e2e/point-in-time.slow.test.ts",
  "Prometheus metrics": "test/e2e/monitoring.test.ts",
  "the example of the client library": "test/e2e/documentation.test.ts",
};

/** The files and folders whose long tests run for every change. */
export const SMOKE = [
  "test/package/",
  "test/compatibility/stored-data.slow.test.ts",
  "test/compatibility/upgrade.slow.test.ts",
  "test/compatibility/rolling-upgrade.slow.test.ts",
  "test/e2e/overload.slow.test.ts",
  "test/e2e/verify.slow.test.ts",
  "test/sim/cluster/long-steps.slow.test.ts",
  "test/sim/cluster/stalls.slow.test.ts",
  "test/sim/documents.slow.test.ts",
  "test/sim/runs.slow.test.ts",
  ...Object.values(PROMISES),
];

interface Stage {
  readonly has: (file: string) => boolean;
  /** Additions to the environment of the tests. */
  readonly variables?: Readonly<Record<string, string>>;
}

/** Matches the text of tests whose inputs depend on the seed or on a number of rounds. */
const SEEDED = /testSeed|fast-check|like-redis|rounds\.ts/;

/** Match the text of tests that run scripts, and of those that run real libraries or all script cases. */
const SCRIPTS = /"EVAL(SHA)?"|scriptHost|redis-cases\.ts/;
const LIBRARIES = /\/entry-ports\.ts|from "bullmq"|\/libraries\.ts|redis-cases\.ts/;

export const STAGES: Readonly<Record<string, Stage>> = {
  quick: { has: (file) => !isSlow(file) },
  long: { has: isSlow },
  smoke: { has: (file) => isSlow(file) && isIn(file, SMOKE) },
  // Many quick tests get the seed only through their nodes in memory.
  seeded: {
    has: (file) => !isSlow(file) || SEEDED.test(readFileSync(join(ROOT, file), "utf8")),
    variables: { FLOTILLA_TEST_NIGHTLY: "1" },
  },
  balanced: {
    has: (file) => readFileSync(join(ROOT, file), "utf8").includes("/entry-ports.ts"),
    variables: { FLOTILLA_TEST_BALANCED: "1" },
  },
  compiled: {
    has: (file) =>
      !isIn(file, [...TIMING_LANE, "test/compatibility/"]) &&
      (isSlow(file) ? LIBRARIES : SCRIPTS).test(readFileSync(join(ROOT, file), "utf8")),
    variables: { FLOTILLA_NODE_COMPILE_SCRIPTS: "always" },
  },
  all: { has: () => true },
};

/** The paths of all test files, from the root of the repository. */
export function testFiles(): string[] {
  const folders = readdirSync(ROOT).filter((name) => !/\.|^(build|data|dist|node_modules)$/.test(name));
  return [...new Bun.Glob(`{${folders}}/**/*.test.ts`).scanSync(ROOT)];
}

function isIn(file: string, paths: readonly string[]): boolean {
  return paths.some((path) => file.startsWith(path));
}
