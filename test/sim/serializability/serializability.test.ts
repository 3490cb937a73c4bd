import { expect, test } from "bun:test";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import type { ListOperation, ListTransaction } from "./history.ts";
import { assertStrictlySerializable } from "./serializability.ts";

/**
 * A transaction such as `append x 1, read y 2 3`. By default all are committed, concurrent and on different
 * connections.
 */
type Sample = string | readonly [string, Partial<ListTransaction>];

function check(samples: readonly Sample[]): void {
  assertStrictlySerializable(
    samples.map((sample, number) => {
      const [text, changes] = typeof sample === "string" ? [sample, {}] : sample;
      const operations = text.split(", ").map(parseOperation);
      const times = { invokedAtMs: 0, returnedAtMs: 100 };
      return {
        connection: `c${number}`,
        form: "MULTI",
        outcome: "committed",
        operations,
        ...times,
        ...changes,
      };
    }),
  );
}

function parseOperation(text: string): ListOperation {
  const [kind, key, ...rest] = text.split(" ") as [ListOperation["kind"], string, ...string[]];
  if (kind === "read") return { kind, key, elements: rest };
  if (kind === "delete" || kind === "expire") return { kind, key };
  return { kind, key, element: rest[0]!, ...(rest.length > 1 && { length: Number(rest[1]) }) };
}

const at = (timeMs: number): Partial<ListTransaction> => ({
  invokedAtMs: timeMs,
  returnedAtMs: timeMs + 0.5,
});
const inTurn = (...texts: string[]): Sample[] => texts.map((text, number) => [text, at(number)]);
const pipelined = (...texts: string[]): Sample[] => texts.map((text) => [text, { connection: "p" }]);
const unknown = (text: string): Sample => [text, { ...at(-1), outcome: "unknown" }];

/** A transaction of the connection `p` on one shard. Its lane has the shards 0 and 1 by default. */
const onShard = (shard: number, text: string, changes: Partial<ListTransaction> = {}): Sample => [
  text,
  { connection: "p", order: { shards: [shard], lane: [0, 1] }, ...changes },
];
const PUBLISH: Sample = ["read z", { connection: "p", message: "m" }];
const announced = (text: string): Sample => [text, { heard: "m" }];
const REVERSED = "read x, read y 2";

const LACKS = /lacks an acknowledged write/;

test.each<[string, RegExp, Sample[]]>([
  [
    "a write cycle",
    /ww x.*ww y/s,
    ["append x 1, append y 2", "append x 3, append y 4", "read x 1 3, read y 4 2"],
  ],
  ["circular information flow", /wr x.*wr y/s, ["append x 1, read y 2", "append y 2, read x 1"]],
  ["read skew", /wr x.*rw y/s, ["append x 1, append y 2", "read x 1, read y"]],
  ["write skew", /rw x.*rw y/s, ["read x, append y 1", "read y, append x 2"]],
  ["a long fork", /T4/, ["append x 1", "append y 2", "read x 1, read y", "read x, read y 2"]],
  ["a lost update", /rw x.*rw x/s, ["set x 1", "read x 1, set x 2", "read x 1, set x 3"]],
  ["writes against real time", /real time/, [...inTurn("append x 1", "append y 2"), "read x, read y 2"]],
  ["a read from the future", /real time/, inTurn("read x 1", "append x 1")],
  ["reordered writes of a pipeline", /pipeline x/, [...pipelined("append x 1", "append x 2"), "read x 2 1"]],
  ["a read that overtakes a write", /pipeline x/, pipelined("append x 1", "read x")],
  ["a write that overtakes a read", /pipeline x/, pipelined("read x 1", "append x 1")],
  ["reordered writes of a lane", /lane/, [onShard(0, "append x 1"), onShard(1, "append y 2"), REVERSED]],
  [
    "an unknown write that overtakes its lane",
    /lane/,
    [onShard(0, "append x 1"), onShard(1, "append y 2", { outcome: "unknown" }), REVERSED],
  ],
  ["an early message", /message/, [...pipelined("append x 1"), PUBLISH, announced("read x")]],
  [
    "a message without its write",
    /message/,
    [["append x 1", { message: "m", outcome: "unknown" }], announced("read x")],
  ],
  ["a duplicate append", /duplicate write/, ["append x 1", "append x 2", "read x 1 2 1"]],
  ["a duplicate set", LACKS, ["set x 1", ...inTurn("read x 1", "set x 2", "read x 1")]],
  ["an append repeated after a set", /incompatible/, ["append x 1", "set x 2", "read x 1", "read x 2 1"]],
  ["diverged lists", /incompatible/, ["append x 1", "append x 2", "append x 3", "read x 1 2", "read x 1 3"]],
  ["a lost first append", LACKS, inTurn("append x 1", "read x")],
  ["a lost append between others", LACKS, inTurn("append x 1", "append x 2", "append x 3", "read x 1 3")],
  ["a lost prefix", /cycle/, inTurn("append x 1", "append x 2", "read x 2")],
  ["a lost write after a deletion", LACKS, inTurn("delete x", "append x 1", "read x")],
  ["a lost deletion", LACKS, inTurn("append x 1", "delete x", "read x 1")],
  ["a deadline that survives a set", LACKS, inTurn("set x 1, expire x", "set x 2", "read x")],
  ["an expired value that returns", LACKS, inTurn("set x 1, expire x", "read x", "read x 1")],
  ["an aborted read", /aborted read/, [["append x 1", { outcome: "aborted" }], "read x 1"]],
  ["an intermediate read", /intermediate read/, ["append x 1, append x 2", "read x 1"]],
  [
    "half of an unknown transaction",
    /cycle/,
    [unknown("append x 1, append y 2"), ...inTurn("read x 1", "read y")],
  ],
  ["a missing own write", /contradicts its own/, ["append x 1, read x"]],
  ["an element of another key", /never written/, ["append x 1", "read y 1"]],
  ["a set that appends", /kept the old value/, ["append x 1", "set x 2", "read x 1 2"]],
  ["a wrong length", /wrong reply 1 instead of 2/, ["append x a 1", "append x b 1", "read x a b"]],
])("the checker finds %s", (_name, message, samples) => {
  expect(() => check(samples)).toThrow(message);
});

test.each<[string, Sample[]]>([
  ["reordered lanes", [onShard(0, "append x 1"), onShard(2, "append y 2"), REVERSED]],
  [
    "a late write with an unknown outcome",
    [onShard(0, "append x 1", { outcome: "unknown" }), onShard(1, "append y 2"), REVERSED, "read x 1"],
  ],
  [
    "a message before an unknown write",
    [onShard(0, "append x 1", { outcome: "unknown" }), PUBLISH, announced("read x"), "read x 1"],
  ],
  ["a message before a later write", [PUBLISH, ...pipelined("append x 1"), announced("read x")]],
])("the checker accepts %s", (_name, samples) => {
  expect(() => check(samples)).not.toThrow();
});

test("a cycle shows its transactions and the reason for each step", () => {
  expect(() => check([...inTurn("append x 1", "read z", "append y 2"), "read x, read y 2"])).toThrow(
    `dependency cycle
  T1: c3, MULTI, 0.00 to 100.00 ms, committed: read x [], read y [2]
      comes before T2: rw x
  T2: c0, MULTI, 0.00 to 0.50 ms, committed: append x 1
      comes before T3: real time
  T3: c2, MULTI, 2.00 to 2.50 ms, committed: append y 2
      comes before T1: wr y`,
  );
});

/**
 * Executes random transactions one at a time, and reports overlapping times. Unknown ones commit late or
 * never.
 */
function serialHistory(random: Random): ListTransaction[] {
  let lists = new Map<string, { readonly elements: readonly string[]; readonly expires?: boolean }>();
  let serial = 0;
  return Array.from({ length: 60 }, (_, timeMs): ListTransaction => {
    for (const [key, { expires }] of lists) if (expires && random.below(4) === 0) lists.delete(key);
    const changed = new Map(lists);
    const operations = Array.from({ length: 1 + random.below(4) }, (): ListOperation => {
      const key = "xyz"[random.below(3)]!;
      const list = changed.get(key) ?? { elements: [] };
      const kind = (["set", "delete", "expire", "append", "append", "append"] as const)[random.below(10)];
      if (kind === undefined) return { kind: "read", key, elements: list.elements };
      const element = String(serial++);
      if (kind === "append") changed.set(key, { ...list, elements: [...list.elements, element] });
      if (kind === "set") changed.set(key, { elements: [element] });
      if (kind === "delete") changed.delete(key);
      if (kind === "expire" && changed.has(key)) changed.set(key, { ...list, expires: true });
      return kind === "append" || kind === "set" ? { kind, key, element } : { kind, key };
    });
    const outcome = (["aborted", "unknown"] as const)[random.below(8)] ?? "committed";
    const hasReply = outcome === "committed";
    if (hasReply || (outcome === "unknown" && random.below(2) === 0)) lists = changed;
    const invokedAtMs = timeMs - random.below(hasReply ? 4 : 20);
    return {
      connection: `c${random.below(4)}`,
      form: "MULTI",
      invokedAtMs,
      returnedAtMs: hasReply ? timeMs + random.below(4) : invokedAtMs,
      outcome,
      operations: operations.filter(({ kind }) => hasReply || kind !== "read"),
    };
  });
}

test("the checker accepts serial executions", () => {
  const random = seededRandom(testSeed("serializability"));
  for (let run = 0; run < 200; run++)
    expect(() => assertStrictlySerializable(serialHistory(random))).not.toThrow();
});
