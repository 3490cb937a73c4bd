import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { transactionRequest } from "../../protocol/client/transaction-messages.ts";
import { shardId } from "../../protocol/ids.ts";
import { TRANSACTION_ITEMS_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { ClientRequest, ClientResponse } from "../../protocol/messages.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { type Client, type Comparison, connect, type Transaction } from "../../src/client/client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";

const SHARDS = 8;
const cleanup = new AsyncDisposableStack();
afterAll(() => cleanup.disposeAsync());

async function start(options: MemoryNodeOptions = {}) {
  const { node, port } = (await startMemoryNodes(1, { shards: SHARDS, groups: 1, ...options }))[0]!;
  cleanup.defer(() => node.stop());
  const client = cleanup.use(await connect(`127.0.0.1:${port}`, { requestTimeoutMs: 20_000 }));
  const execute = (request: ClientRequest) =>
    new Promise<ClientResponse>((resolve) =>
      node.execute(request, { reply: (_, response) => resolve(response) }, 1, "forward"),
    );
  return { client, execute };
}

let store: Client;
beforeAll(async () => {
  store = (await start()).client;
});

const refusal = (code: string, message = "") => ({
  code,
  outcome: "notDone",
  message: expect.stringContaining(message),
});

describe("compareAndRun", () => {
  test("operations run in order, and their writes share one revision", async () => {
    const { revision: before } = await store.compareAndRun({ success: [{ put: "old", value: "1" }] });
    const { revision, results } = await store.compareAndRun({
      success: [
        { get: "old" },
        { delete: "old" },
        { delete: "old" },
        { put: "new", value: "", ttlMs: 60_000 },
        { get: "new" },
      ],
    });
    expect(revision).toBeGreaterThan(before);
    expect(results).toEqual([
      { kind: "get", value: utf8("1"), revision: before },
      { kind: "delete", existed: true },
      { kind: "delete", existed: false },
      { kind: "put" },
      { kind: "get", value: utf8(""), revision },
    ]);
    expect(await store.ttl("new")).toBeWithin(50_000, 60_001);
    expect((await store.compareAndRun({ success: [{ delete: "old" }] })).revision).toBe(0);
  });

  test("all comparisons must hold", async () => {
    const { revision } = await store.compareAndRun({ success: [{ put: "k", value: "v" }] });
    const holding: Comparison[] = [
      { key: "k", value: "v" },
      { key: "k", revision },
      { key: "k", exists: true },
      { key: "none", revision: 0 },
      { key: "none", exists: false },
    ];
    const failing: Comparison[] = [
      { key: "k", value: "w" },
      { key: "k", revision: revision + 1 },
      { key: "k", revision: 0 },
      { key: "k", exists: false },
      { key: "none", value: "" },
      { key: "none", exists: true },
    ];
    const branchFor = async (compare: Comparison[]): Promise<unknown[]> => {
      const lists = {
        success: [{ put: "ran", value: "success" }],
        failure: [{ put: "ran", value: "failure" }],
      };
      return [(await store.compareAndRun({ compare, ...lists })).succeeded, await store.getText("ran")];
    };
    expect(await branchFor(holding)).toEqual([true, "success"]);
    for (const comparison of failing)
      expect(await branchFor([...holding, comparison])).toEqual([false, "failure"]);
  });

  test("a collection has a revision but no value, and the error undoes earlier writes", async () => {
    await store.command(["HSET", "hash", "f", "v"]);
    const write = { put: "undone", value: "1" };
    await expect(store.compareAndRun({ success: [write, { get: "hash" }] })).rejects.toMatchObject(
      refusal("WRONG_TYPE"),
    );
    await expect(
      store.compareAndRun({ compare: [{ key: "hash", value: "" }], failure: [write] }),
    ).rejects.toMatchObject(refusal("WRONG_TYPE"));
    expect(await store.exists("undone")).toBe(false);
    await store.compareAndRun({ compare: [{ key: "hash", exists: true }], success: [{ delete: "hash" }] });
    expect(await store.exists("hash")).toBe(false);
  });

  test("lists and results have limits", async () => {
    const gets = Array.from({ length: TRANSACTION_ITEMS_MAX }, () => ({ get: "large" }));
    expect((await store.compareAndRun({ success: gets })).results).toHaveLength(TRANSACTION_ITEMS_MAX);
    await expect(store.compareAndRun({ failure: [...gets, { get: "" }] })).rejects.toMatchObject(
      refusal("TOO_LARGE"),
    );
    await store.compareAndRun({ success: [{ put: "large", value: new Uint8Array(VALUE_BYTES_MAX) }] });
    await expect(
      store.compareAndRun({ success: [{ put: "undone", value: "1" }, ...gets.slice(1)] }),
    ).rejects.toMatchObject(refusal("TOO_LARGE"));
    expect(await store.exists("undone")).toBe(false);
    const [read] = (await store.compareAndRun({ success: [{ get: "large" }, { delete: "large" }] })).results;
    expect(read?.kind === "get" && read.value?.length).toBe(VALUE_BYTES_MAX);
  });

  test.each([
    [{}, "needs a comparison or an operation"],
    [{ comparisons: [], success: [{ delete: "k" }] }, 'found string "comparisons"'],
    [
      { compare: [{ key: "k", value: undefined }] },
      "compare[0] must be an object with one of value, revision, exists",
    ],
    [{ compare: [{ key: "k", value: "v", revision: 1 }] }, 'found string "revision"'],
    [{ success: [{ put: "k", value: "v", ttl: 5 }] }, 'found string "ttl"'],
    [{ success: [{ put: "k", value: "v", ttlMs: 5, keepTtl: true }] }, "one of ttlMs"],
  ])("%j is refused", async (request, message) => {
    await expect(store.compareAndRun(request as never)).rejects.toMatchObject(
      refusal("BAD_REQUEST", message),
    );
  });

  test("keys of several shards need the coordinator after a split, even in the list that does not run", async () => {
    const { client } = await start();
    const tagged = { success: [{ put: "{a}1", value: "1" }], failure: [{ get: "{a}2" }] };
    const spread = { ...tagged, failure: [{ get: "b" }] };
    await client.compareAndRun(spread);
    await client.splitGroup(4);
    expect(await client.compareAndRun(spread)).toMatchObject({ succeeded: true, revision: 0 });
    expect((await client.compareAndRun(tagged)).revision).toBeGreaterThan(0);
  });

  test.each([1, 1000])("a retry gets the first result, with a value of %d bytes", async (bytes) => {
    const { client, execute } = await start();
    await client.put("k", "x".repeat(bytes));
    const key = utf8("k");
    const shard = shardId(shardOfSlot(slotOf(key), SHARDS));
    const { value } = (await execute({ kind: "openSession", shard })) as { value: bigint };
    const request = transactionRequest(
      {
        compare: [],
        success: [
          { kind: "get", key },
          { kind: "delete", key },
        ],
        failure: [],
      },
      { session: Number(value), sequence: 1, acknowledgedBelow: 1 },
    );
    const first = structuredClone(await execute(request));
    await client.put("k", "later");
    expect(await execute(request)).toEqual(first);
    expect(await client.getText("k")).toBe("later");
  });
});

describe("transaction", () => {
  test("concurrent increments of a missing key all count", async () => {
    const increment = async (tx: Transaction): Promise<number> => {
      const count = Number((await tx.getText("count")) ?? 0) + 1;
      tx.put("count", String(count));
      return count;
    };
    const counts = await Promise.all(Array.from({ length: 30 }, () => store.transaction(increment)));
    expect([new Set(counts).size, await store.getText("count")]).toEqual([30, "30"]);
  });

  test("reads see the transaction's own writes, and others see none before the commit", async () => {
    await store.put("gone", "1", { ttlMs: 60_000 });
    await store.transaction(async (tx) => {
      tx.delete("gone");
      tx.put("made", "1", { ttlMs: 60_000 });
      tx.put("made", "2", { keepTtl: true });
      expect([await tx.get("gone"), await tx.getText("made")]).toEqual([undefined, "2"]);
      expect([await store.getText("gone"), await store.getText("made")]).toEqual(["1", undefined]);
      tx.put("gone", "3", { keepTtl: true });
    });
    expect([await store.getText("made"), await store.ttl("gone")]).toEqual(["2", Number.POSITIVE_INFINITY]);
    expect(await store.ttl("made")).toBeLessThanOrEqual(60_000);
  });

  test.each(["returns", "throws"])(
    "a body that only reads, and %s on inconsistent values, runs again",
    async (how) => {
      await store.batch([
        ["a", "0"],
        ["b", "0"],
      ]);
      const seen: string[] = [];
      const result = await store.transaction(async (tx) => {
        const a = await tx.getText("a");
        if (seen.length === 0)
          await store.batch([
            ["a", "1"],
            ["b", "1"],
          ]);
        const b = await tx.getText("b");
        seen.push(`${a}${await tx.getText("a")}${b}`);
        if (a !== b && how === "throws") throw new Error("inconsistent");
        return seen.at(-1);
      });
      expect([result, seen]).toEqual(["111", ["001", "111"]]);
    },
  );

  test("a key that was missing, and appears before another key is read, is a conflict", async () => {
    let attempts = 0;
    const pair = await store.transaction(async (tx) => {
      const first = await tx.getText("first");
      if (attempts++ === 0)
        await store.batch([
          ["first", "1"],
          ["second", "1"],
        ]);
      const second = await tx.getText("second");
      if (attempts === 1) await store.deleteMany(["first", "second"]);
      return [first, second];
    });
    expect([pair, attempts]).toEqual([[undefined, undefined], 2]);
  });

  test("a body that only reads ends with its second attempt, however often its keys change", async () => {
    await store.put("changing", "0");
    const body = async (tx: Transaction): Promise<string | undefined> => {
      const value = await tx.getText("changing");
      await store.increment("changing");
      return value;
    };
    expect(await store.transaction(body, { attemptsMax: 2 })).toBe("1");
  });

  test("a key that becomes a collection does not fail an attempt that no longer reads it", async () => {
    await store.put("pointer", "target");
    const value = await store.transaction(async (tx) => {
      const target = await tx.getText("pointer");
      if (target === undefined) return "none";
      await tx.get(target);
      await store.delete("pointer");
      return await store.command(["SADD", target, "a"]);
    });
    expect(value).toBe("none");
  });

  test("an exception on consistent values escapes, and nothing is written", async () => {
    const error = new Error("insufficient funds");
    let leaked: Transaction | undefined;
    const body = async (tx: Transaction): Promise<void> => {
      leaked = tx;
      tx.put("unwritten", (await tx.getText("a")) ?? "");
      throw error;
    };
    await expect(store.transaction(body)).rejects.toBe(error);
    expect(await store.exists("unwritten")).toBe(false);
    expect(() => leaked!.put("k", "v")).toThrow("the transaction has ended");
  });

  test("the attempts are bounded", async () => {
    const body = async (tx: Transaction): Promise<void> => {
      await tx.get("busy");
      await store.increment("busy");
      tx.delete("busy");
    };
    await expect(store.transaction(body, { attemptsMax: 3 })).rejects.toMatchObject(refusal("CONFLICT"));
    expect(await store.getText("busy")).toBe("3");
  });
});
