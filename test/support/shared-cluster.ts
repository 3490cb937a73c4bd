import { afterAll, beforeAll } from "bun:test";
import { type ClusterSpec, type TestCluster, withCluster } from "./cluster.ts";

/**
 * Starts one cluster for all tests of the calling file, and returns a function that gives it to running
 * tests. The tests must leave the cluster as they found it. A cluster per test would cost seconds.
 */
export function sharedCluster(spec: ClusterSpec): () => TestCluster {
  const over = Promise.withResolvers<void>();
  let running: Promise<void>;
  let shared: TestCluster;
  beforeAll(async () => {
    const started = Promise.withResolvers<void>();
    running = withCluster(spec, async (cluster) => {
      shared = cluster;
      started.resolve();
      await over.promise;
    });
    await Promise.race([started.promise, running]);
  });
  afterAll(async () => {
    over.resolve();
    await running;
  });
  return () => shared;
}
