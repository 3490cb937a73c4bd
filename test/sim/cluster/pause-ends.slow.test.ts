/**
 * A pause begins before its work. It ends when its work makes no progress, so that it does not stop the
 * timeouts of a failure.
 */
import { expect, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { keyIn, type Words } from "../world/several-groups.ts";
import { ask, type Busy, type Layout, startBusy } from "./busy-cluster.ts";

const KIB = 1024;
const VALUE = "v".repeat(512 * KIB);
const large = (shard = 0): Words => ["SET", keyIn(shard, "large"), VALUE];
const SIZES = { server: { largeBytes: 256 * KIB }, log: { segmentBytes: 64 * KIB, cacheBytes: 64 * KIB } };

function start(name: string, layout: Layout = {}): Promise<Busy> {
  return startBusy(name, { costFactor: 0, sizes: SIZES, ...layout });
}

/** Resolves to the reply, and to the seconds that it took. */
async function call(busy: Busy, command: Words) {
  const [connection] = await busy.connect(1);
  const sentMs = busy.clock.nowMs();
  const [reply] = await busy.finish(ask(connection!, [command], 300_000));
  return { reply, seconds: (busy.clock.nowMs() - sentMs) / 1000 };
}

/** The nodes that pause, or whose pause another node excuses, at any time in the next `durationMs`. */
async function pausing({ cluster, clock }: Busy, durationMs: number): Promise<string[]> {
  const found = new Set<string>();
  for (const endMs = clock.nowMs() + durationMs; clock.nowMs() < endMs; await cluster.wait(200)) {
    for (const { name, components } of cluster.machines) {
      if (components?.host.time.pauses.isPausing) found.add(name);
      for (const other of cluster.machines)
        if (components?.host.time.pauses.excuses(nodeId(other.name))) found.add(other.name);
    }
  }
  return [...found].sort();
}

test("a large write that fills a follower's disk does not delay later errors", async () => {
  const busy = await start("filled", { redisOutage: "errors" });
  const [, n2, n3] = busy.cluster.machines;
  n3.limitDisk(100 * KIB);
  expect((await call(busy, large())).reply).toBe("OK");
  await busy.cluster.wait(3000);
  expect(n3.components!.host.disk.readOnlyReason).toContain("full");
  expect(await pausing(busy, 3000)).toEqual([]);
  n2.end("killed");
  const { reply, seconds } = await call(busy, ["INCR", keyIn(0, "count")]);
  expect([reply, seconds < 11]).toEqual([expect.stringMatching(/^TIMEOUT/), true]);
  n3.limitDisk(undefined);
  expect((await call(busy, ["STRLEN", keyIn(0, "large")])).reply).toBe(`${VALUE.length}`);
});

test("a follower with a full disk does not get a large entry again and again", async () => {
  const busy = await start("refused", { groups: 4 });
  const [, , n3] = busy.cluster.machines;
  n3.limitDisk(0);
  await call(busy, ["SET", keyIn(1, "filler"), "f".repeat(200 * KIB)]);
  await busy.cluster.until(() => n3.components!.host.disk.readOnlyReason);
  expect((await call(busy, large())).reply).toBe("OK");
  await busy.cluster.wait(3000);
  expect(await pausing(busy, 5000)).toEqual([]);
  n3.limitDisk(undefined);
  const { appliedIndex } = busy.cluster.replicaOn(busy.entry, 0)!;
  await busy.cluster.until(() => busy.cluster.replicaOn(n3, 0)!.appliedIndex >= appliedIndex);
});

test("a follower with a full disk does not get a large part of a snapshot again and again", async () => {
  const sizes = { ...SIZES, logBytesMax: 128 * KIB, engine: { memtableBytes: 64 * KIB } };
  const busy = await start("snapshot", { sizes });
  const { cluster } = busy;
  const [n1, , n3] = cluster.machines;
  n3.fillTables(true);
  await call(busy, ["SET", keyIn(3, "filler"), "f".repeat(100 * KIB)]);
  await cluster.until(() => n3.components!.host.disk.readOnlyReason);
  const release = cluster.stall(0, (from, to) => from === n3.name || to === n3.name);
  for (let i = 0; i < 4; i++) await call(busy, large());
  const logOn = (machine: typeof n1) => machine.describe(shardId(0), 0)!;
  await cluster.until(() => logOn(n1).firstIndex > logOn(n3).lastIndex + 1);
  release();
  cluster.network.breakConnections(n1.name, n3.name, "both");
  await cluster.wait(3000);
  expect(await pausing(busy, 10_000)).toEqual([]);
  n3.fillTables(false);
  const { appliedIndex } = cluster.replicaOn(n1, 0)!;
  await cluster.until(() => cluster.replicaOn(n3, 0)!.appliedIndex >= appliedIndex);
});

/**
 * Lets each read of a large entry from the log of `machine` block it for 3 s. Returns the list of those
 * reads.
 */
function slowLargeReads(machine: SimulatedMachine): number[] {
  const reads: number[] = [];
  machine.onRead = (path, bytes) => {
    if (!path.includes("raft-log") || bytes < VALUE.length) return;
    reads.push(bytes);
    machine.process!.spend(3000);
  };
  return reads;
}

test("a leader announces a pause before it reads a large entry for a follower, and reads it once", async () => {
  const busy = await start("cold entry", { costFactor: 1 });
  const { cluster } = busy;
  const [n1, , n3] = cluster.machines;
  n3.limitDisk(0);
  await call(busy, ["SET", keyIn(1, "filler"), "f".repeat(200 * KIB)]);
  await cluster.until(() => n3.components!.host.disk.readOnlyReason);
  await call(busy, large());
  for (let i = 0; i < 3; i++) await call(busy, ["SET", keyIn(1, "filler"), "f".repeat(60 * KIB)]);
  await cluster.wait(3000);
  const reads = slowLargeReads(n1);
  n3.limitDisk(undefined);
  const { appliedIndex } = cluster.replicaOn(n1, 0)!;
  await cluster.until(() => cluster.replicaOn(n3, 0)!.appliedIndex >= appliedIndex);
  busy.expectNoElection();
  expect(reads).toHaveLength(1);
});

test("a leader does not read a large entry for the probe after a lost connection", async () => {
  const busy = await start("probes", { costFactor: 1 });
  const { cluster } = busy;
  const [n1, , n3] = cluster.machines;
  const release = cluster.stall(0, (from, to) => from === n3.name || to === n3.name);
  cluster.network.breakConnections(n1.name, n3.name, "both");
  await call(busy, large());
  for (let i = 0; i < 3; i++) await call(busy, ["SET", keyIn(1, "filler"), "f".repeat(60 * KIB)]);
  await cluster.wait(3000);
  const reads = slowLargeReads(n1);
  release();
  const { appliedIndex } = cluster.replicaOn(n1, 0)!;
  await cluster.until(() => cluster.replicaOn(n3, 0)!.appliedIndex >= appliedIndex);
  expect(reads).toHaveLength(1);
  busy.expectNoElection();
});
