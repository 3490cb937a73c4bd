/** A single node is a complete store at once. */
import { expect, test } from "bun:test";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { withCluster } from "../support/cluster.ts";
import { hasSchedstat } from "../support/prerequisites.ts";
import { loopCpuMs } from "../support/watched-command.ts";

/** The goal is one second, with more time for a slow processor. */
const SERVING_CPU_MS_MAX = 4000;
/** Longer than the test may take, so the node must not wait for an election. */
const FLAGS = [
  ...["--election-timeout-ms", "3600000", "--idle-ms", "3600000"],
  ...["--request-timeout-ms", "14400000", "--lost-after-ms", "14400000"],
];

test("a single node acknowledges a write soon after its start, and keeps it", async () => {
  await withCluster({ nodes: 1, flags: FLAGS }, async (cluster) => {
    const [node] = cluster.nodes as [(typeof cluster.nodes)[0]];
    const first = await cluster.connect();
    await first.put("kept", "by one");
    for (const signal of ["SIGTERM", "SIGKILL"] as const) {
      await node.kill(signal);
      const startedAt = performance.now();
      await node.start();
      const listensMs = performance.now() - startedAt;
      const client = await cluster.connect();
      await client.put("first", "write");
      const writesMs = performance.now() - startedAt;
      console.log(
        `alone: listens after ${listensMs.toFixed(0)} ms, first write acknowledged after ${writesMs.toFixed(0)} ms`,
      );
      if (hasSchedstat) expect(loopCpuMs(node)).toBeLessThan(SERVING_CPU_MS_MAX);
      expect(fromUtf8((await client.get("kept"))!)).toBe("by one");
    }
  });
});
