/** Sentinel's answers and events for clients on many hosts, on whole nodes with a virtual clock. */
import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { masterFor } from "../../../src/server/redis/sentinel/master-for.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { DEFAULT_TIMING_OPTIONS } from "../../../src/settings/timings.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { type NO_REPLY, RedisConnection } from "../clients/redis-connection.ts";
import type { Reply } from "../clients/redis-replies.ts";
import { type MachineOptions, SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const LIMIT_MS = 60_000;
const HANGING_MS = DEFAULT_TIMING_OPTIONS.electionTimeoutMs + 100;
const ASK = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"];
const ALL = ["n1", "n2", "n3", "n4", "n5"];
/** Two hosts for each node. */
const HOSTS = ALL.flatMap((node) =>
  Array.from({ length: 100 }, (_, i) => `10.0.0.${i}`)
    .filter((host) => nodeOf(host, ALL) === node)
    .slice(0, 2),
);

function nodeOf(host: string, nodes: readonly string[]): string {
  return masterFor(
    nodes.map((name) => ({ id: nodeId(name) })),
    `${host}:1`,
  )!.id;
}

function except(...names: string[]): string[] {
  return ALL.filter((name) => !names.includes(name));
}

/** Five machines, of which the first `founders` run. */
class Cluster {
  readonly clock = new VirtualClock();
  readonly #random = seededRandom(testSeed("sentinel spread"));
  readonly network = new MemoryNetwork(this.clock, this.#random);
  readonly machines: readonly SimulatedMachine[];

  constructor(founders: number, options: Partial<MachineOptions> = {}) {
    const members = ALL.map((name) => memberAt(nodeId(name), name, 7001));
    const common = { network: this.network, random: this.#random, sizes: {}, trace: () => {}, ...options };
    this.machines = members.map(
      (member, i) =>
        new SimulatedMachine({
          shards: 4,
          groups: "auto",
          ...common,
          member,
          members: members.slice(0, founders),
          joins: i >= founders,
        }),
    );
    for (const machine of this.machines) machine.boot();
  }

  machine(name: string): SimulatedMachine {
    return this.machines[ALL.indexOf(name)]!;
  }

  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isDone = false;
    void work.then(() => {
      isDone = true;
    });
    await this.clock.until(() => isDone, LIMIT_MS);
    expect(this.machines.flatMap(({ failures }) => failures)).toEqual([]);
    return await work;
  }

  wait(delayMs: number): Promise<void> {
    return this.run(new Promise((resolve) => this.clock.timer(delayMs, resolve)));
  }

  async connect(host: string, node: string): Promise<RedisConnection> {
    const fail = (problem: string): void => void this.machine(node).failures.push(problem);
    const connection = new RedisConnection({
      network: this.network,
      random: this.#random,
      host,
      nodes: [node],
      port: 7001,
      fail,
    });
    await connection.open();
    return connection;
  }

  async send(
    host: string,
    node: string,
    ...commands: string[][]
  ): Promise<readonly (Reply | typeof NO_REPLY)[]> {
    const connection = await this.connect(host, node);
    const replies = await connection.send(commands, LIMIT_MS);
    connection.close();
    return replies;
  }

  /** The master that `sentinel` names to each host. */
  async answersOf(sentinel: string): Promise<string[]> {
    const replies = await Promise.all(HOSTS.map((host) => this.send(host, sentinel, ASK)));
    return replies.map(([reply]) =>
      Array.isArray(reply) ? reply[0] : reply === undefined ? "none" : String(reply),
    );
  }

  /** Checks that the sentinels spread the hosts over `masters`. */
  async expectSpread(masters: readonly string[], sentinels = masters): Promise<void> {
    const answers = await this.run(Promise.all(sentinels.map((node) => this.answersOf(node))));
    expect(answers).toEqual(sentinels.map(() => HOSTS.map((host) => nodeOf(host, masters))));
  }

  async expectOneMaster(sentinel: string): Promise<void> {
    const place = () => this.machine(sentinel).topology()!.shards[0]!;
    await this.clock.until(() => place().leader !== null, LIMIT_MS);
    const { leader, term } = place();
    // Redis commands see a topology that is up to 10 ms old.
    await this.wait(20);
    const answers = new Set(await this.run(this.answersOf(sentinel)));
    // The leadership moves to its preferred node after a change of the cluster.
    if (place().term !== term || place().leader !== leader) await this.expectOneMaster(sentinel);
    else expect([...answers]).toEqual([leader!]);
  }

  async untilSpread(masters: readonly string[]): Promise<void> {
    const expected = HOSTS.map((host) => nodeOf(host, masters)).join();
    const deadlineMs = this.clock.nowMs() + LIMIT_MS;
    while (this.clock.nowMs() < deadlineMs && (await this.run(this.answersOf("n1"))).join() !== expected)
      await this.wait(500);
    await this.wait(1_000);
    await this.expectSpread(masters);
  }

  /** Subscribes each host to `+switch-master`. The result collects the events as `host from to`. */
  async subscribe(sentinel: string, ...login: string[][]): Promise<string[]> {
    const events: string[] = [];
    for (const host of HOSTS) {
      const connection = await this.run(this.connect(host, sentinel));
      await this.run(connection.send([...login, ["SUBSCRIBE", "+switch-master"]], LIMIT_MS));
      let rest = "";
      connection.received = (_connection, bytes) => {
        const lines = (rest + fromUtf8(bytes)).split("\r\n");
        rest = lines.pop()!;
        for (const [name, from, , to] of lines.map((line) => line.split(" ")))
          if (name === "mymaster") events.push(`${host} ${from} ${to}`);
      };
    }
    return events;
  }

  async drain(node: string): Promise<void> {
    const request = {
      kind: "changeMember",
      action: "drain",
      node: nodeId(node),
      successor: "",
      forwarded: false,
    } as const;
    expect(await this.run(this.machine("n1").execute(request, "forward"))).not.toMatchObject({
      kind: "error",
    });
  }
}

/** The events for the loss of `node`, after which `masters` remain. */
function movesFrom(node: string, masters: readonly string[]): string[] {
  return HOSTS.filter((host) => nodeOf(host, [node, ...masters]) === node)
    .map((host) => `${host} ${node} ${nodeOf(host, masters)}`)
    .sort();
}

async function start(options: Partial<MachineOptions> = {}): Promise<Cluster> {
  const cluster = new Cluster(5, { secrets: () => ["a secret of the cluster"], ...options });
  await cluster.untilSpread(ALL);
  await cluster.wait(3_000);
  return cluster;
}

test("CLUSTER names Sentinel's master to each host, and soon leaves a node that hangs", async () => {
  const cluster = await start({ preset: "cluster" });
  const expectMasters = async (nodes: readonly string[]): Promise<void> => {
    for (const node of nodes) {
      const replies = await cluster.run(
        Promise.all(HOSTS.map((host) => cluster.send(host, node, ["CLUSTER", "SLOTS"]))),
      );
      const masters = (replies as string[][][][][]).map((reply) => reply[0]![0]![2]![0]);
      expect(masters).toEqual(HOSTS.map((host) => nodeOf(host, nodes)));
    }
  };
  await expectMasters(ALL);
  cluster.machine("n3").pause();
  await cluster.wait(HANGING_MS);
  await expectMasters(except("n3"));
});

test.each([
  ["is killed", 50, (machine: SimulatedMachine) => machine.end("killed")],
  ["hangs", HANGING_MS, (machine: SimulatedMachine) => machine.pause()],
])("a node that %s moves only its clients, and its return causes no event", async (_case, afterMs, fail) => {
  const cluster = await start();
  const lost = cluster.machines.find((machine) => machine.components!.host.systemReplica!.isLeader)!;
  const rest = except(lost.name);
  const events = await cluster.subscribe(rest[0]!);
  fail(lost);
  await cluster.wait(afterMs);
  await cluster.expectSpread(rest);
  await cluster.wait(1_300);
  expect(events.splice(0).sort()).toEqual(movesFrom(lost.name, rest));
  await cluster.wait(2_000);
  lost.resume();
  lost.boot();
  await cluster.wait(4_000);
  await cluster.expectSpread(ALL);
  expect(events).toEqual([]);
});

test("a node that no client has asked yet agrees with the others about a hanging node", async () => {
  const cluster = new Cluster(5);
  await cluster.wait(6_000);
  cluster.machine("n3").pause();
  await cluster.wait(HANGING_MS);
  await cluster.expectSpread(except("n3"));
});

test("a node is not named while it catches up, or from the moment at which it begins to stop", async () => {
  const cluster = await start();
  const machine = cluster.machine("n2");
  machine.end("killed");
  cluster.network.filters.add((_group, _from, to) => to === "n2");
  machine.boot();
  await cluster.wait(3_000);
  const events = await cluster.subscribe("n2");
  await cluster.expectSpread(except("n2"), ALL);
  cluster.network.filters.clear();
  await cluster.untilSpread(ALL);
  expect(events).toEqual([]);
  // The node keeps running for seconds, because it cannot hand over its leaderships.
  await cluster.clock.until(
    () => machine.components!.host.replicas.some(({ isLeader }) => isLeader),
    LIMIT_MS,
  );
  cluster.network.filters.add((_group, from) => from === "n2");
  machine.stop();
  await cluster.wait(20);
  await cluster.expectSpread(except("n2"), ALL);
});

test("nodes that are cut off name no master, and the rest keeps its clients though a group has no majority", async () => {
  const cluster = await start();
  const { shards } = cluster.machine("n1").topology()!;
  // Two nodes that are the majority of exactly one group.
  const minority = shards
    .map(({ replicas }) => replicas.slice(1))
    .find((pair) => shards.filter(({ replicas }) => pair.every((id) => replicas.includes(id))).length === 1)!;
  const rest = except(...minority);
  const events = await cluster.subscribe(rest[0]!);
  const others = rest.map((name) => cluster.machine(name));
  for (const name of minority) cluster.network.setLinks(name, others, "stalled");
  // Longer than the readiness check tolerates a group without a leader.
  await cluster.wait(7_000);
  await cluster.expectSpread(rest);
  for (const name of minority)
    expect(await cluster.run(cluster.answersOf(name))).toEqual(HOSTS.map(() => "none"));
  const moved = HOSTS.filter((host) => !rest.includes(nodeOf(host, ALL)));
  expect(new Set(events.splice(0).map((event) => event.split(" ")[0]))).toEqual(new Set(moved));
  cluster.network.healAll();
  await cluster.untilSpread(ALL);
  expect(events).toEqual([]);
});

test("three nodes name the leader, before the cluster grows and after it has shrunk", async () => {
  const cluster = new Cluster(3);
  await cluster.wait(3_000);
  await cluster.expectOneMaster("n1");
  const early = await cluster.subscribe("n1");
  for (const name of ["n4", "n5"]) cluster.machine(name).install();
  await cluster.untilSpread(ALL);
  expect(early).toEqual([]);
  const events = await cluster.subscribe("n1");
  await cluster.drain("n5");
  await cluster.wait(1_500);
  await cluster.expectSpread(except("n5"));
  expect(events.sort()).toEqual(movesFrom("n5", except("n5")));
  await cluster.drain("n4");
  await cluster.wait(5_000);
  await cluster.expectOneMaster("n1");
});

test.each([
  ["--sentinel-master leader", 5, { sentinelMaster: "leader" }],
  ["one group", 5, { groups: 1 }],
  ["as many replicas as nodes", 5, { groups: 4, replicas: 5 }],
  ["three nodes and one replica", 3, { groups: 4, replicas: 1 }],
] as const)("all clients get the leader with %s", async (_case, founders, options) => {
  const cluster = new Cluster(founders, options);
  await cluster.wait(4_000);
  await cluster.expectOneMaster("n2");
});

test("all descriptions of the master agree, and a limited user gets answers and events", async () => {
  const cluster = await start();
  const host = HOSTS.find((each) => nodeOf(each, ALL) === "n4")!;
  const rules = ["on", "nopass", "~app:*", "&+switch-master", "+@all", "-@dangerous"];
  const login = ["AUTH", "app", "any"];
  const admin = ["ACL", "SETUSER", "default", "on", "nopass", "~*", "&*", "+@all"];
  expect(await cluster.run(cluster.send(host, "n1", admin, ["ACL", "SETUSER", "app", ...rules]))).toEqual([
    "OK",
    "OK",
  ]);
  const describe = [
    ["SENTINEL", "MASTER", "mymaster"],
    ["SENTINEL", "MASTERS"],
    ["sentinel", "slaves", "mymaster"],
  ];
  const [, address, master, masters, replicas] = await cluster.run(
    cluster.send(host, "n1", login, ASK, ...describe),
  );
  const field = (fields: unknown, name: string) =>
    (fields as string[])[(fields as string[]).indexOf(name) + 1];
  expect([address, field(master, "ip"), masters]).toEqual([["n4", "7001"], "n4", [master as Reply]]);
  expect((replicas as Reply[]).map((each) => [field(each, "ip"), field(each, "master-host")])).toEqual(
    except("n4").map((name) => [name, "n4"]),
  );
  const events = await cluster.subscribe("n1", login);
  cluster.machine("n4").end("killed");
  await cluster.wait(1_300);
  expect(events.sort()).toEqual(movesFrom("n4", except("n4")));
});
