/** Writes that must wait for an eviction for longer than the timeout of a request. */
import { describe, expect, spyOn, test } from "bun:test";
import { seededRandom } from "../../../src/lib/prng.ts";
import { Eviction } from "../../../src/replica/limits/eviction.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { RedisConnection } from "../clients/redis-connection.ts";
import { bootFounders } from "../world/boot-founders.ts";
import { MemoryNetwork } from "../world/network.ts";
import { keyIn, type Words } from "../world/several-groups.ts";

const SEED = testSeed("slow-eviction");
const REQUEST_TIMEOUT_MS = 5000;
const LIMIT_MS = 120_000;
/** The limit of each group, which holds about 4,700 short keys. */
const GROUP_BYTES = 64 * 1024;
const WRITERS = 9;
const VALUE = "v".repeat(6000);

const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));

/** Starts a cluster, and fills the first group of a cache with short keys. */
async function startFull(groups: number, count = 3) {
  const clock = new VirtualClock();
  const random = seededRandom(SEED);
  const network = new MemoryNetwork(clock, random);
  const machines = bootFounders(
    times(count, (i) => `n${i + 1}`),
    // By default, a Redis connection would repeat the writes that time out.
    { network, random, shards: 4, groups, redisOutage: "errors" },
  );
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
  const clients: RedisConnection[] = [];
  for (let i = 0; i < WRITERS; i++) {
    const fail = (problem: string) => expect.unreachable(problem);
    const nodes = [machines[i % count]!.name];
    clients.push(new RedisConnection({ network, random, host: `c${i}`, nodes, port: 7001, fail }));
    await run(clients[i]!.open());
  }
  const limit = { id: undefined, bytes: groups * GROUP_BYTES, whenFull: "evict", forwarded: false } as const;
  await run(machines[0]!.execute({ kind: "limitKeyspace", ...limit }, "forward"));
  await pass(1000);
  const prefix = keyIn(0, "");
  const pairs = times(4800, (i) => [prefix + String(i).padStart(13 - prefix.length, "0"), "v"]);
  await run(clients[0]!.send([["MSET", ...pairs.flat()]], LIMIT_MS));
  await pass(1000);

  /**
   * Sends one command on each connection, which closes after `timeoutMs` without a reply. A leader meanwhile
   * evicts a few keys every `pauseMs`. The connections send further commands until each has had a reply,
   * up to `commandsMax` together.
   */
  const write = async (
    commandOf: (writer: number) => Words,
    pauseMs: number,
    timeoutMs = LIMIT_MS,
    commandsMax = WRITERS,
  ) => {
    const { next } = Eviction.prototype;
    const startedMs = clock.nowMs();
    let nextMs = startedMs + pauseMs;
    using _ = spyOn(Eviction.prototype, "next").mockImplementation(function (this: Eviction) {
      if (clock.nowMs() < nextMs) return undefined;
      const choice = next.call(this);
      if (choice !== undefined) nextMs = clock.nowMs() + pauseMs;
      return choice;
    });
    const served = new Set<RedisConnection>();
    let sent = 0;
    const send = async (client: RedisConnection) => {
      const replies = [...(await client.send([commandOf(sent++)], timeoutMs))];
      while (served.add(client).size < clients.length && sent < commandsMax)
        replies.push(...(await client.send([commandOf(sent++)], timeoutMs)));
      return replies;
    };
    const replies = await run(Promise.all(clients.map(send)));
    const durationMs = clock.nowMs() - startedMs;
    if (clients.some(({ isOpen }) => !isOpen)) await pass(REQUEST_TIMEOUT_MS);
    return { replies: replies.flat(), durationMs };
  };
  const countKeys = async (keys: readonly string[]): Promise<number> => {
    await pass(1000);
    await run(clients[0]!.open());
    return Number((await run(clients[0]!.send([["EXISTS", ...keys]], LIMIT_MS)))[0]);
  };
  return { write, countKeys };
}

const WRITES: readonly [string, number, (key: string) => Words, string][] = [
  ["a request of the binary protocol", 1, (key) => ["SET", key, VALUE, "NX"], "OK"],
  ["a step", 1, (key) => ["RPUSH", key, VALUE], "1"],
  ["a step across groups", 2, (key) => ["MSETNX", key, VALUE, keyIn(3, key.slice(-3)), "v"], "1"],
];

describe.each([1, 3])("on %d nodes", (count) => {
  test.each(WRITES)(
    "%s outlasts its timeout while keys are evicted, and runs once",
    async (_, groups, of, reply) => {
      const { write } = await startFull(groups, count);
      const { replies, durationMs } = await write((writer) => of(keyIn(0, `large${writer}`)), 500);
      expect(replies).toEqual(times(WRITERS, () => reply));
      expect(durationMs).toBeGreaterThan(1.5 * REQUEST_TIMEOUT_MS);
    },
  );

  test.each(WRITES)("%s gets no new timeout after its client has left", async (_, groups, of) => {
    const { write, countKeys } = await startFull(groups, count);
    const keys = times(WRITERS, (writer) => keyIn(0, `large${writer}`));
    await write((writer) => of(keys[writer]!), 500, 100);
    // Eviction is fast again, so the writes that still waited would all run now.
    expect(await countKeys(keys)).toBeLessThan(WRITERS);
  });
});

test.each(WRITES)("%s keeps its turn while other clients keep writing", async (_, groups, of) => {
  const { write } = await startFull(groups);
  const { replies } = await write((n) => of(keyIn(0, `large${n}`)), 700, LIMIT_MS, 4 * WRITERS);
  // Before the last client is served, the others get one more turn each. In one group some get two.
  expect(replies.length).toBeLessThan((groups === 1 ? 4 : 3) * WRITERS);
});

test.each(WRITES)("%s fails after its timeout if no key is evicted", async (_, groups, of) => {
  const { write } = await startFull(groups);
  const { replies, durationMs } = await write((writer) => of(keyIn(0, `large${writer}`)), LIMIT_MS);
  expect(Bun.inspect(replies)).toContain("eviction did not make room in time");
  expect(durationMs).toBeLessThan(2 * REQUEST_TIMEOUT_MS);
});

test("an MSET of many keys outlasts its timeout too", async () => {
  const { write } = await startFull(1);
  const pairs = times(10_001, (i) => [keyIn(i % 4, String(i)), ""]);
  const large = (writer: number): Words => ["SET", keyIn(0, `large${writer}`), VALUE];
  const { replies } = await write((i) => (i === WRITERS - 1 ? ["MSET", ...pairs.flat()] : large(i)), 500);
  expect(replies).toEqual(times(WRITERS, () => "OK"));
});
