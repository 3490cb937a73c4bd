import { expect, test } from "bun:test";
import { keyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { ExpiringKeys } from "./expiring-keys.ts";

const SHARD = shardId(3);
const SECOND = 1_000;

function setUp() {
  const clock = new VirtualClock();
  const engine = new MemoryEngine();
  const keys = new EngineKeys();
  const expired: string[] = [];
  const state = { led: [SHARD] as ShardId[], isWanted: true };
  const expiring = new ExpiringKeys({
    clock,
    logTimeMs: () => clock.nowMs(),
    engine,
    keys,
    led: () => state.led,
    isWanted: () => state.isWanted,
    expired: (keyspace, key) => expired.push(`${keyspace ?? 0} ${fromUtf8(key)}`),
  });
  /** Sets a key as its leader does. */
  const set = (key: string, deadline: number, keyspace?: number): void => {
    const target = {
      shard: SHARD,
      keyspace: keyspace === undefined ? undefined : keyspaceId(keyspace),
      key: utf8(key),
    };
    const batch = engine.newBatch();
    batch.put(keys.of(SHARD, target.keyspace, target.key), utf8("v"), deadline);
    engine.writeUnlogged(batch);
    expiring.committed(
      { kind: "setDeadline", ...target, deadline, event: "expire", indexedDeadline: 0 },
      true,
    );
  };
  return { clock, expired, state, expiring, set };
}

test("keys expire at their latest deadline, whether they were set before or after the client asked", () => {
  const { clock, expired, expiring, set } = setUp();
  set("early", 2 * SECOND);
  set("late", 200 * SECOND);
  set("other", 3 * SECOND, 0x12345);
  expiring.start();
  set("new", SECOND);
  set("longer", SECOND);
  set("longer", 5 * SECOND);
  set("kept", SECOND);
  set("kept", 0);
  clock.advance(6 * SECOND);
  expect(expired).toEqual(["0 new", "0 early", `${0x12345} other`, "0 longer"]);
  clock.advance(250 * SECOND);
  expect(expired.slice(4)).toEqual(["0 late"]);
});

test("a pass over many keys finds all of them in steps", () => {
  const { clock, expired, expiring, set } = setUp();
  for (let i = 0; i < 4_500; i++) set(`k${i}`, i % 9 === 0 ? 10 * SECOND : 0);
  expiring.start();
  clock.advance(11 * SECOND);
  expect(new Set(expired).size).toBe(500);
  expect(expired).toHaveLength(500);
});

test("only the leader tells of a key, and only while a client wants to know", () => {
  const { clock, expired, state, expiring, set } = setUp();
  set("a", 2 * SECOND);
  set("b", 4 * SECOND);
  set("c", 6 * SECOND);
  expiring.start();
  state.led = [];
  clock.advance(3 * SECOND);
  state.led = [SHARD];
  clock.advance(2 * SECOND);
  state.isWanted = false;
  clock.advance(5 * SECOND);
  expect(expired).toEqual(["0 b"]);
});

test("the keys of a flushed keyspace do not expire", () => {
  const { clock, expired, expiring, set } = setUp();
  expiring.start();
  set("flushed", SECOND);
  set("other", SECOND, 1);
  expiring.committed({ kind: "clear", shard: SHARD, keyspace: undefined }, true);
  clock.advance(2 * SECOND);
  expect(expired).toEqual(["1 other"]);
});
