import { expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { consoleLog } from "../../env/console-log.ts";
import { systemClock } from "../../env/system-clock.ts";
import { utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { openLsm } from "../../storage/lsm.ts";
import { ApplyBuffer } from "../state/apply-buffer.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { GroupData } from "../state/group-data.ts";
import { Eviction } from "./eviction.ts";
import { GroupLimits } from "./group-limits.ts";

/** A group of one shard, whose keys have an expiry time and exceed the limit of their keyspace. */
async function openFull(keys: number, valueBytes: number) {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  const engine = await openLsm(env, "/d");
  const data = new GroupData(shardRange(0), new EngineKeys(), new ApplyBuffer(engine), "");
  const value = new Uint8Array(valueBytes);
  data.revision = 2;
  for (let i = 0; i < keys; i++)
    data.apply({
      kind: "put",
      shard: shardId(0),
      keyspace: undefined,
      key: utf8(`k${i}`),
      value,
      deadline: 1e15,
      indexedDeadline: 0,
      isCollection: false,
      event: "set",
    });
  data.writeBack();
  const sizeLimits = new Map([
    [undefined, { bytes: keys * valueBytes, whenFull: "evict-expiring" }],
  ] as const);
  const metadata = { isCurrent: true };
  const limits = new GroupLimits(
    data,
    { shards: 1, slotOfKeyspace: () => undefined },
    {
      limits: () => sizeLimits,
      areCurrent: () => metadata.isCurrent,
      random: seededRandom(1),
      refused: () => {},
      evicted: () => {},
    },
  );
  while (limits.count());
  const eviction = new Eviction(limits, undefined, () => {});
  return { data, metadata, eviction, [Symbol.asyncDispose]: () => engine.close() };
}

test("no key is chosen if the metadata has become too old since `isDue`", async () => {
  await using group = await openFull(10, 10);
  expect(group.eviction.isDue).toBe(true);
  group.metadata.isCurrent = false;
  expect(group.eviction.next()).toBeUndefined();
  group.metadata.isCurrent = true;
  expect(group.eviction.next()?.victims).not.toBeEmpty();
});

test("a run through the expiry index ends after one large value", async () => {
  await using group = await openFull(40, 64 * 1024);
  using get = spyOn(group.data, "get");
  expect(group.eviction.next()?.victims.length).toBeGreaterThan(0);
  expect(get.mock.calls.filter(([, keyspace]) => keyspace === undefined)).toHaveLength(1);
});
