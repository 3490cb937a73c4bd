import { expect, test } from "bun:test";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { type KeyspaceId, keyspaceId, logIndex, shardId } from "../../../protocol/ids.ts";
import {
  type ClientResponse,
  NO_SESSION,
  type PutCondition,
  type SessionStamp,
} from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { dataPathOf } from "../../../test/support/replica/data-path.ts";
import { type LoggedWrite, replay } from "../../../test/support/replica/old-commands.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { EntryBuffers } from "../log/entry-buffers.ts";
import { ApplyBuffer } from "../state/apply-buffer.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { EntryEncoder, EntryReader } from "../state/entry-codec.ts";
import { KeyValueMachine } from "../state/key-value-machine.ts";
import type { KeyspaceMetadata } from "../state/keyspaces.ts";

const LIMITS = { idleMs: 1000, sessionsMax: 3, responsesMax: 1e6 };

/** Shared by all machines, as in a node. */
const keys = new EngineKeys();

function setUp(engine = new MemoryEngine()) {
  const buffer = new ApplyBuffer(engine);
  const machine = KeyValueMachine.create(shardRange(2), buffer, keys, { sessionLimits: LIMITS });
  return {
    machine,
    engine,
    /** Applies one entry of these commands. */
    apply: (timeMs: number, ...writes: (LoggedWrite | Uint8Array)[]) =>
      replay(machine, timeMs, writes).map(outcome),
    get: (key: string) => {
      const value = buffer.reader().getEntry(Uint8Array.of(1, 0, 2, 0, 0, ...utf8(key)))?.value;
      return value && fromUtf8(value);
    },
  };
}

const outcome = (answer: ClientResponse) => {
  if (answer.kind === "error") return answer.error;
  return "value" in answer ? answer.value : answer.kind;
};
const put = (key: string, value: string, condition: PutCondition = "always", stamp = NO_SESSION) =>
  ({ kind: "put", stamp, key: utf8(key), value: utf8(value), condition }) as const;
const remove = (key: string) => ({ kind: "delete", stamp: NO_SESSION, key: utf8(key) }) as const;
const add = (key: string, delta: bigint, stamp: SessionStamp = NO_SESSION) =>
  ({ kind: "increment", stamp, key: utf8(key), delta }) as const;
const swap = (key: string, expected: string | undefined, value: string | undefined) =>
  ({
    kind: "compareAndSet",
    stamp: NO_SESSION,
    key: utf8(key),
    expected: expected === undefined ? undefined : utf8(expected),
    value: value === undefined ? undefined : utf8(value),
  }) as const;
const OPEN = { kind: "openSession", shard: shardId(2) } as const;

test("puts see the writes before them in the same entry", () => {
  const { apply, get } = setUp();
  expect(apply(1, put("a", "1", "ifPresent"), put("a", "2", "ifAbsent"), put("a", "3", "ifAbsent"))).toEqual([
    false,
    true,
    false,
  ]);
  expect(get("a")).toBe("2");
  expect(apply(2, put("a", "4", "ifPresent"), put("a", "5"))).toEqual([true, true]);
  expect(get("a")).toBe("5");
});

test("a delete reports whether the key existed", () => {
  const { apply, get } = setUp();
  expect(apply(1, remove("a"), put("a", "1"), remove("a"), remove("a"))).toEqual([false, true, true, false]);
  expect(get("a")).toBeUndefined();
});

test("a counter begins at 0, and never leaves 64 bits", () => {
  const { apply, get } = setUp();
  expect(apply(1, add("n", 5n), add("n", -7n))).toEqual([5n, -2n]);
  apply(2, put("n", "9223372036854775806"));
  expect(apply(3, add("n", 1n), add("n", 1n))).toEqual([9223372036854775807n, "NOT_AN_INTEGER"]);
  expect(get("n")).toBe("9223372036854775807");
  apply(4, put("n", " 1"));
  expect(apply(5, add("n", 1n))).toEqual(["NOT_AN_INTEGER"]);
  expect(get("n")).toBe(" 1");
});

test("compare-and-set compares values and missing keys", () => {
  const { apply, get } = setUp();
  expect(apply(1, swap("a", "1", "2"), swap("a", undefined, "1"), swap("a", undefined, "3"))).toEqual([
    false,
    true,
    false,
  ]);
  expect(apply(2, swap("a", "1", "2"), swap("a", "1", "3"))).toEqual([true, false]);
  expect(get("a")).toBe("2");
  expect(apply(3, swap("a", "2", undefined), swap("a", undefined, undefined))).toEqual([true, true]);
  expect(get("a")).toBeUndefined();
});

test("a batch sets all its keys", () => {
  const { apply, get } = setUp();
  const entries = ["a", "b"].map((key) => ({ key: utf8(key), value: utf8(`value of ${key}`) }));
  expect(apply(1, { kind: "batch", stamp: NO_SESSION, entries })).toEqual([true]);
  expect([get("a"), get("b")]).toEqual(["value of a", "value of b"]);
});

test("a write of a session is applied once, however often it arrives", () => {
  const { apply, get, machine } = setUp();
  const session = machine.sessions.open(shardId(2), 100);
  const stamp = { session, sequence: 1, acknowledgedBelow: 1 };
  expect(apply(101, add("n", 1n, stamp), add("n", 1n, stamp))).toEqual([1n, 1n]);
  expect(apply(102, add("n", 1n, stamp))).toEqual([1n]);
  expect(apply(103, add("n", 1n, { ...stamp, sequence: 2, acknowledgedBelow: 2 }))).toEqual([2n]);
  // The client has confirmed the first reply, so a late copy gets no answer about its outcome.
  expect(apply(104, add("n", 1n, stamp))).toEqual(["SESSION_EXPIRED"]);
  expect(get("n")).toBe("2");
});

test("a write of an unknown session is refused with an unknown outcome", () => {
  const { apply, get } = setUp();
  const stamp = { session: 77, sequence: 1, acknowledgedBelow: 1 };
  expect(apply(1, put("a", "1", "always", stamp))).toEqual(["SESSION_EXPIRED"]);
  expect(get("a")).toBeUndefined();
});

test("a restored dump remembers the same replies", () => {
  const first = setUp();
  const session = first.machine.sessions.open(shardId(2), 100);
  const stamp = { session, sequence: 1, acknowledgedBelow: 1 };
  first.apply(101, put("n", "x"), add("n", 1n, stamp), add("m", 4n, { ...stamp, sequence: 2 }));
  const second = setUp(first.engine);
  second.machine.restore(first.machine.dump());
  expect(second.apply(102, add("n", 1n, stamp), add("m", 4n, { ...stamp, sequence: 2 }))).toEqual([
    "NOT_AN_INTEGER",
    4n,
  ]);
  expect(second.machine.dump()).toEqual(first.machine.dump());
});

test("shards do not see each other's keys", () => {
  const engine = new MemoryEngine();
  const { apply } = setUp(engine);
  apply(1, put("a", "1"));
  const other = KeyValueMachine.create(shardRange(3), new ApplyBuffer(engine), keys, {
    sessionLimits: LIMITS,
  });
  expect(replay(other, 2, [remove("a")])).toEqual([{ kind: "boolean", value: false }]);
});

test("keyspaces do not see each other's keys, and a dropped one leaves no data", () => {
  const { apply, machine } = setUp();
  const [first, second] = [keyspaceId(1), keyspaceId(2)];
  apply(1, put("a", "0"), { ...put("a", "1"), keyspace: first }, { ...put("a", "2"), keyspace: second });
  const shared = dataPathOf(machine).reader;
  const read = (keyspace: KeyspaceId | undefined) => {
    const get = { kind: "get", key: utf8("a"), consistency: "linearizable", keyspace } as const;
    const answer = shared.read(shardId(2), get, 0, {
      index: 0,
      logMs: 1,
      clockMs: 1,
      wallMs: 1,
      checksClockExpiry: false,
    });
    return answer?.kind === "value" ? answer.value && fromUtf8(answer.value) : answer?.kind;
  };
  expect([undefined, first, second].map(read)).toEqual(["0", "1", "2"]);
  expect(apply(2, { ...remove("a"), keyspace: first }, { ...add("a", 5n), keyspace: second })).toEqual([
    true,
    7n,
  ]);
  expect([undefined, first, second].map(read)).toEqual(["0", undefined, "7"]);

  const metadata: KeyspaceMetadata = { version: 3, next: keyspaceId(3), drops: 1, live: [] };
  expect(machine.keyspaceCommand({ ...metadata, drops: 0 })).toBeUndefined();
  const encoder = new EntryEncoder(new EntryBuffers(1024));
  encoder.add(machine.keyspaceCommand(metadata)!);
  const reader = new EntryReader();
  reader.open(encoder.take(3, logIndex(0)));
  machine.apply(reader, undefined);
  expect(machine.keyspaceCommand(metadata)).toBeUndefined();
  expect(apply(4, { ...put("a", "3"), keyspace: second })).toEqual(["NO_KEYSPACE"]);
  expect([undefined, second].map(read)).toEqual(["0", undefined]);
  expect(apply(5, { ...put("a", "4"), keyspace: keyspaceId(3) })).toEqual([true]);
});

/** The command with the results of Redis commands, after the requirement that precedes it. */
function results(stamp: SessionStamp, skipped: number, clears: boolean, key: string, reply: string) {
  const writer = new ByteWriter();
  writer.append(Uint8Array.of(10, 0x82, 2));
  writer.text("0.2.0");
  writer.u8(12);
  writer.arrayHeader(8);
  for (const number of [stamp.session, stamp.sequence, stamp.acknowledgedBelow, skipped]) writer.uint(number);
  writer.bool(clears);
  writer.arrayHeader(3);
  writer.bytes(utf8(key));
  writer.bytes(utf8("result"));
  writer.uint(0);
  writer.bytes(utf8(reply));
  writer.arrayHeader(2);
  writer.bytes(utf8(key));
  writer.text("set");
  return writer.copy();
}

test("a session that opens between two writes serves the second one", () => {
  const { apply, get } = setUp();
  const stamp = { session: 100, sequence: 1, acknowledgedBelow: 1 };
  expect(apply(100, put("a", "1"), OPEN, add("a", 1n, stamp))).toEqual([true, 2n]);
  expect(get("a")).toBe("2");
});

test("clear and the results of Redis commands replace the keys", () => {
  const { apply, get } = setUp();
  apply(1, put("a", "1"), { kind: "clear", stamp: NO_SESSION, shard: shardId(2) }, put("b", "1"));
  expect([get("a"), get("b")]).toEqual([undefined, "1"]);
  expect(apply(2, results(NO_SESSION, 0, true, "c", "+OK"))).toEqual([utf8("+OK")]);
  expect([get("b"), get("c")]).toEqual([undefined, "result"]);
});

test("results are ignored if the leader did not expect that a retry before them is skipped", () => {
  const { apply, get, machine } = setUp();
  const stamp = { session: machine.sessions.open(shardId(2), 100), sequence: 1, acknowledgedBelow: 1 };
  const retried = add("n", 1n, stamp);
  apply(
    101,
    retried,
    retried,
    results(NO_SESSION, 0, false, "a", ""),
    results(NO_SESSION, 1, false, "b", ""),
  );
  expect(["n", "a", "b"].map(get)).toEqual(["1", undefined, "result"]);
});

test("a session keeps an error in place of a reply above 16 KiB", () => {
  const { apply, machine } = setUp();
  const stamp = { session: machine.sessions.open(shardId(2), 100), sequence: 1, acknowledgedBelow: 1 };
  const long = results(stamp, 0, false, "a", "x".repeat(16 * 1024 + 1));
  expect(apply(101, long, long)).toEqual(["INTERNAL", "INTERNAL"]);
});

test("an old command after a record of effects stops the node", () => {
  const { apply, machine } = setUp();
  machine.data.revision = 1;
  expect(() => apply(1, put("a", "1"))).toThrow("an old command follows a record of effects");
});
