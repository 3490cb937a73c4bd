import { describe, expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import type { QuorumSettings, QuorumWrite } from "../../protocol/messages.ts";
import { KEYSPACE, LeaderlessCluster, LWW, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { GET, increment, put, putExpiring, remove } from "../../test/support/leaderless/requests.ts";
import { testSeed } from "../../test/support/seed.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { errorText, OVERFLOW } from "../redis/errors.ts";
import { encodeVector } from "./core/record-format.ts";
import { actor, timestampAt } from "./core/version.ts";
import { recordKey } from "./keys.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const SEED = testSeed("leaderless changes");
const TRUE = { kind: "boolean", value: true } as const;
const FALSE = { kind: "boolean", value: false } as const;
/** What the client library sends if its caller passes no context. */
const NO_CONTEXT: QuorumWrite = { level: undefined, context: undefined };
const INT64_MAX = 2n ** 63n - 1n;

function clusterOf(conflicts: QuorumSettings["conflicts"]): LeaderlessCluster {
  return new LeaderlessCluster(seededRandom(SEED), 2, { ...LWW, conflicts });
}

describe("siblings", () => {
  test("a missing key has no values and an empty context", async () => {
    const response = await clusterOf("siblings").answer(n1, GET);
    expect(response).toEqual({ kind: "siblings", values: [], context: new Uint8Array(0) });
  });

  test("a delete without a context removes all values", async () => {
    const cluster = clusterOf("siblings");
    for (const value of ["a", "b"]) await cluster.answer(n1, put(value, NO_CONTEXT));
    expect(await cluster.answer(n2, remove(NO_CONTEXT))).toEqual(TRUE);
    expect(await cluster.answer(n1, GET)).toMatchObject({ values: [] });
    expect(await cluster.answer(n2, remove(NO_CONTEXT))).toEqual(FALSE);
  });

  test("a delete with the context of a missing key removes nothing, and returns false", async () => {
    const cluster = clusterOf("siblings");
    await cluster.answer(n1, put("a", NO_CONTEXT));
    expect(await cluster.answer(n2, remove({ level: undefined, context: new Uint8Array(0) }))).toEqual(FALSE);
    expect(await cluster.answer(n1, GET)).toMatchObject({ values: [utf8("a")] });
  });

  test("a context with more versions than a record can hold is refused", async () => {
    const cluster = clusterOf("siblings");
    const context = encodeVector(
      Array.from({ length: 2 ** 16 }, (_, at) => ({ actor: actor(at + 1), timestamp: timestampAt(1) })),
    );
    expect(await cluster.answer(n1, put("a", { level: undefined, context }))).toMatchObject({
      error: "BAD_REQUEST",
    });
    expect(await cluster.answer(n1, GET)).toMatchObject({ values: [] });
  });

  test("a value that is written again becomes the newest", async () => {
    const cluster = clusterOf("siblings");
    for (const value of ["a", "b"]) await cluster.answer(n1, put(value, NO_CONTEXT));
    await cluster.answer(n1, putExpiring("a", 100, NO_CONTEXT));
    expect(await cluster.answer(n1, GET)).toMatchObject({ values: [utf8("b"), utf8("a")] });
    await cluster.pass(200);
    expect(await cluster.answer(n1, GET)).toMatchObject({ values: [utf8("a"), utf8("b")] });
  });

  test("neither expired nor equal values count towards the limit", async () => {
    const cluster = clusterOf("siblings");
    for (let i = 0; i < 100; i++) void cluster.execute(n1, putExpiring(`v${i}`, 200, NO_CONTEXT));
    expect(await cluster.answer(n1, put("a", NO_CONTEXT))).toMatchObject({ error: "BAD_REQUEST" });
    await cluster.pass(300);
    for (let i = 0; i < 101; i++) expect(await cluster.answer(n1, put("a", NO_CONTEXT))).toEqual(TRUE);
    expect(await cluster.answer(n2, GET)).toMatchObject({ values: [utf8("a")] });
  });
});

describe.each(["lww", "siblings"] as const)("deadlines with %s", (conflicts) => {
  test("ttl and explain report the deadline of the newest value", async () => {
    const cluster = clusterOf(conflicts);
    await cluster.answer(n1, put("a", NO_CONTEXT));
    await cluster.answer(n1, putExpiring("b", 100_000, NO_CONTEXT));
    const response = await cluster.answer(n2, { ...GET, kind: "ttl", form: "at" });
    const expiresAtMs = response.kind === "integer" ? Number(response.value) : 0;
    expect(expiresAtMs - cluster.clock.wallMs()).toBeWithin(99_000, 100_001);
    expect(await cluster.answer(n2, { ...GET, kind: "explain" })).toMatchObject({
      explanation: { expiresAtMs },
    });
  });

  test("a deadline beyond 48 bits does not wrap around", async () => {
    const cluster = clusterOf(conflicts);
    await cluster.answer(n1, putExpiring("a", 2 ** 48));
    expect(await cluster.answer(n2, { ...GET, kind: "exists" })).toEqual(TRUE);
  });
});

describe("the range of a counter", () => {
  test("does not depend on deleted increments", async () => {
    const cluster = clusterOf("counter");
    for (let i = 0; i < 100; i++) {
      expect(await cluster.answer(n1, increment(INT64_MAX))).toEqual({ kind: "integer", value: INT64_MAX });
      await cluster.answer(n1, remove());
    }
    await cluster.answer(n1, increment(1n));
    expect(await cluster.answer(n2, GET)).toMatchObject({ value: utf8("1") });
  });

  test("does not depend on which node took which increment", async () => {
    const cluster = clusterOf("counter");
    for (let i = 0; i < 5; i++) {
      expect(await cluster.answer(n1, increment(INT64_MAX))).toEqual({ kind: "integer", value: INT64_MAX });
      expect(errorText(await cluster.answer(n2, increment(1n)))).toBe(OVERFLOW);
      expect(await cluster.answer(n2, increment(-INT64_MAX))).toEqual({ kind: "integer", value: 0n });
    }
  });
});

test("an exception after the replicas have responded fails only its request", async () => {
  const cluster = clusterOf("siblings");
  const truncated = Uint8Array.of(2, 0, 0, 0, 0, 0, 0, 1);
  for (const { engine } of cluster.members.values()) {
    const batch = engine.newBatch();
    batch.put(recordKey({ shard: SHARD, keyspace: KEYSPACE, key: GET.key }), truncated);
    await engine.write(batch);
  }
  for (const request of [GET, put("a"), { ...GET, kind: "explain" } as const]) {
    expect(await cluster.answer(n1, request)).toMatchObject({ error: "INTERNAL" });
  }
  expect(await cluster.answer(n1, { ...put("a"), key: utf8("other") })).toEqual(TRUE);
});
