/**
 * What becomes of a write that waits for the disk, when its leader, its shard or its client changes
 * meanwhile.
 */
import { expect, test } from "bun:test";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders } from "../world/boot-founders.ts";
import { MemoryNetwork } from "../world/network.ts";
import { keyIn, type Words } from "../world/several-groups.ts";

const SEED = testSeed("parked-writes");
/** Long enough for a split or a transfer, and below the timeout of a request. */
const FETCH_MS = 1500;
const LIMIT_MS = 20_000;
const SHARD = shardId(3);
const KEY = keyIn(SHARD, "cold");
const INCREMENT = { kind: "increment", stamp: NO_SESSION, key: utf8(KEY), delta: 1n } as const;

/**
 * Starts one group of four shards, sends `command`, and flushes the leader's memtable. The next fetch is
 * slow.
 */
async function startCold(command: Words) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const delays: number[] = [];
  const fetchMs = (): number => delays.pop() ?? 1;
  const coldDisk = { pageBytes: 1 << 20, isSupported: true, fetchMs, keptMsMax: 1e9, failureChance: 0 };
  const machines = bootFounders(["n1", "n2", "n3"], { network, random, shards: 4, groups: 1, coldDisk });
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
  const leader = machines.find((machine) => machine.describe(SHARD, 0)?.role === "leader")!;
  const connect = async (host: string): Promise<RedisConnection> => {
    const fail = (problem: string) => expect.unreachable(problem);
    const connection = new RedisConnection({ network, random, host, nodes: [leader.name], port: 7001, fail });
    await run(connection.open());
    return connection;
  };
  const client = await connect("client");
  const ask = async (words: Words) => (await run(client.send([words], LIMIT_MS)))[0];
  await ask(command);
  await run(leader.components!.engine.flush());
  delays.push(FETCH_MS);
  const untilParked = () => clock.until(() => leader.components!.engine.disk!.inFlight > 0, LIMIT_MS);
  return { machines, leader, run, pass, connect, ask, untilParked };
}

test("a deposed leader refuses its parked writes, and never proposes them", async () => {
  const { machines, leader, run, pass, ask, untilParked } = await startCold(["SET", KEY, "1"]);
  const answer = leader.execute(INCREMENT, "redirect");
  await untilParked();
  const to = nodeId(machines.find((machine) => machine !== leader)!.name);
  await run(leader.execute({ kind: "transferLeader", to, shard: SHARD, forwarded: false }, "redirect"));
  expect(await run(answer)).toMatchObject({ error: "NOT_LEADER" });
  await pass(FETCH_MS);
  expect(await ask(["GET", KEY])).toBe("1");
});

test("a parked write moves to the new group with its shard", async () => {
  const { leader, run, ask, untilParked } = await startCold(["SET", KEY, "1"]);
  const answer = leader.execute(INCREMENT, "redirect");
  await untilParked();
  const { host } = leader.components!;
  void leader.execute({ kind: "splitGroup", at: shardId(2), isForced: false, forwarded: false }, "forward");
  expect(await run(answer)).toEqual({ kind: "integer", value: 2n });
  expect(host.replicaOf(SHARD)).not.toBe(host.replicaOf(shardId(0)));
  expect(await ask(["GET", KEY])).toBe("2");
});

test("a parked BLPOP takes no element after its client has left", async () => {
  const { pass, connect, ask, untilParked } = await startCold(["RPUSH", KEY, "element"]);
  const leaving = await connect("leaving");
  void leaving.send([["BLPOP", KEY, "0"]], LIMIT_MS);
  await untilParked();
  leaving.close();
  await pass(2 * FETCH_MS);
  expect(await ask(["LLEN", KEY])).toBe("1");
});

test("a parked BLPOP gets its element, even if the fetch outlasts its timeout", async () => {
  const { ask } = await startCold(["RPUSH", KEY, "element"]);
  expect(await ask(["BLPOP", KEY, "0.5"])).toEqual([KEY, "element"]);
});
