/** What the probes, the metrics and `doctor` say while nodes fail, join and leave. */
import { expect, test } from "bun:test";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { Monitor, withMonitoredCluster } from "../support/monitored-cluster.ts";
import { NodeProcess } from "../support/node-process.ts";
import { rounds } from "../support/rounds.ts";
import { Ballast, canMount } from "../support/small-disk.ts";

const LARGE = "v".repeat(256 * 1024);

test("a restarted node is ready only when it has applied the writes that it missed", async () => {
  await withMonitoredCluster({ shards: 2 }, async (cluster, monitors) => {
    const client = await cluster.connect();
    for (const [at, node] of cluster.nodes.slice(0, rounds(1, 3)).entries()) {
      await node.kill("SIGTERM");
      for (let key = 0; key < 48; key++) await client.put(`key${key}`, LARGE);
      const { shards } = await cluster.untilServing();
      await node.start();
      const own = await eventually("the node is ready", async () => {
        const status = await client.status({ scope: "node", address: node.address });
        return status.readiness!.isReady && status.shards;
      });
      for (const { shard, commitIndex } of shards)
        expect(own[shard + 1]!.appliedIndex).toBeGreaterThanOrEqual(commitIndex);
      expect(await monitors[at]!.probe("/readyz")).toBe("200 ready");
    }
  });
});

test("one dead node is a warning, and a lost majority is critical", async () => {
  await withMonitoredCluster({ shards: 4 }, async (cluster, [first]) => {
    const doctor = (...args: string[]) => cli([cluster.node("n1").address], "doctor", ...args);
    await cluster.node("n3").kill();
    await eventually(
      "doctor reports the missing replicas",
      async () => {
        const { code, output } = await doctor();
        return code === 1 && /n3: does not respond.*4 of 12 replicas missing/s.test(output);
      },
      { intervalMs: 500 },
    );
    expect(await first.samples()).toMatchObject({
      ready: 1,
      'peer_up{peer="n3"}': 0,
      shards_without_majority: 0,
    });

    await cluster.node("n2").kill();
    await first.untilReadiness("503 the node reaches no majority");
    expect(await first.probe("/livez")).toBe("200 ok");
    expect(await first.samples()).toMatchObject({
      ready: 0,
      shards_without_majority: 4,
      raft_groups_without_leader: 5,
    });
    const { code, output } = await doctor("--json");
    expect(code).toBe(2);
    expect(JSON.parse(output).checks[1]).toMatchObject({
      name: "redundancy",
      findings: [{ severity: "critical", remedy: expect.stringContaining("Start n2, n3") }],
    });

    await cluster.node("n1").kill();
    await cluster.node("n1").start();
    expect(await first.probe("/readyz")).toStartWith("503");
    expect(await first.samples()).toMatchObject({ shards_without_majority: 4 });
    await cluster.node("n2").start();
    await first.untilReadiness("200");
  });
});

test("in an idle cluster, only a node that is silently cut off becomes unready", async () => {
  await withMonitoredCluster(
    { shards: 1, proxies: "links", flags: ["--idle-ms", "500"] },
    async (cluster, monitors) => {
      // Longer than the grace period, in ticks of 50 ms.
      await eventually(
        "the groups have been quiescent for long",
        async () => (await monitors[0].samples()).event_loop_delay_seconds_count! > 150,
        { intervalMs: 500 },
      );
      for (const monitor of monitors) expect(await monitor.probe("/readyz")).toBe("200 ready");
      const leader = await cluster.busiestLeader();
      const isolated = monitors[cluster.nodes.indexOf(leader)]!;
      cluster.isolate(leader, "stall");
      await isolated.untilReadiness("503");
      for (const monitor of monitors)
        if (monitor !== isolated) expect(await monitor.probe("/readyz")).toBe("200 ready");
      cluster.rejoin(leader);
      await isolated.untilReadiness("200");
    },
  );
});

test("a joining node is live before it is admitted, and nodes stay ready while shards move", async () => {
  await withMonitoredCluster({ shards: 4 }, async (cluster, monitors) => {
    const members = cluster.nodes;
    const fourth = new Monitor(freePorts(1)[0]!);
    for (const node of members) node.pause();
    const started = cluster.joiner("n4", "--http-port", String(fourth.port)).start();
    await fourth.untilReadiness("503 the node is starting");
    expect(await fourth.probe("/livez")).toBe("200 ok");
    for (const node of members) node.resume();
    await started;
    const all = [...monitors, fourth];
    for (const monitor of all) await monitor.untilReadiness("200");
    const drained = cli(cluster.addresses(), "drain", "n1", "--yes");
    const seen = new Set<string>();
    await eventually("n1 holds no shards", async () => {
      for (const monitor of all) seen.add(await monitor.probe("/readyz"));
      return (await monitors[0].samples()).raft_groups === 1;
    });
    expect([(await drained).code, ...seen]).toEqual([0, "200 ready"]);
  });
});

test.skipIf(!canMount())("a node is not ready while its disk is full", async () => {
  const monitor = new Monitor(freePorts(1)[0]!);
  const bytes = 96 * 1024 * 1024;
  await withCluster(
    { nodes: 1, shards: 1, diskBytes: { n1: bytes }, flags: ["--http-port", String(monitor.port)] },
    async (cluster) => {
      const client = await cluster.connect({ requestTimeoutMs: 1_000 });
      const { pid, dataDirectory } = cluster.node("n1");
      const ballast = new Ballast(pid, dataDirectory);
      ballast.fill();
      expect(await monitor.samples()).toMatchObject({ disk_free_bytes: 0, disk_size_bytes: bytes });
      await eventually("the node is not ready", async () => {
        await Promise.allSettled([client.put("key", LARGE)]);
        return (await monitor.probe("/readyz")).startsWith("503 the node accepts no writes");
      });
      ballast.remove();
      await monitor.untilReadiness("200");
    },
  );
});

test("the successor of a dead node is ready only with its replicas, and a spare is ready without any", async () => {
  await withCluster({ shards: "default", flags: ["--move-mib-per-second", "4"] }, async (cluster) => {
    const client = await cluster.connect();
    for (let key = 0; key < 32; key++) await client.put(`key${key}`, LARGE);
    await cluster.node("n3").kill();
    expect(await votersOnceReady(cluster, cluster.joiner("n4", "--replaces", "n3"))).toEqual([
      "n1",
      "n2",
      "n4",
    ]);
    expect(await votersOnceReady(cluster, cluster.joiner("n5"))).toEqual(["n1", "n2", "n4"]);
  });
});

test("a new node at the address of a dead, removed one is ready only with its replicas", async () => {
  await withCluster({ shards: "default", flags: ["--move-mib-per-second", "4"] }, async (cluster) => {
    const client = await cluster.connect();
    for (let key = 0; key < 32; key++) await client.put(`key${key}`, LARGE);
    const [n1, n3] = [cluster.node("n1"), cluster.node("n3")];
    await n3.kill();
    expect(await cli([n1.address], "remove", "n3", "--yes")).toMatchObject({ code: 0 });
    const n4 = new NodeProcess("n4", n3.port, ["--data", `${n3.dataDirectory}-next`, "--join", n1.address]);
    cluster.nodes = [...cluster.nodes, n4];
    expect(await votersOnceReady(cluster, n4)).toEqual(["n1", "n2", "n4"]);
  });
});

test("in a cluster of two, a former successor is ready while the other node is being replaced", async () => {
  await withCluster({ nodes: 2, shards: "default" }, async (cluster) => {
    const n3 = cluster.joiner("n3", "--replaces", "n2");
    await n3.start();
    expect(await cli([cluster.node("n1").address], "replace", "n2", "n3", "--wait", "--yes")).toMatchObject({
      code: 0,
    });
    await cluster.node("n2").kill();
    // With this id, the new node becomes the only voter of the system group.
    await votersOnceReady(cluster, cluster.joiner("n1b", "--replaces", "n1"));
    await n3.kill("SIGTERM");
    expect(await votersOnceReady(cluster, n3)).toContain("n3");
  });
});

/** Starts the node, and returns the voters of the only group as soon as the node is ready. */
async function votersOnceReady(cluster: TestCluster, node: NodeProcess): Promise<readonly string[]> {
  await node.start();
  const client = await cluster.connect({ addresses: [cluster.node("n1").address] });
  const statusOf = ({ address }: NodeProcess) => client.status({ scope: "node", address });
  await eventually(`${node.id} is ready`, async () => (await statusOf(node)).readiness!.isReady);
  return (await statusOf(cluster.node("n1"))).shards[1]!.voters;
}
