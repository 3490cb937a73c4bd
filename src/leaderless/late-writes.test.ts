/**
 * Attempts of writes that reach a replica late, or whose outcome their client did not wait for
 * (`protocol/client/causal-clock.ts`).
 */
import { expect, test } from "bun:test";
import { limitAt } from "../../protocol/client/causal-clock.ts";
import { nodeId } from "../../protocol/ids.ts";
import { NO_SESSION, type WriteRequest } from "../../protocol/messages.ts";
import { KEYSPACE, LeaderlessCluster, LWW } from "../../test/support/leaderless/leaderless-cluster.ts";
import { testSeed } from "../../test/support/seed.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { timestampAt } from "./core/version.ts";

const [n1, n2, n3] = ["n1", "n2", "n3"].map(nodeId) as [never, never, never];
const TARGET = { stamp: NO_SESSION, keyspace: KEYSPACE } as const;
const DONE = { kind: "boolean", value: true } as const;

const put = (key: string, value: string): WriteRequest => ({
  ...TARGET,
  kind: "put",
  key: utf8(key),
  value: utf8(value),
  condition: "always",
});

async function started(conflicts: "lww" | "siblings" | "counter" = "lww"): Promise<LeaderlessCluster> {
  const random = seededRandom(testSeed("late writes"));
  const cluster = new LeaderlessCluster(random, 3, { ...LWW, conflicts });
  await cluster.pass(10);
  return cluster;
}

/** The request as a client sends it now. */
function attempt<Request extends WriteRequest>(
  cluster: LeaderlessCluster,
  request: Request,
  clock = 0,
): Request {
  const sent = { ...request };
  sent.clock = clock;
  sent.timestampLimit = limitAt(cluster.clock.wallMs(), clock);
  return sent;
}

async function read(cluster: LeaderlessCluster, key: string): Promise<string | undefined> {
  const get = { kind: "get", key: utf8(key), consistency: "all", keyspace: KEYSPACE } as const;
  const answer = await cluster.answer(n3, get);
  if (answer.kind !== "value") throw new Error(answer.kind);
  return answer.value && fromUtf8(answer.value);
}

test("a write that arrives after its limit is refused, and tells the time", async () => {
  for (const conflicts of ["lww", "siblings"] as const) {
    const cluster = await started(conflicts);
    const late = attempt(cluster, put("k", "old"));
    await cluster.pass(2_000);
    const answer = await cluster.answer(n1, late);
    expect(answer).toMatchObject({ error: "TOO_LATE" });
    expect(answer.timeMs).toBe(Math.floor(cluster.clock.wallMs()));
    expect(cluster.recordsOf(n1)).toEqual({});
    expect(await cluster.answer(n1, attempt(cluster, put("k", "new")))).toMatchObject(DONE);
  }
});

test("a write that its coordinator brings to the others late loses against what its client wrote since", async () => {
  const cluster = await started();
  // The coordinator's clock is ahead, so that its timestamp is the highest.
  cluster.members.get(n1)!.skewMs = 900;
  const first = attempt(cluster, put("k", "old"));
  const unheard = cluster.execute(n1, first);
  await cluster.clock.until(() => Object.keys(cluster.recordsOf(n1)).length === 1);
  cluster.isolate(n1);
  const clock = first.timestampLimit!;
  const retry = await cluster.answer(n2, attempt(cluster, put("k", "old"), clock));
  await cluster.answer(n2, attempt(cluster, { ...TARGET, kind: "delete", key: utf8("k") }, retry.clock!));
  cluster.heal();
  await cluster.pass(3_000);
  expect((await unheard).kind).toBe("error");
  expect(await read(cluster, "k")).toBeUndefined();
});

test("a coordinator that finds a later write does not go above the limit", async () => {
  const cluster = await started();
  // By its clock the attempt is in time, and it has missed the later write.
  cluster.members.get(n1)!.skewMs = -5_000;
  const late = attempt(cluster, put("k", "old"));
  await cluster.pass(2_000);
  cluster.isolate(n1);
  await cluster.answer(n2, put("k", "new"));
  cluster.heal();
  const answer = await cluster.answer(n1, late);
  expect(answer).toMatchObject({ error: "TOO_LATE" });
  expect(await read(cluster, "k")).toBe("new");
});

test("a late deletion of a counter does not remove later increments", async () => {
  const cluster = await started("counter");
  const add = (delta: bigint) => ({ ...TARGET, kind: "increment", key: utf8("c"), delta }) as const;
  const late = attempt(cluster, { ...TARGET, kind: "delete", key: utf8("c") } as const);
  await cluster.pass(100);
  await cluster.answer(n2, attempt(cluster, add(5n), limitAt(cluster.clock.wallMs() - 100, 0)));
  await cluster.pass(100);
  expect(await cluster.answer(n1, late)).toMatchObject({ error: "TOO_LATE" });
  expect(await read(cluster, "c")).toBe("5");
});

test("a batch of which only a part came too late may have taken effect", async () => {
  const cluster = await started();
  const entries = Array.from({ length: 1_000 }, (_, at) => ({ key: utf8(`k${at}`), value: utf8("v") }));
  const clock = timestampAt(cluster.clock.wallMs() + 1_000);
  const batch: WriteRequest = attempt(cluster, { ...TARGET, kind: "batch", entries } as const, clock);
  // Each key takes a timestamp, and there is room for about half of them.
  batch.timestampLimit = clock + 500;
  expect(await cluster.answer(n1, batch)).toMatchObject({ error: "TIMEOUT" });
  expect([await read(cluster, "k0"), await read(cluster, "k999")]).toEqual(["v", undefined]);
});

test("a key with a stamp from the far future can still be written", async () => {
  const cluster = await started();
  const { skewMs } = cluster.members.get(n1)!;
  cluster.members.get(n1)!.skewMs = 3_600_000;
  await cluster.answer(n1, put("k", "ahead"));
  cluster.members.get(n1)!.skewMs = skewMs;
  expect(await cluster.answer(n2, attempt(cluster, put("k", "now")))).toMatchObject(DONE);
  expect(await read(cluster, "k")).toBe("now");
});
