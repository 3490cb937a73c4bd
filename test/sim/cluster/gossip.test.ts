/** What whole nodes learn about each other by gossip, over real connections and a virtual clock. */
import { expect, test } from "bun:test";
import { version } from "../../../package.json";
import { nodeId } from "../../../protocol/ids.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import type { MemberState } from "../../../protocol/peer/gossip-messages.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const SHARDS = 4;
const NAMES = ["n1", "n2", "n3", "n4", "n5"];
/** Longest time until all nodes call a crashed node dead, and until all call a restarted node alive. */
const DETECTION_MS_MAX = 3_000;
const RETURN_MS_MAX = 3_000;
/** An orderly stop flushes tables and waits for the peers. */
const STOP_MS_MAX = 10_000;

class Cluster {
  readonly clock = new VirtualClock();
  readonly network = new MemoryNetwork(this.clock, seededRandom(testSeed("test/sim/cluster/gossip.test.ts")));
  readonly machines: readonly SimulatedMachine[];

  constructor() {
    const { network } = this;
    this.machines = bootFounders(NAMES, { network, random: network.random, shards: SHARDS });
  }

  machine(name: string): SimulatedMachine {
    return this.machines.find((machine) => machine.name === name)!;
  }

  async until(what: string, limitMs: number, condition: () => boolean | Promise<boolean>): Promise<number> {
    const startedMs = this.clock.nowMs();
    for (;;) {
      let holds: boolean | undefined;
      Promise.resolve(condition()).then((answer) => {
        holds = answer;
      });
      while (holds === undefined) await this.clock.step();
      if (holds) return this.clock.nowMs() - startedMs;
      const failures = this.machines.flatMap((machine) => machine.failures);
      if (failures.length > 0) throw new Error(failures.join("\n"));
      if (this.clock.nowMs() - startedMs > limitMs)
        throw new Error(`timed out after ${limitMs} ms waiting until ${what}`);
      await this.clock.step();
    }
  }

  async status(name: string): Promise<ClusterStatus | undefined> {
    const answer = await this.machine(name).execute({ kind: "status", scope: "cluster" }, "redirect");
    return typeof answer !== "string" && answer.kind === "clusterStatus" ? answer.status : undefined;
  }

  /** Whether each of `names` reports the given states of all nodes. The default state is `alive`. */
  async agree(names: readonly string[], states: Readonly<Record<string, MemberState>>): Promise<boolean> {
    const statuses = await Promise.all(names.map((name) => this.status(name)));
    return statuses.every((status) =>
      status?.nodes.every(({ id, state }) => state === (states[id] ?? "alive")),
    );
  }
}

test("every node's status shows a crashed node, a stopped node, and the return of both", async () => {
  const cluster = new Cluster();
  await cluster.until("all nodes serve", 20_000, () =>
    cluster.machines.every((machine) => machine.status() !== undefined),
  );
  const areTold = async () => {
    const status = await cluster.status("n1");
    return status?.nodes.every(({ load }) => load !== null) ?? false;
  };
  await cluster.until("n1 knows the load of all nodes", 10_000, areTold);

  cluster.machine("n3").end("powerLost");
  const others = NAMES.filter((name) => name !== "n3");
  const foundMs = await cluster.until("all nodes call n3 dead", DETECTION_MS_MAX, () =>
    cluster.agree(others, { n3: "dead" }),
  );
  expect(foundMs).toBeGreaterThan(500);
  // A dead node is not asked, so the status does not wait for it.
  const askedMs = cluster.clock.nowMs();
  const rows: ClusterStatus["nodes"][number][] = [];
  await cluster.until("n1 answers with its status", 5_000, async () => {
    rows.push(...((await cluster.status("n1"))?.nodes ?? []));
    return rows.length > 0;
  });
  expect(cluster.clock.nowMs() - askedMs).toBeLessThan(100);
  const row = rows.find(({ id }) => id === nodeId("n3"))!;
  expect(row).toMatchObject({ state: "dead", status: null, error: "the node is down" });
  expect(row.lastSeenMs).toBeGreaterThan(500);
  expect(row.load?.version).toBe(version);

  cluster.machine("n4").stop();
  const rest = others.filter((name) => name !== "n4");
  await cluster.until("all nodes say that n4 has left", STOP_MS_MAX, () =>
    cluster.agree(rest, { n3: "dead", n4: "left" }),
  );
  await cluster.until("n4 has stopped", STOP_MS_MAX, () => !cluster.machine("n4").isRunning);

  cluster.machine("n3").boot();
  cluster.machine("n4").boot();
  await cluster.until("all nodes serve again", 20_000, () =>
    cluster.machines.every((machine) => machine.status() !== undefined),
  );
  await cluster.until("all nodes call each other alive", RETURN_MS_MAX, () => cluster.agree(NAMES, {}));
});
