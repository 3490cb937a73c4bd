/** The order of leaderless writes: after all acknowledged writes, and in a pipeline. */
import { describe, expect, test } from "bun:test";
import { withoutSiblings } from "../../protocol/client/siblings.ts";
import { nodeId } from "../../protocol/ids.ts";
import type { ClientResponse, QuorumSettings, WriteRequest } from "../../protocol/messages.ts";
import { LeaderlessCluster, LWW } from "../../test/support/leaderless/leaderless-cluster.ts";
import { expire, GET, increment, put, remove } from "../../test/support/leaderless/requests.ts";
import { testSeed } from "../../test/support/seed.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";

const [n1, n2, n3] = [nodeId("n1"), nodeId("n2"), nodeId("n3")];
const SEED = testSeed("leaderless write order");
const TRUE = { kind: "boolean", value: true } as const;

function clusterOf(settings: Partial<QuorumSettings> = {}): LeaderlessCluster {
  return new LeaderlessCluster(seededRandom(SEED), 3, { ...LWW, ...settings });
}

async function read(cluster: LeaderlessCluster): Promise<string | undefined> {
  const response = withoutSiblings(await cluster.answer(n3, GET));
  if (response.kind !== "value") throw new Error(JSON.stringify(response));
  return response.value && fromUtf8(response.value);
}

/** n1 acknowledges `writes` with a clock that is ahead, and stops. Only n2 has them. */
async function missedByN3(
  settings: Partial<QuorumSettings>,
  ...writes: readonly WriteRequest[]
): Promise<LeaderlessCluster> {
  const cluster = clusterOf(settings);
  await cluster.pass(200);
  cluster.members.get(n1)!.skewMs = 4_000;
  cluster.cut(n1, n3);
  for (const write of writes) await cluster.answer(n1, write);
  await cluster.pass(20);
  cluster.stop(n1);
  return cluster;
}

describe.each([false, true])("a coordinator that has missed writes, sloppy: %p", (sloppy) => {
  test("writes a value that does not inherit the earlier deadline", async () => {
    const cluster = clusterOf({ sloppy });
    await cluster.answer(n2, put("old"));
    await cluster.pass(200);
    cluster.members.get(n1)!.skewMs = 4_000;
    cluster.cut(n1, n3);
    await cluster.answer(n1, expire(1));
    await cluster.pass(20);
    cluster.stop(n1);
    expect(await cluster.answer(n3, put("new"))).toEqual(TRUE);
    await cluster.pass(5_000);
    expect(await read(cluster)).toBe("new");
  });

  test("replaces their siblings", async () => {
    const cluster = await missedByN3({ conflicts: "siblings", sloppy }, put("old"));
    await cluster.answer(n3, put("new"));
    expect(await read(cluster)).toBe("new");
  });

  test.each(["lww", "siblings", "counter"] as const)("deletes them with %s", async (conflicts) => {
    const cluster = await missedByN3(
      { conflicts, sloppy },
      conflicts === "counter" ? increment(5n) : put("old"),
    );
    expect(await cluster.answer(n3, remove())).toEqual(TRUE);
    expect(await read(cluster)).toBeUndefined();
  });

  test("includes them in the result of an increment", async () => {
    const cluster = await missedByN3({ conflicts: "counter", sloppy }, increment(5n));
    expect(await cluster.answer(n3, increment(1n))).toEqual({ kind: "integer", value: 6n });
  });
});

test("a delete at one removes the siblings that a read would return", async () => {
  const cluster = await missedByN3({ conflicts: "siblings", write: "one" }, put("old"));
  expect(await cluster.answer(n3, remove())).toEqual(TRUE);
  expect(await read(cluster)).toBeUndefined();
});

describe("pipelined writes of a key keep their order", () => {
  test("while other nodes write the key", async () => {
    const cluster = clusterOf();
    for (let round = 0; round < 100; round++) {
      const responses: ClientResponse[] = [];
      for (const value of ["first", "second"]) {
        for (const node of cluster.nodes) {
          void cluster.execute(node, put(value)).then((response) => responses.push(response));
        }
        await cluster.pass(round % 3);
      }
      await cluster.clock.until(() => responses.length === 6);
      expect(responses).toEqual(Array(6).fill(TRUE));
      expect(await read(cluster)).toBe("second");
    }
  });

  test.each(["one", "quorum"] as const)("if one of them sets a deadline, at %s", async (write) => {
    const cluster = clusterOf({ write });
    for (const request of [put("old"), expire(1), put("new")]) void cluster.execute(n1, request);
    await cluster.pass(100);
    expect(await read(cluster)).toBe("new");
  });
});

describe("while the other replicas are silent", () => {
  test("a write at quorum does nothing, and a write at one does not wait for it", async () => {
    const cluster = clusterOf();
    cluster.paused.add(n2).add(n3);
    const responses: ClientResponse[] = [];
    for (const request of [put("refused"), put("taken", { level: "one", context: undefined })]) {
      void cluster.execute(n1, request).then((response) => responses.push(response));
    }
    await cluster.clock.until(() => responses.length === 2);
    expect(responses).toMatchObject([TRUE, { error: "UNAVAILABLE" }]);
  });

  test.each([{ write: "one" }, { sloppy: true }] as const)("deletes succeed with %j", async (settings) => {
    const cluster = clusterOf({ ...settings, conflicts: "siblings" });
    cluster.paused.add(n2).add(n3);
    expect(await cluster.answer(n1, put("a"))).toEqual(TRUE);
    expect(await cluster.answer(n1, remove())).toEqual(TRUE);
  });
});

test("with R + W > N, a put at one follows the writes of all replicas that it can reach", async () => {
  const cluster = await missedByN3({ write: "one", read: "all" }, put("old"));
  expect(await cluster.answer(n3, put("new"))).toEqual(TRUE);
  expect(await read(cluster)).toBe("new");
});

test("a concurrent deadline does not revive a key that a past deadline has deleted", async () => {
  const cluster = clusterOf({ write: "one", read: "one" });
  await cluster.answer(n1, put("old", { level: "all", context: undefined }));
  cluster.isolate(n1);
  expect(await cluster.answer(n1, expire(0))).toEqual(TRUE);
  await cluster.pass(10);
  expect(await cluster.answer(n2, expire(60_000))).toEqual(TRUE);
  cluster.heal();
  await cluster.pass(500);
  expect(await read(cluster)).toBeUndefined();
});

test.each(["succeeds", "times out"])(
  "a batch has an unknown outcome if one key is refused and another %s",
  async (other) => {
    const cluster = clusterOf({ conflicts: "siblings" });
    const quorum = { level: undefined, context: undefined };
    for (let i = 0; i < 100; i++) void cluster.execute(n1, put(`v${i}`, quorum));
    await cluster.pass(100);
    if (other === "times out") {
      for (const node of [n2, n3]) cluster.members.get(node)!.engine.write = () => new Promise(() => {});
    }
    const entries = ["k", "other"].map((key) => ({ key: utf8(key), value: utf8("v") }));
    expect(await cluster.answer(n1, { ...remove(quorum), kind: "batch", entries })).toMatchObject({
      error: "TIMEOUT",
      message: expect.stringContaining("100 concurrent values"),
    });
  },
);
