/** The first SELECT of a database creates it in the system group, whose leader may change meanwhile. */
import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const SEED = testSeed("first-select");
const LIMIT_MS = 60_000;

async function start() {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const machines = bootFounders(["n1", "n2", "n3"], { network, random, shards: 1 });
  const run = async <Result>(work: Promise<Result>): Promise<Result> => {
    let isDone = false;
    void work.then(() => {
      isDone = true;
    });
    await clock.until(() => isDone, LIMIT_MS);
    expect(machines.flatMap(({ failures }) => failures)).toEqual([]);
    return await work;
  };
  const pass = (durationMs: number) => run(new Promise<void>((resolve) => clock.timer(durationMs, resolve)));
  await pass(5000);
  const leader = machines.find((machine) => machine.components!.host.systemReplica.isLeader)!;
  const followers = machines.filter((machine) => machine !== leader);
  const connect = async ({ name }: SimulatedMachine): Promise<RedisConnection> => {
    const fail = (problem: string) => expect.unreachable(problem);
    const client = new RedisConnection({ network, random, host: "client", nodes: [name], port: 7001, fail });
    await run(client.open());
    return client;
  };
  const until = (condition: () => boolean) => clock.until(condition, LIMIT_MS);
  return { network, leader, followers, run, pass, until, connect };
}

type Cluster = Awaited<ReturnType<typeof start>>;

const FAULTS: Readonly<Record<string, (cluster: Cluster) => void>> = {
  "hands over": ({ leader, followers }) => {
    const to = nodeId(followers[1]!.name);
    leader.process!.run(() => leader.components!.host.systemReplica.transferLeadership(to));
  },
  "loses a connection": ({ network, leader, followers }) =>
    network.breakConnections(leader.name, followers[0]!.name, "both"),
  "is killed": ({ leader }) => leader.end("killed"),
  "loses its power": ({ leader }) => leader.end("powerLost"),
};

/** Resolves to the database in which the command after the SELECT runs, or to the replies if none runs. */
async function select(client: RedisConnection): Promise<string> {
  const replies = await client.send(
    [
      ["SELECT", "3"],
      ["CLIENT", "INFO"],
    ],
    LIMIT_MS,
  );
  const text = replies.map(String).join();
  return /\bdb=\d+/.exec(text)?.[0] ?? text;
}

test.each(Object.keys(FAULTS).flatMap((fault) => ["before", "after"].map((order) => [fault, order])))(
  "SELECT succeeds if the leader %s just %s it",
  async (fault, order) => {
    const cluster = await start();
    const client = await cluster.connect(cluster.followers[0]!);
    const early = order === "after" ? select(client) : undefined;
    await cluster.pass(early ? 3 : 0);
    FAULTS[fault!]!(cluster);
    expect(await cluster.run(early ?? select(client))).toBe("db=3");
  },
);

test("SELECT succeeds on a leader whose proposal a new leader discards", async () => {
  const { network, leader, followers, run, pass, connect, until } = await start();
  const selected = select(await connect(leader));
  const { systemReplica } = leader.components!.host;
  const { proposeRaw } = systemReplica;
  systemReplica.proposeRaw = (command) => {
    systemReplica.proposeRaw = proposeRaw;
    network.setLinks(leader.name, followers, "stalled");
    return systemReplica.proposeRaw(command);
  };
  await until(() => followers.some((machine) => machine.components!.host.systemReplica.isLeader));
  await pass(100);
  network.healAll();
  expect(await run(selected)).toBe("db=3");
});

test("without a majority, SELECT fails in the end, and the next command does not run", async () => {
  const { leader, followers, run, connect } = await start();
  for (const machine of [leader, followers[1]!]) machine.end("killed");
  expect(await run(select(await connect(followers[0]!)))).toMatch(/^Error: LOADING .*,Error: LOADING /);
});
