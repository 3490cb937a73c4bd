import { beforeAll, expect, test } from "bun:test";
import { KEY_BYTES_MAX, TRANSACTION_ITEMS_MAX } from "../../protocol/limits.ts";
import { HttpClient, type HttpResult } from "../support/http-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 2, http: true });
let http: HttpClient;
beforeAll(async () => {
  http = await HttpClient.connect(cluster().node("n1"));
});

function post(body: unknown, search = ""): Promise<HttpResult> {
  return http.send(`POST /v1/transaction${search}`, typeof body === "string" ? body : JSON.stringify(body));
}

test("a transaction runs one of its lists, and its revision is the entity tag", async () => {
  const value = { base64: "/wA=" };
  const create = {
    compare: [{ key: "k", exists: false }],
    success: [{ get: "k" }, { put: "k", value, ttlMs: 60_000 }],
    failure: [{ get: "k" }],
  };
  const { json } = await post(create);
  const { revision } = json;
  expect(json).toEqual({
    succeeded: true,
    revision,
    results: [{ kind: "get", value: null, revision: 0 }, { kind: "put" }],
  });
  expect((await http.send("GET /v1/keys/k")).headers.get("etag")).toBe(`"${revision}"`);
  expect((await http.command(["TTL", "k"])).json.result).toBeWithin(50, 61);
  expect((await post(create)).json).toEqual({
    succeeded: false,
    revision: 0,
    results: [{ kind: "get", value, revision }],
  });
  const removal = await post({
    compare: [
      { key: "k", revision },
      { key: "k", value },
    ],
    success: [{ delete: "k" }],
  });
  expect(removal.json.results).toEqual([{ kind: "delete", existed: true }]);
});

test.each([
  ["no JSON", "{", 400],
  ["no items", {}, 400],
  ["an array", [{ get: "k" }], 400],
  ["a misspelled list", { compares: [], success: [{ delete: "k" }] }, 400],
  ["a list that is null", { compare: null, success: [{ delete: "k" }] }, 400],
  ["two operands", { compare: [{ key: "k", value: "v", revision: 1 }] }, 400],
  ["a revision as text", { compare: [{ key: "k", revision: "1" }] }, 400],
  ["a misspelled option", { success: [{ put: "k", value: "v", ttl: 1 }] }, 400],
  ["a time to live of 0", { success: [{ put: "k", value: "v", ttlMs: 0 }] }, 400],
  ["keys of several groups", { success: [{ get: "a" }, { get: "b" }] }, 400],
  ["a long key", { success: [{ get: "k".repeat(KEY_BYTES_MAX + 1) }] }, 413],
  ["a long list", { success: new Array(TRANSACTION_ITEMS_MAX + 1).fill({ get: "k" }) }, 413],
  ["deep nesting", "[".repeat(100_000), 413],
])("%s is refused", async (_title, body, status) => {
  expect((await post(body)).json).toMatchObject({ status, outcome: "notDone" });
});

test("the longest lists are accepted", async () => {
  const bytes = { base64: "AA==" };
  const longest = (item: object): object[] => new Array(TRANSACTION_ITEMS_MAX).fill(item);
  const puts = longest({ put: bytes, value: bytes, ttlMs: 1 });
  expect(
    (await post({ compare: longest({ key: bytes, value: bytes }), success: puts, failure: puts })).status,
  ).toBe(200);
});

test("collections and leaderless keyspaces are refused", async () => {
  await http.command(["SADD", "set", "a"]);
  expect((await post({ success: [{ get: "set" }] })).status).toBe(409);
  await (await cluster().connect()).createKeyspace("carts", { mode: "quorum" });
  expect((await post({ success: [{ get: "k" }] }, "?keyspace=carts")).json.detail).toContain("leaderless");
});
