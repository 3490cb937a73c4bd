/** Whole nodes on a virtual clock, one of which has a slow disk: the others must serve without delay. */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const SHARD = shardId(0);

class Cluster {
  readonly clock = new VirtualClock();
  readonly machines: readonly SimulatedMachine[];

  constructor() {
    const random = seededRandom(testSeed("slow disk"));
    const network = new MemoryNetwork(this.clock, random);
    this.machines = bootFounders(["n1", "n2", "n3"], { network, random, shards: 1 });
  }

  get leader(): SimulatedMachine | undefined {
    return this.machines.find((machine) => machine.describe(SHARD, 0)?.role === "leader");
  }

  /**
   * Puts through all nodes except `avoided` in turn. Resolves to how long each put took until it was
   * acknowledged.
   */
  async puts(count: number, avoided?: SimulatedMachine): Promise<number[]> {
    const asked = this.machines.filter((machine) => machine !== avoided);
    const took: number[] = [];
    for (let i = 0; i < count; i++) {
      const fromMs = this.clock.nowMs();
      let kind = "";
      const put = {
        kind: "put",
        stamp: NO_SESSION,
        key: utf8("k"),
        value: utf8("v"),
        condition: "always",
      } as const;
      // A leader rejects waiting requests when it transfers its leadership, and does not know what becomes of
      // those in its log. Both may be retried.
      while (kind !== "boolean") {
        kind = "";
        asked[i % asked.length]!.execute(put, "forward").then((answer) => {
          kind =
            typeof answer !== "string" && answer.kind === "error"
              ? answer.error
              : String(Object(answer).kind);
        });
        await this.clock.until(() => kind !== "");
        expect(["boolean", "NOT_LEADER", "TIMEOUT"]).toContain(kind);
      }
      took.push(this.clock.nowMs() - fromMs);
    }
    return took;
  }
}

const isSlow = (machine: SimulatedMachine) => machine.status()?.storage.slowDisk;

test("a leader with a slow disk transfers its leadership, and gets it back once the disk is fast again", async () => {
  const cluster = new Cluster();
  await cluster.clock.until(() => cluster.leader !== undefined);
  await cluster.puts(10);
  const slow = cluster.leader!;
  slow.syncMsMax = 3_000;
  // Nodes notice a slow disk only through writes, and a single sync may be fast by chance.
  for (let i = 0; i < 20 && cluster.leader === slow; i++) await cluster.puts(1);
  await cluster.clock.until(() => cluster.leader !== undefined);
  for (const ms of await cluster.puts(100, slow)) expect(ms).toBeLessThan(100);
  expect(cluster.machines.map(isSlow)).toEqual(cluster.machines.map((machine) => machine === slow));
  expect(cluster.leader).not.toBe(slow);
  slow.syncMsMax = 4;
  await cluster.clock.until(() => cluster.leader === slow);
  expect(cluster.machines.map(isSlow)).toEqual([false, false, false]);
  expect(slow.status()?.storage.slowDiskSpells).toBe(1);
});

test("a follower with a slow disk delays no request", async () => {
  const cluster = new Cluster();
  await cluster.clock.until(() => cluster.leader !== undefined);
  await cluster.puts(10);
  const slow = cluster.machines.find((machine) => machine !== cluster.leader)!;
  slow.syncMsMax = 5_000;
  for (const ms of await cluster.puts(200, slow)) expect(ms).toBeLessThan(100);
});
