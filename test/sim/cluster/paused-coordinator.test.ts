/**
 * Whole nodes on a virtual clock, and a client of a leaderless keyspace. While one node is paused, the client
 * library sends the writes that are there to the others. What the paused node does when it goes on must not
 * undo anything that the client did meanwhile.
 */
import { expect, test } from "bun:test";
import { keyspaceId } from "../../../protocol/ids.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";

/** Enough for each node to coordinate some. */
const KEYS = Array.from({ length: 12 }, (_, number) => `k${number}`);
const NODES = ["n1", "n2", "n3", "n4"];

class Cluster {
  readonly clock = new VirtualClock();
  readonly machines: readonly SimulatedMachine[];
  readonly #network: MemoryNetwork;
  readonly #random = seededRandom(testSeed("paused coordinator"));

  constructor() {
    this.#network = new MemoryNetwork(this.clock, this.#random);
    this.machines = bootFounders(NODES, { network: this.#network, random: this.#random, shards: 2 });
  }

  /** A client with connections of its own. */
  async connect(): Promise<Client> {
    const process = new SimulatedProcess(this.clock, (error) => {
      throw error;
    });
    return await this.wait(
      Client.open(
        { addresses: NODES.map((node) => `${node}:7001`), requestTimeoutMs: 20_000 },
        { clock: process, transport: this.#network.attach("client", process), random: this.#random },
      ),
    );
  }

  /** Lets time pass until `work` is done. */
  async wait<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const done = () => {
      isDone = true;
    };
    work.then(done, done);
    await this.clock.until(() => isDone);
    return await work;
  }

  /**
   * Writes through a node that sends the request on if it has no replica of the key, as for Redis clients.
   */
  async putThrough(machine: SimulatedMachine, key: string, value: string): Promise<boolean> {
    const rest = { stamp: NO_SESSION, condition: "always", keyspace: keyspaceId(1) } as const;
    const answer = await machine.execute(
      { kind: "put", key: utf8(key), value: utf8(value), ...rest },
      "forward",
    );
    return typeof answer !== "string" && answer.kind === "boolean";
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs() + ms;
    await this.clock.until(() => this.clock.nowMs() >= untilMs, 2 * ms + 1_000);
  }
}

test("writes that a paused node does late undo nothing that came after them", async () => {
  const cluster = new Cluster();
  const client = await cluster.connect();
  await cluster.wait(client.createKeyspace("lww", { mode: "quorum" }));
  const store = await cluster.wait(client.keyspace("lww"));
  const putAll = (value: string) => cluster.wait(Promise.all(KEYS.map((key) => store.put(key, value))));
  await putAll("first");
  for (const paused of cluster.machines) {
    paused.pause();
    await putAll("old");
    const [deleted, changed] = [KEYS.slice(0, 6), KEYS.slice(6)];
    await cluster.wait(Promise.all(deleted.map((key) => store.delete(key))));
    await cluster.wait(Promise.all(changed.map((key) => store.put(key, "new"))));
    paused.resume();
    await cluster.pass(3_000);
    const found = await cluster.wait(store.getMany(KEYS));
    expect(found.map((value) => value && fromUtf8(value))).toEqual([
      ...deleted.map(() => undefined),
      ...changed.map(() => "new"),
    ]);
  }
  client.close();
});

test("nor do those that another node has sent to it for a client without clocks", async () => {
  const cluster = new Cluster();
  const client = await cluster.connect();
  await cluster.wait(client.createKeyspace("lww", { mode: "quorum" }));
  const store = await cluster.wait(client.keyspace("lww"));
  await cluster.wait(Promise.all(KEYS.map((key) => store.put(key, "first"))));
  let unanswered = 0;
  for (const paused of cluster.machines) {
    const others = cluster.machines.filter((machine) => machine !== paused);
    const ways = KEYS.map((key, at) => [others[at % others.length]!, key] as const);
    paused.pause();
    const done = await cluster.wait(
      Promise.all(ways.map(([machine, key]) => cluster.putThrough(machine, key, "old"))),
    );
    unanswered += done.filter((isDone) => !isDone).length;
    const renew = async ([machine, key]: (typeof ways)[number]) => {
      while (!(await cluster.putThrough(machine, key, "new")));
    };
    await cluster.wait(Promise.all(ways.map(renew)));
    paused.resume();
    await cluster.pass(3_000);
    const found = await cluster.wait(store.getMany(KEYS));
    expect(found.map((value) => value && fromUtf8(value))).toEqual(KEYS.map(() => "new"));
  }
  expect(unanswered).toBeGreaterThan(0);
  client.close();
});
