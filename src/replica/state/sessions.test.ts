import { describe, expect, test } from "bun:test";
import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import { ProtocolError } from "../../../protocol/errors.ts";
import { shardId } from "../../../protocol/ids.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import type { SessionStamp } from "../../../protocol/messages.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { SESSIONS_BYTES_MAX } from "../snapshot/snapshot-head.ts";
import { ApplyBuffer } from "./apply-buffer.ts";
import { EngineKeys } from "./engine-keys.ts";
import { DEFAULT_SESSION_LIMITS, SESSION_EXPIRED, SessionTable } from "./sessions.ts";
import { StoredReplies } from "./stored-replies.ts";

const stamp = (session: number, sequence: number, acknowledgedBelow = 1): SessionStamp => ({
  session,
  sequence,
  acknowledgedBelow,
});
const answer = (value: bigint): WriteResponse => ({ kind: "integer", value });

const tableWith = (limits = DEFAULT_SESSION_LIMITS) =>
  new SessionTable(
    new StoredReplies(shardId(0), new EngineKeys(), new ApplyBuffer(new MemoryEngine())),
    limits,
  );

describe("sessions", () => {
  test("a retried write gets the remembered reply", () => {
    const table = tableWith();
    const id = table.open(1000);
    expect(table.lookup(stamp(id, 1))).toBeUndefined();
    table.remember(stamp(id, 1), 1000, answer(7n));
    expect(table.lookup(stamp(id, 1))).toEqual(answer(7n));
    expect(table.lookup(stamp(id, 2))).toBeUndefined();
  });

  test("writes of a pipeline may arrive in any order", () => {
    const table = tableWith();
    const id = table.open(0);
    table.remember(stamp(id, 3), 0, answer(3n));
    table.remember(stamp(id, 1), 0, answer(1n));
    expect(table.lookup(stamp(id, 2))).toBeUndefined();
    expect(table.lookup(stamp(id, 3))?.kind).toBe("integer");
  });

  test("a confirmed reply is forgotten, and its sequence number is never new again", () => {
    const table = tableWith();
    const id = table.open(0);
    table.remember(stamp(id, 1), 0, answer(1n));
    table.remember(stamp(id, 2), 0, answer(2n));
    table.remember(stamp(id, 3, 3), 0, answer(3n));
    expect(table.lookup(stamp(id, 1))).toBe(SESSION_EXPIRED);
    expect(table.lookup(stamp(id, 2))).toBe(SESSION_EXPIRED);
    expect(table.lookup(stamp(id, 3))?.kind).toBe("integer");
  });

  test("confirming a huge sequence number takes no time", () => {
    const table = tableWith();
    const id = table.open(0);
    table.remember(stamp(id, 1), 0, answer(1n));
    table.remember(stamp(id, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER), 0, answer(2n));
    expect(table.lookup(stamp(id, 1))).toBe(SESSION_EXPIRED);
  });

  test("an unknown session is expired, and session 0 means no session", () => {
    const table = tableWith();
    expect(table.lookup(stamp(99, 1))).toBe(SESSION_EXPIRED);
    expect(table.lookup(stamp(0, 0))).toBeUndefined();
  });

  test("sessions expire by log time, and their numbers are not used again", () => {
    const table = tableWith({ idleMs: 100, sessionsMax: 10, responsesMax: 100 });
    const first = table.open(0);
    const second = table.open(50);
    table.remember(stamp(second, 1), 90, answer(1n));
    const third = table.open(150);
    expect(table.lookup(stamp(first, 1))).toBe(SESSION_EXPIRED);
    expect(table.lookup(stamp(second, 2))).toBeUndefined();
    expect(new Set([first, second, third]).size).toBe(3);
  });

  test("beyond the limit of sessions, the one idle for longest expires", () => {
    const table = tableWith({ idleMs: 1e9, sessionsMax: 2, responsesMax: 100 });
    const first = table.open(1);
    const second = table.open(2);
    table.remember(stamp(first, 1), 3, answer(1n));
    table.open(4);
    expect(table.size).toBe(2);
    expect(table.lookup(stamp(first, 1))?.kind).toBe("integer");
    expect(table.lookup(stamp(second, 1))).toBe(SESSION_EXPIRED);
  });

  test("beyond the limit of replies, the session idle for longest expires, but never the writing one", () => {
    const table = tableWith({ idleMs: 1e9, sessionsMax: 10, responsesMax: 4 });
    const [first, second, third] = [table.open(1), table.open(2), table.open(3)];
    for (let sequence = 1; sequence <= 2; sequence++) {
      for (const id of [first, second]) table.remember(stamp(id, sequence), 10 + id, answer(1n));
    }
    expect(table.size).toBe(3);
    table.remember(stamp(second, 3), 20, answer(1n));
    // The third session had no replies, and was idle for longest.
    expect(table.lookup(stamp(third, 1))).toBe(SESSION_EXPIRED);
    expect(table.lookup(stamp(first, 1))).toBe(SESSION_EXPIRED);
    expect(table.lookup(stamp(second, 3))?.kind).toBe("integer");
    const restored = tableWith({ idleMs: 1e9, sessionsMax: 10, responsesMax: 4 });
    restored.restore(decodeObject(encodeObject(table.dump())));
    for (let sequence = 4; sequence <= 9; sequence++) {
      restored.remember(stamp(second, sequence), 30, answer(1n));
    }
    expect(restored.size).toBe(1);
    const other = restored.open(40);
    restored.remember(stamp(other, 1), 50, answer(1n));
    expect(restored.lookup(stamp(second, 9))).toBe(SESSION_EXPIRED);
  });

  test("the largest table fits into the head of a snapshot", () => {
    const { sessionsMax, responsesMax } = DEFAULT_SESSION_LIMITS;
    const rows = encodeObject([
      Number.MAX_SAFE_INTEGER,
      Number.MAX_SAFE_INTEGER,
      Number.MAX_SAFE_INTEGER,
      [],
    ]).length;
    const row = encodeObject([Number.MAX_SAFE_INTEGER, ["NOT_AN_INTEGER", "x".repeat(64)]]).length;
    expect(sessionsMax * rows + responsesMax * row).toBeLessThan(SESSIONS_BYTES_MAX);
  });

  test("an invalid dump is refused", () => {
    const table = tableWith({ idleMs: 1, sessionsMax: 2, responsesMax: 4 });
    const whole = [
      8,
      [
        [
          1,
          2.5,
          3,
          [
            [3, true],
            [4, 5],
            [5, ["NOT_AN_INTEGER", "x"]],
            [6, -7n],
          ],
        ],
      ],
    ];
    table.checkDump(whole);
    table.restore(whole);
    const bad: unknown[] = [
      null,
      {},
      [8],
      [8, [], 1],
      [-1, []],
      [1.5, []],
      [8, [[1, 2, 3]]],
      [8, [["1", 2, 3, []]]],
      [8, [[1, "2", 3, []]]],
      [8, [[1, 2, 3, [[3]]]]],
      [8, [[1, 2, 3, [[3, null]]]]],
      [8, [[1, 2, 3, [[3, ["NO_ERROR", "x"]]]]]],
      [8, [[1, 2, 3, [[3, ["__proto__", "x"]]]]]],
      [
        8,
        [
          [1, 2, 3, []],
          [2, 2, 3, []],
          [3, 2, 3, []],
        ],
      ],
    ];
    for (const dump of bad) expect(() => table.checkDump(dump)).toThrow(ProtocolError);
  });

  test("a restored table is the dumped one", () => {
    const table = tableWith();
    const id = table.open(5);
    table.remember(stamp(id, 1), 6, answer(1n));
    table.remember(stamp(id, 2, 2), 6, answer(2n ** 62n));
    table.remember(stamp(id, 3, 2), 6, { kind: "boolean", value: false });
    const error = { kind: "error", error: "NOT_AN_INTEGER", message: "no", leader: undefined } as const;
    table.remember(stamp(id, 4, 2), 6, error);
    const copy = tableWith();
    copy.restore(decodeObject(encodeObject(table.dump())));
    expect(copy.dump()).toEqual(table.dump());
    expect(copy.lookup(stamp(id, 2))).toEqual(answer(2n ** 62n));
    expect(copy.lookup(stamp(id, 4))).toEqual(error);
    expect(copy.open(7)).toBe(table.open(7));
  });
});
