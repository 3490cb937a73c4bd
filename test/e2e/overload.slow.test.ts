/** A cluster of real processes gets far more requests than it can handle, while other clients need little. */
import { expect, test } from "bun:test";
import { fileURLToPath } from "node:url";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { assertLinearizable } from "../support/linearizability.ts";
import { testSeed } from "../support/seed.ts";
import { startWorkload } from "../support/workload.ts";

const SEED = testSeed("overload");
const LOAD = fileURLToPath(new URL("../../bench/load.ts", import.meta.url));
const SHARDS = 8;
/**
 * Each client has one write of 8 KiB in flight, 64 MiB in all. A cluster on two cores handles about a tenth
 * of that per second.
 */
const CLIENTS = 8192;
const VALUE_BYTES = 8192;
/** Long enough for an unbounded queue to show in the memory. */
const OVERLOAD_MS_MIN = 4000;
/** The test ends the load long before this time. */
const SECONDS_MAX = 100;
/** A group with this many waiting writes has more than the other clients can cause. */
const BACKLOG = 20;
const WAIT_MS_MAX = 60_000;
const RESIDENT_BYTES_MAX = 2 ** 31;

test("an overloaded cluster keeps serving other clients, and empties its queues afterwards", async () => {
  await withCluster({ shards: SHARDS }, async (cluster) => {
    const others = await Promise.all(Array.from({ length: 4 }, () => cluster.connect()));
    const workload = startWorkload(others, { seed: SEED });
    let resident = 0;
    const backlogs = async (): Promise<number[]> => {
      resident = Math.max(resident, ...cluster.nodes.map((node) => node.residentBytes()));
      const { nodes } = await cluster.status();
      return nodes.map(
        ({ status }) => status?.queues.find(({ name }) => name === "waitingWrites")?.used ?? Number.NaN,
      );
    };
    const flags = [
      "--clients",
      CLIENTS,
      "--value-bytes",
      VALUE_BYTES,
      "--seconds",
      SECONDS_MAX,
      "--warmup",
      0,
    ];
    await using load = Bun.spawn(
      [process.execPath, LOAD, "--addr", cluster.addresses().join(), ...flags.map(String)],
      { stdout: "ignore", stderr: "ignore" },
    );
    const isOverloaded = async (): Promise<boolean> => (await backlogs()).some((used) => used > BACKLOG);
    await eventually("the cluster is overloaded", isOverloaded);
    // Each client may have one write in flight from before the overload.
    const goal = workload.acknowledged + others.length + 1;
    const endMs = performance.now() + OVERLOAD_MS_MIN;
    await eventually(
      "other clients write while the overload lasts",
      async () => {
        await backlogs();
        return workload.acknowledged >= goal && performance.now() > endMs;
      },
      { intervalMs: 100 },
    );
    expect(load.exitCode).toBeNull();
    load.kill("SIGKILL");
    console.log(`${(resident / 2 ** 20).toFixed(0)} MiB resident memory at most`);
    expect(resident).toBeLessThan(RESIDENT_BYTES_MAX);
    expect(cluster.nodes.every(({ isRunning }) => isRunning)).toBe(true);

    await workload.stop();
    await eventually("no write waits", async () => (await backlogs()).every((used) => used === 0), {
      intervalMs: 200,
    });
    const client = await cluster.connect({ requestTimeoutMs: WAIT_MS_MAX });
    await Promise.all(keyOfEachShard(SHARDS, "after").map((key) => client.put(key, "load")));
    await workload.readAll(client);
    assertLinearizable(workload.history);
  });
});
