import { expect, test } from "bun:test";
import { logIndex, shardId } from "../../../protocol/ids.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../../protocol/slots.ts";
import { dataPathOf } from "../../../test/support/replica/data-path.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { TRUE } from "../../data/responses.ts";
import { utf8 } from "../../lib/bytes.ts";
import { EntryBuffers } from "../log/entry-buffers.ts";
import { ApplyBuffer } from "./apply-buffer.ts";
import { EngineKeys } from "./engine-keys.ts";
import { EntryEncoder, EntryReader } from "./entry-codec.ts";
import { KeyValueMachine } from "./key-value-machine.ts";
import { DEFAULT_SESSION_LIMITS } from "./sessions.ts";

const SHARDS = 4;
const [S0, S2, S3] = [shardId(0), shardId(2), shardId(3)];
const keyIn = (shard: number) =>
  [..."abcdefgh"].map((name) => utf8(name)).find((key) => shardOfSlot(slotOf(key), SHARDS) === shard)!;
const stampOf = (session: number) => ({ session, sequence: 1, acknowledgedBelow: 1 });

function setUp(sessionLimits = DEFAULT_SESSION_LIMITS) {
  const buffer = new ApplyBuffer(new MemoryEngine());
  const machine = KeyValueMachine.create(shardRange(0, SHARDS), buffer, new EngineKeys(), { sessionLimits });
  return { machine, buffer };
}

function apply(machine: KeyValueMachine, fill: (batch: EntryEncoder) => void): void {
  const batch = new EntryEncoder(new EntryBuffers(1024));
  fill(batch);
  const reader = new EntryReader();
  reader.open(batch.take(1, logIndex(0)));
  machine.apply(reader, undefined);
}

/** Executes and applies atomic batches, each with one key in each of its shards, as one entry. */
function write(machine: KeyValueMachine, batches: number[][], stamp = NO_SESSION) {
  const { executor } = dataPathOf(machine, { shards: SHARDS });
  const responses: unknown[] = [];
  executor.beginEntry(1, 1);
  apply(machine, (batch) => {
    for (const shards of batches) {
      const entries = shards.map((shard) => ({ key: keyIn(shard), value: utf8("v") }));
      responses.push(executor.execute(shardId(shards[0]!), { kind: "batch", stamp, entries }, stamp, batch));
    }
  });
  return responses;
}

test("after a split, a write to shards of both groups fails as a whole, and a pin of 0.9.0 has no effect", () => {
  const { machine } = setUp();
  const pin: LogCommand = { kind: "pin", width: SHARDS };
  machine.splitOff(S2);
  apply(machine, (batch) => batch.add(pin));
  expect(write(machine, [[0, 2]])).toMatchObject([{ error: "CROSS_SHARD" }]);
  expect(machine.data.get(S0, undefined, keyIn(0))).toBeUndefined();
  expect(write(machine, [[0, 1]])).toMatchObject([{ kind: "boolean" }]);
});

test("the child answers a retry whose keys the split has separated, and continues revisions and watch tokens", () => {
  const { machine } = setUp();
  const stamp = stampOf(machine.sessions.open(S3, 1));
  write(machine, [[3, 0]], stamp);
  const token = machine.data.watched(S3).watch(machine.data.engineKey(S3, undefined, keyIn(3)), true);
  const child = machine.splitOff(S2);
  const isUnchanged = () =>
    child.data.watched(S3).isUnchanged(child.data.engineKey(S3, undefined, keyIn(3)), true, token);
  expect(write(child, [[3, 0]], stamp)).toEqual([TRUE]);
  expect(isUnchanged()).toBe(true);
  write(child, [[3]]);
  expect(isUnchanged()).toBe(false);
  expect(child.data.get(S3, undefined, keyIn(3))?.revision).toBe(3);
});

test("the child knows that its keys may have deadlines", () => {
  const { machine } = setUp();
  machine.data.latestDeadlineMs = 5000;
  expect(machine.splitOff(S2).data.latestDeadlineMs).toBe(5000);
});

test("pending writes of two shards are distinct although their stamps are equal", () => {
  const { machine } = setUp();
  const session = machine.sessions.open(S0, 1);
  expect(machine.sessions.open(S3, 1)).toBe(session);
  write(machine, [[0], [3]], stampOf(session));
  expect(machine.data.get(S3, undefined, keyIn(3))).toBeDefined();
});

test("a narrower snapshot deletes the upper shards, and a wider one is refused", () => {
  const leader = setUp().machine;
  const wide = leader.dump();
  leader.splitOff(S2);
  const { machine, buffer } = setUp();
  write(machine, [[1], [2], [3]]);
  machine.checkDump(leader.dump());
  machine.restore(leader.dump());
  using stored = buffer.reader().iterate({});
  expect([stored.next(), stored.key[2], stored.next()]).toEqual([true, 1, false]);
  expect(() => machine.checkDump(wide)).toThrow(
    "the snapshot has 4 shards, but the group serves only shards 0-1",
  );
});

test("a group evicts its oldest sessions in any shard, at the same point after a restore", () => {
  const limits = { ...DEFAULT_SESSION_LIMITS, responsesMax: 8 };
  const { machine } = setUp(limits);
  for (let timeMs = 1; timeMs <= 24; timeMs++) machine.sessions.open(shardId(timeMs % SHARDS), timeMs);
  const copy = setUp(limits).machine;
  copy.restore(machine.dump());
  for (const { sessions } of [machine, copy]) {
    sessions.open(S0, 25);
    const ids = [0, 1, 2, 3].flatMap((shard) =>
      sessions
        .of(shardId(shard))
        .list()
        .map(({ id }) => id),
    );
    expect([Math.min(...ids), ids.length]).toEqual([5, 21]);
  }
});
