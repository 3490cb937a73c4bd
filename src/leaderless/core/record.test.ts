import { describe, expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";
import { utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { deleteCounter, increment, NO_COUNTER, totalOf } from "./counter.ts";
import { merge } from "./merge.ts";
import { type CounterRecord, deadFrom, type LeaderlessRecord, type SiblingsRecord } from "./record.ts";
import { decodeRecord, encodeRecord, mergeEncoded, REGISTER_HEADER_BYTES } from "./record-format.ts";
import { deleteSiblings, NO_SIBLINGS, putSibling } from "./siblings.ts";
import { actor, type Timestamp, timestampAt, type VersionVector } from "./version.ts";

const ACTORS = [actor(11), actor(22), actor(33)];
const timestamp = (value: number) => value as Timestamp;

/**
 * A random register, with few timestamps and actors, so that ties occur. A dot stands for one change, so the
 * rest follows from it.
 */
function anyRegister(random: Random): LeaderlessRecord {
  const at = 1 + random.below(6);
  const by = ACTORS[random.below(3)]!;
  const value = (at + by) % 4 === 0 ? undefined : utf8(`${at} by ${by}`);
  const written = {
    kind: "register",
    timestamp: timestamp(at),
    actor: by,
    value,
    expiresAt: at % 3 === 0 ? 1000 + at : 0,
  } as const;
  const later = at + 1 + random.below(3);
  if (value === undefined || random.below(2) === 0) return written;
  return { ...written, deadline: { actor: by, timestamp: timestamp(later), expiresAt: 2000 + later } };
}

describe("three replicas that exchange their records in any order", () => {
  const seed = testSeed("record");

  /** Runs random changes and exchanges, then has all replicas exchange everything. */
  function converge<T extends LeaderlessRecord>(
    random: Random,
    empty: T,
    change: (record: T, replica: number, at: Timestamp) => T,
  ): T {
    const records = ACTORS.map(() => empty);
    let clock = 0;
    for (let step = 0; step < 40; step++) {
      const replica = random.below(3);
      const other = random.below(3);
      if (random.below(3) === 0) records[replica] = merge(records[replica]!, records[other]!) as T;
      else records[replica] = change(records[replica]!, replica, timestamp(++clock));
    }
    const [a, b, c] = records as [T, T, T];
    const merged = merge(merge(a, b), c);
    for (const [x, y, z] of [
      [b, c, a],
      [c, a, b],
      [c, b, a],
    ] as [T, T, T][]) {
      expect(merge(x, merge(y, z))).toEqual(merged);
    }
    expect(merge(merged, a)).toEqual(merged);
    return merged as T;
  }

  test("registers keep the latest write", () => {
    const random = seededRandom(seed);
    for (let run = 0; run < 200; run++) {
      const written = Array.from({ length: 5 }, () => anyRegister(random));
      const latest = written.reduce(merge);
      expect(written.toReversed().reduce(merge)).toEqual(latest);
      expect(merge(latest, latest)).toEqual(latest);
    }
  });

  test("siblings keep each value that no write or deletion has seen", () => {
    const random = seededRandom(seed + 1);
    for (let run = 0; run < 200; run++) {
      const alive = new Set<string>();
      const merged = converge<SiblingsRecord>(random, NO_SIBLINGS, (record, replica, at) => {
        const context: VersionVector = random.below(2) === 0 ? record.seen : [];
        if (context.length > 0)
          for (const { value } of record.values) alive.delete(new TextDecoder().decode(value));
        const by = ACTORS[replica]!;
        if (random.below(5) === 0) return deleteSiblings(record, context, by, at);
        alive.add(`value ${at}`);
        return putSibling(record, context, {
          actor: by,
          timestamp: at,
          value: utf8(`value ${at}`),
          expiresAt: 0,
        });
      });
      expect(new Set(merged.values.map(({ value }) => new TextDecoder().decode(value)))).toEqual(alive);
    }
  });

  test("counters add up what no deletion has seen", () => {
    const random = seededRandom(seed + 2);
    for (let run = 0; run < 200; run++) {
      let sum = 0n;
      const merged = converge<CounterRecord>(random, NO_COUNTER, (record, replica, at) => {
        const by = BigInt(random.below(100) - 50);
        sum += by;
        return increment(record, by, ACTORS[replica]!, at);
      });
      expect(totalOf(merged)).toBe(sum);
    }
  });
});

test("a deletion of a counter leaves increments that it has not seen", () => {
  const [a, b] = ACTORS as [(typeof ACTORS)[0], (typeof ACTORS)[0]];
  const first = increment(NO_COUNTER, 5n, a, timestamp(1));
  const deleted = deleteCounter(first, timestamp(2));
  const meanwhile = increment(increment(first, 2n, a, timestamp(3)), 10n, b, timestamp(3));
  expect(totalOf(deleted)).toBe(0n);
  expect(deadFrom(deleted)).toBe(timestamp(2));
  expect(totalOf(merge(deleted, meanwhile) as CounterRecord)).toBe(12n);
});

test("a counter that one replica has forgotten starts again at 0", () => {
  const [a] = ACTORS as [(typeof ACTORS)[0]];
  const deleted = deleteCounter(increment(NO_COUNTER, 5n, a, timestamp(1)), timestamp(2));
  const anew = increment(NO_COUNTER, 1n, a, timestamp(9));
  expect(totalOf(merge(deleted, anew) as CounterRecord)).toBe(1n);
  expect(merge(anew, deleted)).toEqual(merge(deleted, anew));
});

test("a value with a deadline is dead from then on, whichever came last", () => {
  const [a, b] = ACTORS as [(typeof ACTORS)[0], (typeof ACTORS)[0]];
  const written: LeaderlessRecord = {
    kind: "register",
    timestamp: timestampAt(10),
    actor: a,
    value: utf8("v"),
    expiresAt: 20,
  };
  expect(deadFrom(written)).toBe(timestampAt(20));
  const extended: LeaderlessRecord = {
    ...written,
    deadline: { actor: b, timestamp: timestampAt(15), expiresAt: 90 },
  };
  expect(deadFrom(merge(written, extended))).toBe(timestampAt(90));
  const later: LeaderlessRecord = { ...written, timestamp: timestampAt(16), value: utf8("w"), expiresAt: 0 };
  expect(merge(extended, later)).toEqual(later);
});

describe("as bytes", () => {
  const [a, b] = ACTORS as [(typeof ACTORS)[0], (typeof ACTORS)[0]];
  const records: LeaderlessRecord[] = [
    { kind: "register", timestamp: timestampAt(4_000_000_000_000), actor: a, value: utf8("v"), expiresAt: 0 },
    {
      kind: "register",
      timestamp: timestamp(1),
      actor: actor(2 ** 48 - 1),
      value: new Uint8Array(0),
      expiresAt: 2 ** 45,
    },
    { kind: "register", timestamp: timestamp(1), actor: a, value: undefined, expiresAt: 0 },
    {
      kind: "register",
      timestamp: timestamp(1),
      actor: a,
      value: utf8("v"),
      expiresAt: 7,
      deadline: { actor: b, timestamp: timestamp(2), expiresAt: 8 },
    },
    putSibling(
      putSibling(NO_SIBLINGS, [], { actor: a, timestamp: timestamp(7), value: utf8("one"), expiresAt: 0 }),
      [],
      { actor: b, timestamp: timestamp(8), value: utf8("two"), expiresAt: 99 },
    ),
    increment(increment(NO_COUNTER, -(2n ** 63n), a, timestamp(5)), 2n ** 63n - 1n, b, timestamp(6)),
  ];

  test("records come back as they were", () => {
    for (const record of records) expect(decodeRecord(encodeRecord(record))).toEqual(record);
  });

  test("a register takes 14 bytes beside its value", () => {
    expect(encodeRecord(records[0]!).length).toBe(REGISTER_HEADER_BYTES + 1);
    expect(REGISTER_HEADER_BYTES).toBe(14);
  });

  test("damaged bytes are refused, or are another record", () => {
    const random = seededRandom(testSeed("record bytes"));
    for (let run = 0; run < 5000; run++) {
      const bytes = encodeRecord(records[random.below(records.length)]!).slice();
      for (let flips = random.below(4); flips >= 0; flips--)
        bytes[random.below(bytes.length)] = random.below(256);
      const cut = bytes.subarray(0, random.below(bytes.length + 1));
      try {
        encodeRecord(decodeRecord(cut));
      } catch (error) {
        if ((error as Error).name !== "ProtocolError") throw error;
      }
    }
  });
});

test("merging siblings that add nothing returns the same bytes, so that a replica does not store them again", () => {
  const sibling = { actor: ACTORS[0]!, timestamp: timestamp(1), value: utf8("a"), expiresAt: 0 };
  const older = putSibling(NO_SIBLINGS, [], sibling);
  const newer = encodeRecord(putSibling(older, [], { ...sibling, timestamp: timestamp(2) }));
  expect(mergeEncoded(newer, newer.slice())).toBe(newer);
  expect(mergeEncoded(newer, encodeRecord(older))).toBe(newer);
  expect(mergeEncoded(encodeRecord(older), newer)).toBe(newer);
});
