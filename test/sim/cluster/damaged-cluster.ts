/** A simulated cluster whose keys are in tables, which a test can damage. */
import { expect } from "bun:test";
import { groupOfShard, shardId } from "../../../protocol/ids.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { type Layout, ObservedCluster } from "./observed-cluster.ts";

export const KEYS = Array.from({ length: 400 }, (_, at) => `key:${at}`);
export const storedValue = (key: string): string => key.padEnd(200, ".");

/** Chooses the byte at this share of a file. */
export const atShare = (share: number): Random =>
  ({ below: (bound: number) => Math.floor(bound * share) }) as Random;

const POLL_MS = 10;
/** Chooses a byte among the first data blocks. Metas, indexes and the footer are elsewhere. */
const IN_DATA = atShare(1 / 3);

export class DamagedCluster extends ObservedCluster {
  static async start(seed: number, layout: Partial<Layout> = {}): Promise<DamagedCluster> {
    const cluster = new DamagedCluster(seed, { nodes: 3, groups: 1, ...layout });
    await cluster.pass(4000);
    const send = await cluster.connect(cluster.leader);
    await cluster.run(send(KEYS.map((key) => `SET ${key} ${storedValue(key)}`).join("; ")));
    await cluster.flush();
    return cluster;
  }

  get followers(): readonly SimulatedMachine[] {
    return this.machines.filter((machine) => machine !== this.leader);
  }

  /** Moves all data into tables, and lets the nodes compact their logs. */
  async flush(): Promise<void> {
    await this.pass(300);
    await this.run(Promise.all(this.machines.map(({ components }) => components?.engine.flush())));
    await this.pass(1100);
  }

  /** Flips a bit in the largest table. */
  flip(machine: SimulatedMachine, place = IN_DATA): void {
    const [largest] = machine.components!.engine.files().toSorted((a, b) => b.bytes - a.bytes);
    machine.harm(largest!.path, "flips a bit of", place);
  }

  /** Flips a bit, and makes the node read that block. */
  damage(machine: SimulatedMachine): void {
    this.flip(machine);
    using rows = machine.components!.engine.iterate({});
    expect(() => {
      while (rows.next());
    }).toThrow("damaged at offset");
  }

  /** Restarts the node without any file of its engine. */
  loseEngine(machine: SimulatedMachine): void {
    machine.end("killed");
    for (const path of machine.filesIn("/data/engine")) machine.harm(path, "loses", IN_DATA);
    machine.boot();
  }

  /** Returns the code of the error, if there is one. */
  async change(request: Parameters<SimulatedMachine["execute"]>[0]): Promise<string | undefined> {
    const response = await this.run(this.leader.execute(request, "forward"));
    return typeof response === "string" ? response : response.kind === "error" ? response.error : undefined;
  }

  replicaOn({ components }: SimulatedMachine, shard = 0) {
    return components?.host.group(groupOfShard(shardId(shard)));
  }

  /** Calls `check` after every few milliseconds until `condition` holds. */
  async until(what: string, condition: () => boolean, check = () => {}): Promise<void> {
    for (let waitedMs = 0; !condition(); waitedMs += POLL_MS) {
      if (waitedMs > 60_000) throw new Error(`timed out waiting until ${what}`);
      expect(this.machines.flatMap(({ failures }) => failures)).toEqual([]);
      check();
      await this.pass(POLL_MS);
    }
  }

  untilRepaired(machines: readonly SimulatedMachine[], check?: () => void): Promise<void> {
    return this.until("the nodes are repaired", () => machines.every(({ isRepaired }) => isRepaired), check);
  }

  async expectAllKeys(through: SimulatedMachine): Promise<void> {
    const send = await this.connect(through);
    expect(await this.run(send(KEYS.map((key) => `GET ${key}`).join("; ")))).toEqual(KEYS.map(storedValue));
  }

  /** Stops the clients, which must have had no error, and compares the data of the running nodes. */
  async expectEqualEnd(): Promise<void> {
    expect(await this.stop()).toEqual([]);
    await this.pass(1500);
    const running = this.machines.filter(({ isRunning }) => isRunning);
    for (let shard = 0; shard < 4; shard++) {
      const digests = running.map((machine) => machine.digest(shardId(shard)));
      expect(digests[0]).toBeDefined();
      expect(digests).toEqual(running.map(() => digests[0]));
    }
  }
}
