/** Bulk data crosses a slow link once and at nearly its rate, while short messages pass it. */
import { describe, expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { testSeed } from "../../support/seed.ts";
import { DistantCluster, type Measurement } from "./distant-cluster.ts";

const SEED = testSeed("slow links");
const MB = 1_000_000;
/** A read at a follower crosses a busy link twice, behind the buffers of the kernel and of the link. */
const READ_MS_MAX = 500;

describe.each([20, 100])("at 40 ms and %d Mbit/s", (rate) => {
  /** `bytes` must cross each of `links` links. */
  function expectEfficient(measured: Measurement, bytes: number, links: number): void {
    expect(measured.problems).toEqual([]);
    expect(measured.elections).toBe(0);
    expect(measured.bytes / (links * bytes)).toBeWithin(1, 1.3);
    expect(measured.slowestReadMs).toBeLessThan(READ_MS_MAX);
    const leastMs = (8 * bytes) / (1000 * rate);
    expect(leastMs / measured.durationMs).toBeGreaterThan(0.8);
  }

  test("a write of 8 MB", async () => {
    const cluster = await DistantCluster.start(SEED, rate);
    const [n1, n2] = cluster.machines;
    expectEfficient(await cluster.measure([n1, n2], () => cluster.fill(1, 8 * MB, 1)), 8 * MB, 2);
  });

  test("50 writers of 100 KB", async () => {
    const cluster = await DistantCluster.start(SEED, rate);
    const [n1, n2] = cluster.machines;
    expectEfficient(await cluster.measure([n1, n2], () => cluster.fill(200, 100_000, 50)), 20 * MB, 2);
  });

  test.each([
    [2000, 10_000, 50],
    [3, 8 * MB, 1],
  ])("a follower returns after %d writes of %d bytes", async (count, bytes, writers) => {
    const cluster = await DistantCluster.start(SEED, rate);
    const [n1, n2, n3] = cluster.machines;
    n3.end("killed");
    await cluster.fill(count, bytes, writers);
    n3.boot();
    await cluster.clock.until(() => n3.status()?.peers.every(({ connected }) => connected) === true);
    expectEfficient(await cluster.measure([n1, n2], () => cluster.catchUp(n3)), count * bytes, 1);
  });

  test.each([
    ["log", 2, 8 * MB, 1],
    ["snapshot", 2, 8 * MB, 1],
    ["snapshot", 2000, 10_000, 50],
  ])("a node joins, and gets a %s with %d values of %d bytes", async (source, count, bytes, writers) => {
    const cluster = await DistantCluster.start(SEED, rate, source === "log");
    const [n1, n2, , n4] = cluster.machines;
    await cluster.fill(count, bytes, writers);
    await cluster.pass(3000);
    expect(n1.describe(shardId(0), 0)!.firstIndex > 1).toBe(source === "snapshot");
    n4.install();
    await cluster.clock.until(() => n4.describe(shardId(0), 0) !== undefined);
    expectEfficient(await cluster.measure([n1, n2], () => cluster.catchUp(n4)), count * bytes, 1);
  });

  test("a leaderless write of 8 MB", async () => {
    const cluster = await DistantCluster.start(SEED, rate);
    const [n1, n2] = cluster.machines;
    await cluster.administer((client) => client.createKeyspace("leaderless", { mode: "quorum" }));
    await cluster.pass(1000);
    const { id } = n1.components!.membership.metadata.keyspaces.live.at(-1)!;
    const measured = await cluster.measure([n1, n2], () => cluster.run(cluster.put(n1, "long", 8 * MB, id)));
    expectEfficient(measured, 8 * MB, 2);
  });

  test("two long reads at a follower", async () => {
    const cluster = await DistantCluster.start(SEED, rate);
    const [n1, n2] = cluster.machines;
    // Both responses must cross the link within the timeout of a request.
    const bytes = rate === 20 ? 5 * MB : 8 * MB;
    await cluster.fill(2, bytes, 1);
    const read = () => cluster.run(Promise.all([cluster.get(n2, "value0"), cluster.get(n2, "value1")]));
    expectEfficient(await cluster.measure([n1, n2], read), 2 * bytes, 1);
  });
});

test("at 4 Mbit/s, a part of a snapshot that takes seconds crosses the link once", async () => {
  // A longer value would be stored in several chunks, and sent in shorter parts.
  const bytes = 1.25 * MB;
  const cluster = await DistantCluster.start(SEED, 4, false);
  const [n1, n2, , n4] = cluster.machines;
  await cluster.fill(4, bytes, 1);
  await cluster.pass(3000);
  expect(n1.describe(shardId(0), 0)!.firstIndex).toBeGreaterThan(1);
  n4.install();
  await cluster.clock.until(() => n4.describe(shardId(0), 0) !== undefined);
  const measured = await cluster.measure([n1, n2], () => cluster.catchUp(n4));
  expect(measured.problems).toEqual([]);
  expect(measured.bytes / (4 * bytes)).toBeWithin(1, 1.3);
});
