/** Background scans on a disk whose reads block for so long that each step must end after one record. */

import { expect, spyOn, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { NO_SESSION } from "../../protocol/messages.ts";
import { KEYSPACE, LeaderlessCluster, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { MemoryEngine } from "../../test/support/storage/memory-engine.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import type { EngineIterator, ScanRange } from "../storage/engine.ts";
import { BackgroundWork } from "../time/background-work.ts";
import { TimeBudget } from "../time/time-budget.ts";
import { encodeRecord } from "./core/record-format.ts";
import { actor, timestampAt } from "./core/version.ts";
import { RecordStore } from "./record-store.ts";
import { ShardSurvey } from "./shard-survey.ts";

const KEYS = ["a", "b", "c", "d", "e"].map(utf8);

class SlowEngine extends MemoryEngine {
  override iterate(range: ScanRange): EngineIterator {
    return Object.assign(super.iterate(range), { shouldYield: true });
  }
}

test.each<[string, number, (survey: ShardSurvey) => Promise<unknown>]>([
  ["building a hash tree", KEYS.length, async (survey) => (await survey.treeOf(SHARD)).root],
  ["listing keys", KEYS.length, (survey) => survey.keysOf(SHARD, 0, new Set([0]))],
  ["finding shards with deletions", 1, (survey) => survey.shardsToForget(() => timestampAt(9))],
  ["forgetting deletions", KEYS.length, (survey) => survey.forget(SHARD, timestampAt(9))],
])("%s pauses after each slow read, and has the same result", async (_, pauses, work) => {
  const run = async (engine: MemoryEngine): Promise<{ result: unknown; deferrals: number }> => {
    const clock = new VirtualClock();
    const time = new TimeBudget(clock, () => {});
    using defer = spyOn(time, "defer");
    const background = new BackgroundWork(time);
    const store = new RecordStore({
      engine,
      background,
      random: seededRandom(1),
      isDamaged: () => false,
      durable() {},
      refused() {},
      onFatal() {},
    });
    const expired = encodeRecord({
      kind: "register",
      actor: actor(1),
      timestamp: timestampAt(1),
      value: utf8("v"),
      expiresAt: 2,
    });
    for (const key of KEYS) store.put({ shard: SHARD, keyspace: KEYSPACE, key }, undefined, expired);
    await store.settled();
    let result: unknown;
    void work(new ShardSurvey(clock, background, engine, store)).then((value) => {
      result = [value, store.batch.count];
    });
    await clock.until(() => result !== undefined);
    return { result, deferrals: defer.mock.calls.length };
  };
  const [fast, slow] = [await run(new MemoryEngine()), await run(new SlowEngine())];
  expect(slow.result).toEqual(fast.result);
  expect(slow.deferrals - fast.deferrals).toBeGreaterThanOrEqual(pauses);
});

test("a step sends one hint after a slow read, and later steps send the others", async () => {
  const [n1, n3] = [nodeId("n1"), nodeId("n3")];
  const cluster = new LeaderlessCluster(seededRandom(1));
  const engine = new SlowEngine();
  cluster.stop(n1);
  cluster.start(n1, engine);
  cluster.isolate(n3);
  for (const key of KEYS)
    await cluster.answer(n1, {
      kind: "put",
      stamp: NO_SESSION,
      key,
      value: key,
      condition: "always",
      keyspace: KEYSPACE,
    });
  const { hints } = cluster.members.get(n1)!.host;
  await cluster.clock.until(() => hints.count().get(n3) === KEYS.length);
  cluster.heal();
  using reads = spyOn(engine, "getSync");
  hints.deliver();
  expect(reads).toHaveBeenCalledTimes(1);
  await cluster.clock.until(() => hints.count().size === 0);
  expect(cluster.recordsOf(n3)).toEqual(cluster.recordsOf(n1));
});
