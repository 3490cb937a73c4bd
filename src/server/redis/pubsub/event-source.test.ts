import { expect, test } from "bun:test";
import { shardId } from "../../../../protocol/ids.ts";
import { shardRange } from "../../../../protocol/shard-range.ts";
import { VirtualClock } from "../../../../test/support/virtual-clock.ts";
import { FLUSH_EVENT } from "../../../data/key-events.ts";
import { NO_EVENT } from "../../../data/transaction.ts";
import { systemClock } from "../../../env/system-clock.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { EventSource } from "./event-source.ts";

test("own events include unknown events, but not those that are never published", () => {
  const events = ["set", NO_EVENT, FLUSH_EVENT, "unknown"].map((name) => ({
    shard: shardId(0),
    keyspace: undefined,
    key: utf8("key"),
    name,
    revision: 1,
    isOwn: true,
  }));
  const segment = { shards: shardRange(0, 1), from: 0, to: 1, ageMs: 0, events };
  const own = new EventSource(systemClock()).ownEvents([segment], { isOnlyExpiry: false, extras: "" });
  expect(own.map(({ name }) => name)).toEqual(["set", "unknown"]);
});

test("the keymiss events of one turn take bounded memory", async () => {
  const clock = new VirtualClock();
  const source = new EventSource(clock);
  const counts: number[] = [];
  source.add({
    wish: { isOnlyExpiry: false, extras: "m" },
    take: (segments) => void counts.push(segments.flatMap(({ events }) => events).length),
  });
  for (const count of [1000, 1]) {
    for (let i = 0; i < count; i++) source.happened(undefined, new Uint8Array(64 * 1024 - 256), "keymiss");
    await clock.step();
  }
  expect(counts.filter(Boolean)).toEqual([512, 1]);
});
