import { beforeAll, expect, test } from "bun:test";
import { KEY_BYTES_MAX, TRANSACTION_ITEMS_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { HttpClient, type HttpResult } from "../support/http-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 1, shards: 2, http: true, flags: ["--step-mib", "17"] });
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

// The keys a and b belong to different groups, as do all keys with these hash tags.
test.each(["", "?redirect=true"])("a transaction uses keys of several groups (%s)", async (search) => {
  const move = {
    compare: [{ key: "a", value: "token" }],
    success: [{ delete: "a" }, { put: "b", value: "token" }],
    failure: [{ get: "b" }],
  };
  await http.command(["MSET", "a", "token", "b", "none"]);
  expect((await post(move, search)).json).toEqual({
    succeeded: true,
    revision: 0,
    results: [{ kind: "delete", existed: true }, { kind: "put" }],
  });
  const revision = Number(JSON.parse((await http.send("GET /v1/keys/b")).headers.get("etag")!));
  expect((await post(move, search)).json.results).toEqual([{ kind: "get", value: "token", revision }]);
});

test("a transaction across groups whose result is too large writes nothing", async () => {
  const keys = ["{a}1", "{a}2", "{b}1", "{b}2"];
  for (const key of keys) await http.send(`PUT /v1/keys/${key}`, new Uint8Array(VALUE_BYTES_MAX).fill(120));
  const { json } = await post({ success: [{ put: "{b}mark", value: "1" }, ...keys.map((get) => ({ get }))] });
  expect(json).toMatchObject({ status: 413, outcome: "notDone" });
  expect((await http.send("GET /v1/keys/{b}mark")).status).toBe(404);
});

test("a user needs the permissions for the keys of all groups", async () => {
  const admin = await cluster().connect();
  await admin.setUser("default", ["on", "nopass", "+@all", "~*", "&*"]);
  await admin.setUser("app", ["on", ">any", "+@all", "~{a}*", "%R~{b}*"]);
  const asApp = (success: object[]) =>
    http.as("app").send("POST /v1/transaction", JSON.stringify({ success }));
  expect((await asApp([{ put: "{a}x", value: "1" }, { get: "{b}x" }])).json.succeeded).toBe(true);
  expect((await asApp([{ delete: "{a}x" }, { put: "{b}x", value: "1" }])).status).toBe(403);
  expect(await admin.getMany(["{a}x", "{b}x"])).toEqual([Uint8Array.of(49), undefined]);

  const app = await cluster().connect({ user: "app", password: "any" });
  const write = app.batch(Object.entries({ "{a}x": "2", "{b}x": "2" }), { atomic: true });
  await expect(write).rejects.toMatchObject({ code: "DENIED" });
});
