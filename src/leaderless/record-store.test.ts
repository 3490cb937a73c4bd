import { expect, test } from "bun:test";
import { KEYSPACE, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { MemoryEngine } from "../../test/support/storage/memory-engine.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { BackgroundWork } from "../time/background-work.ts";
import { TimeBudget } from "../time/time-budget.ts";
import { encodeRecord } from "./core/record-format.ts";
import { actor, timestampAt } from "./core/version.ts";
import { RecordStore } from "./record-store.ts";

test.each(["shard", "keyspace"])(
  "a hash tree that was built while a %s was being deleted is discarded",
  async (deleted) => {
    const { promise, resolve, reject } = Promise.withResolvers<boolean>();
    const store = new RecordStore({
      engine: new MemoryEngine(),
      background: new BackgroundWork(new TimeBudget(new VirtualClock(), () => {})),
      random: seededRandom(1),
      isDamaged: () => false,
      durable() {},
      refused() {},
      onFatal: reject,
    });
    const record = encodeRecord({
      kind: "register",
      actor: actor(1),
      timestamp: timestampAt(1),
      value: utf8("v"),
      expiresAt: 0,
    });
    store.put({ shard: SHARD, keyspace: KEYSPACE, key: utf8("k") }, undefined, record);
    await store.settled();
    if (deleted === "shard") store.clearShard(SHARD, resolve);
    else store.keepKeyspaces(() => false, resolve);
    store.treeOf(SHARD);
    store.commit();
    expect(await promise).toBe(true);
    expect(store.treeOf(SHARD)?.root).toBe(0);
  },
);
