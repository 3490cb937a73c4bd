/**
 * A cluster of the previous release is upgraded node by node under load, and downgraded before its last node.
 * Leader priorities make each version lead the other, so an accidental change of a message fails here.
 * `SEED` selects the order of the nodes, and the one that is killed.
 */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { THIS_LEVEL } from "../../protocol/feature-level.ts";
import type { Client } from "../../src/client/cluster-client.ts";
import { diagnose } from "../../src/health/health.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { Project } from "../package/runtimes.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { assertLinearizable } from "../support/linearizability.ts";
import { pace } from "../support/pace.ts";
import { rounds } from "../support/rounds.ts";
import { testSeed } from "../support/seed.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { startWorkload } from "../support/workload.ts";
import { exerciseRedis } from "./redis-exercise.ts";
import { ACCOUNTS, checkedBalances } from "./released-accounts.ts";
import { MAP_PORTS, ReleasedCluster, type StartOptions } from "./released-cluster.ts";
import { checkClusterData, unpackReleased } from "./released-data.ts";
import { releasedNodes } from "./released-nodes.ts";
import { restoredNode } from "./restored-node.ts";
import { runProgram } from "./run-program.ts";
import { expectEqualReplicas } from "./stored-clusters.ts";

const SHARDS = 64;
/** Keeps the clients from using all CPU time while a node restarts. */
const PAUSE_MS_MAX = 60;
/** Acknowledged writes between two steps. */
const WRITES = rounds(30, 100);
const PROGRAMS = [
  "client.ts",
  "leaderless.ts",
  "commands.ts",
  "locks.ts",
  "limits.ts",
  "documents.ts",
  "large-steps.ts",
  "search.ts",
];
/** The program `documents.ts` turns redelivery off in these keyspaces. */
const KEEP_OFF = ["--keep-redelivery-off", "old-queues,new-queues"];
const TRANSFER = "redis.call('decr', KEYS[1]) redis.call('incr', KEYS[2])";

const random = seededRandom(testSeed("rolling upgrade"));
const idOf = (index: number): string => `n${index + 1}`;

function withPriority(priority: number, main?: string): StartOptions {
  return { main, flags: ["--label", `leader-priority=${priority}`] };
}

/** Waits until the node leads all groups, and all nodes are connected with each other. */
async function untilLedBy(cluster: ReleasedCluster, leader: number): Promise<void> {
  const client = await cluster.connect();
  for (const index of cluster.running) {
    await eventually(`${idOf(index)} knows that ${idOf(leader)} leads`, async () => {
      const { nodes } = await client.status({ address: cluster.addressOf(index) });
      return nodes.every(({ status }) => status?.shards.every((group) => group.leader === idOf(leader)));
    });
  }
}

/**
 * Moves money between accounts in different groups until it is disposed of. A Redis command has no session,
 * so its outcome is unknown if its node ends meanwhile.
 */
function startTransfers(client: Client, isRestarting: () => boolean): AsyncDisposable {
  let isStopped = false;
  const done = (async () => {
    for (let at = 0; !isStopped; at++) {
      await client
        .command(["EVAL", TRANSFER, 2, ACCOUNTS[at % 100]!, ACCOUNTS[(7 * at + 1) % 100]!])
        .catch((error) => {
          if (!isRestarting() || !error.message.includes("the node closed the connection")) throw error;
        });
      await checkedBalances(client);
      await pace(PAUSE_MS_MAX);
    }
  })();
  done.catch(() => {});
  return {
    [Symbol.asyncDispose]: () => {
      isStopped = true;
      return done;
    },
  };
}

/** A scan of the released keys, whose calls may go to any node. */
class Scan {
  readonly keys = new Set<string>();
  #cursor: string | undefined;

  get isDone(): boolean {
    return this.#cursor === "0";
  }

  async advance(port: number): Promise<void> {
    using redis = await RespClient.connect(port);
    const reply = await redis.call("SCAN", this.#cursor ?? "0", "MATCH", "k:*", "COUNT", "50");
    this.#cursor = reply.split("\r\n")[2]!;
    for (const [key] of reply.matchAll(/k:\d+/g)) this.keys.add(key);
  }
}

describe.each(await releasedNodes())("$version", ({ commit, root, main, version, featureLevel }) => {
  const openCluster = async (): Promise<ReleasedCluster> =>
    new ReleasedCluster(await unpackReleased(commit, "three"), { hasSecret: true });

  async function runReleasedCli(cluster: ReleasedCluster, ...args: string[]): Promise<void> {
    const program = [
      "env",
      `PORTS=${cluster.ports}`,
      process.execPath,
      "--preload",
      MAP_PORTS,
      join(root, "src/bin/cli.ts"),
    ];
    const running = new CommandProcess(
      [...program, "--addr", cluster.addressOf(0), ...args],
      cluster.directory,
    );
    expect(await running.exitCode(), running.err).toBe(0);
  }

  test("is upgraded under load, and downgraded until its last node is upgraded", async () => {
    await using cluster = await openCluster();
    using project = new Project();
    using oldBackup = new TestStore();
    using newBackup = new TestStore();
    const first = random.below(3);
    const [a, b, c] = [first, (first + 1) % 3, (first + 2) % 3];
    await Promise.all([cluster.start([a, b], { main }), cluster.start([c], withPriority(1, main))]);
    const released: { Client: typeof Client } = await import(join(root, "src/client/cluster-client.ts"));
    const [oldClient, client] = [await cluster.connect(released.Client), await cluster.connect()];
    await runReleasedCli(cluster, "split", "--yes");
    await oldClient.putMany(ACCOUNTS.map((account) => [account, "1000"]));
    await oldClient.command([
      "FT.CREATE",
      "notes",
      "PREFIX",
      1,
      "note:",
      "SCHEMA",
      "text",
      "TEXT",
      "n",
      "NUMERIC",
    ]);

    const clients = await Promise.all(
      [0, 1, 2].flatMap(() => [cluster.connect(released.Client), cluster.connect()]),
    );
    const workload = startWorkload(clients, {
      seed: random.below(2 ** 31),
      prefix: "load",
      pauseMsMax: PAUSE_MS_MAX,
    });
    await using load = new AsyncDisposableStack();
    load.defer(() => workload.stop());
    let isRestarting = false;
    load.use(startTransfers(oldClient, () => isRestarting));
    const scan = new Scan();

    const restart = async (
      index: number,
      options: StartOptions = {},
      end: "stop" | "kill" = "stop",
    ): Promise<void> => {
      isRestarting = true;
      await cluster[end]([index]);
      await cluster.start([index], options);
      isRestarting = false;
      const goal = workload.acknowledged + WRITES;
      await eventually("writes are acknowledged", () => workload.acknowledged >= goal);
    };
    const exercise = async (name: string, leader: number): Promise<void> => {
      await untilLedBy(cluster, leader);
      const ports = cluster.all.map((index) => cluster.portOf(index));
      await exerciseRedis(ports, SHARDS, name);
      for (const port of ports) await scan.advance(port);
    };
    const runPrograms = async (library: string, prefix: string): Promise<void> => {
      expect(await runProgram(library, PROGRAMS, [cluster.addressOf(0), prefix], cluster.ports)).toEqual({
        code: 0,
        errors: "",
      });
    };

    // The old version leads, and the new version follows.
    await restart(a, { flags: KEEP_OFF });
    await exercise("oldleads", c);
    await expectEqualReplicas(cluster);
    await takeBackup(client, newBackup);

    // The new version leads, and the old version follows.
    await restart(b, { flags: [...withPriority(2).flags!, ...KEEP_OFF] });
    await untilLedBy(cluster, b);
    await oldClient.splitGroup(SHARDS / 4);
    await exercise("newleads", b);
    await expectEqualReplicas(cluster);
    await runReleasedCli(cluster, "backup", oldBackup.location);
    await runPrograms(root, "old-");
    for (const index of cluster.all) {
      const status = await client.status({ address: cluster.addressOf(index) });
      expect(status).toMatchObject({ featureLevel, upgrade: { waitsFor: [idOf(c)] } });
      expect(diagnose(status, Date.now()).checks).toContainEqual(
        expect.objectContaining({ name: "versions", health: "warning" }),
      );
    }

    // The old version reads the tables of the new version after a stop, and its log after a kill.
    const isKilledLast = random.below(2) === 0;
    await restart(a, withPriority(3, main), isKilledLast ? "stop" : "kill");
    await untilLedBy(cluster, a);
    await runPrograms(project.packageDirectory, "new-");
    await restart(b, { main }, isKilledLast ? "kill" : "stop");
    await exercise("downgraded", a);
    await checkClusterData(oldClient);

    await restart(c);
    await restart(a, withPriority(3));
    await restart(b);
    await cluster.untilLevel(THIS_LEVEL.level);
    await exercise("upgraded", a);
    await load.disposeAsync();
    await expectEqualReplicas(cluster);
    await workload.readAll(oldClient);
    expect(workload.counts).toMatchObject({ failed: 0, unknown: 0 });
    assertLinearizable(workload.history);
    await checkClusterData(oldClient);
    while (!scan.isDone) await scan.advance(cluster.portOf(a));
    expect(scan.keys.size).toBe(1999);

    await cluster.stop([c]);
    await expect(cluster.start([c], { main })).rejects.toThrow(
      /its cluster uses feature level .*nothing was changed/,
    );
    await expect(cluster.join({ main })).rejects.toThrow(
      `n4 runs Flotilla ${version} (feature level ${featureLevel}), but the cluster uses feature level ${THIS_LEVEL.level}: start n4 with Flotilla ${THIS_LEVEL.since} or later`,
    );

    await runReleasedCli(cluster, "backup", newBackup.location, "--verify");
    for (const store of [oldBackup, newBackup]) {
      await using copy = await restoredNode(store);
      await checkClusterData(copy.client);
      await checkedBalances(copy.client);
    }
  });

  test("each version admits a node of the other, and sends it a snapshot", async () => {
    await using cluster = await openCluster();
    await cluster.start(cluster.all, { main });
    const client = await cluster.connect();
    for (const options of [withPriority(1), { main }]) {
      await cluster.join(options);
      const nodes = cluster.all.length;
      await client.setReplicas(nodes);
      await eventually("the new node has all data", async () =>
        (await cluster.statusOf(0)).shards.every(
          ({ shard, voters, outgoing }) => shard < 0 || (voters.length === nodes && outgoing.length === 0),
        ),
      );
      await untilLedBy(cluster, 3);
      expect(cluster.linesOf(nodes - 1).join("\n")).toContain("installed a snapshot");
      // Today's node must store long strings in a layout that the next node can read.
      await client.command(["SET", `long:${nodes}`, "x".repeat(100_000)]);
      await client.command(["SETRANGE", `long:${nodes}`, 50_000, "edited"]);
    }
    await checkClusterData(client);
    await expectEqualReplicas(cluster);
  });
});
