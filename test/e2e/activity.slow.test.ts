/**
 * The routes for the busiest keys and the request history, in a cluster whose nodes forward, redirect and
 * fail.
 */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NO_SESSION } from "../../protocol/messages.ts";
import type { ClusterBusiest } from "../../src/health/busiest.ts";
import type { ClusterHistory } from "../../src/health/request-history.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { HttpClient } from "../support/http-client.ts";
import { askNode } from "../support/raw-connection.ts";
import { RespClient } from "../support/server/resp-client.ts";

const bodyOf = async <Body>(http: HttpClient, path: string): Promise<Body> =>
  (await http.send(`GET ${path}`)).json as Body;
const busiestOf = (http: HttpClient): Promise<ClusterBusiest> => bodyOf(http, "/v1/busiest");
const historyOf = (http: HttpClient): Promise<ClusterHistory> => bodyOf(http, "/v1/history");

test("requests of all protocols count once, and a node that fails is reported as missing", () =>
  withCluster({ shards: 1, http: true }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    const [follower, other] = cluster.others(leader);
    const http = await HttpClient.connect(follower!);
    using redis = await RespClient.connect(follower!.port);
    await redis.pipeline([
      ["SET", "a", "1"],
      ["GET", "a"],
      ["MSET", "a", "1", "b", "2"],
      ["SPUBLISH", "channel", "x"],
    ]);
    await redis.pipeline([["MULTI"], ["INCR", "a"], ["EXEC"], ["MULTI"], ["DEL", "a"], ["DISCARD"]]);
    const put = {
      kind: "put",
      stamp: NO_SESSION,
      key: utf8("a"),
      value: utf8("1"),
      condition: "always",
    } as const;
    expect(await askNode(follower!.port, put)).toMatchObject({ error: "NOT_LEADER" });
    expect(await askNode(leader.port, put)).toMatchObject({ value: true });
    expect(await http.status("GET /v1/keys/a?redirect=1")).toBe(307);
    expect(await http.status("GET /v1/keys/a")).toBe(200);
    expect((await http.command(["STRLEN", "a"])).status).toBe(200);
    const transaction = { compare: [{ key: "b", value: "2" }], success: [{ put: "b", value: "3" }] };
    expect(await http.status("POST /v1/transaction", JSON.stringify(transaction))).toBe(200);

    const { keys, commands, missing } = await busiestOf(await HttpClient.connect(other!));
    expect(keys.map(({ key, requests, commands: byCommand }) => [key, requests, byCommand])).toEqual([
      ["a", 7, { SET: 1, GET: 1, MSET: 1, INCR: 1, put: 1, get: 1, STRLEN: 1 }],
      ["b", 2, { MSET: 1, transaction: 1 }],
    ]);
    expect(
      commands
        .map((it) => `${it.protocol} ${it.command} ${it.requests}`)
        .sort()
        .join(", "),
    ).toBe(
      "binary put 1, http STRLEN 1, http get 1, http transaction 1, redis DISCARD 1, redis EXEC 1, redis GET 1, " +
        "redis INCR 1, redis MSET 1, redis MULTI 2, redis SET 1, redis SPUBLISH 1",
    );
    expect(missing).toEqual([]);

    await eventually(
      "a complete step has the writes",
      async () => {
        await redis.call("SET", "a", "1");
        return (await historyOf(http)).steps.some(({ writes, isPartial }) => writes > 0 && !isPartial);
      },
      { intervalMs: 200 },
    );
    other!.pause();
    const history = await historyOf(http);
    expect(history.missing).toMatchObject([{ node: other!.id }]);
    expect(new Set(history.steps.map(({ isPartial }) => isPartial))).toEqual(new Set([true]));
    await other!.kill();
    const rest = await busiestOf(http);
    expect(rest.missing).toMatchObject([{ node: other!.id }]);
    // The writes above may have been enough to start sampling, which hides the rarely used key b. Each
    // remaining node knows one of these commands.
    expect(rest.keys[0]).toMatchObject({ key: "a", commands: { put: 1, INCR: 1 } });
  }));

test("a user sees only the keys that they may read and list, and no arguments", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-test-"));
  using _ = { [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
  const secretFile = join(directory, "secret");
  writeFileSync(secretFile, "5eed".repeat(16));
  await withCluster(
    { nodes: 2, shards: 1, http: true, flags: ["--cluster-secret-file", secretFile] },
    async (cluster) => {
      const admin = await cluster.connect();
      await admin.createKeyspace("other");
      await (await admin.keyspace("other")).put("app:elsewhere", "hunter2");
      const http = await HttpClient.connect(cluster.node("n1"));
      using redis = await RespClient.connect(cluster.node("n2").port);
      const long = `app:${"x".repeat(60_000)}:private`;
      const rules = {
        app: "+info +@read ~app:* %W~secret keyspace=default",
        glob: "+info +@read ~*x",
        monitor: "+info +get allkeys",
      };
      for (const [name, rule] of Object.entries(rules))
        expect(await redis.call("ACL", "SETUSER", name, "on", ">hunter2", ...rule.split(" "))).toStartWith(
          "+OK",
        );
      await redis.pipeline([
        ["MSET", "app:1", "hunter2", "secret", "hunter2"],
        ["GET", long],
        ["COPY", "app:1", "app:private", "DB", "1"],
        ["COPY", "app:1", "copied", "REPLACE"],
        ["hunter2"],
        ["AUTH", "app", "hunter2"],
      ]);
      expect(await redis.call("GET", "denied")).toStartWith("-NOPERM");
      const keysOf = async (client: HttpClient): Promise<string[]> => {
        const busiest = await busiestOf(client);
        expect(JSON.stringify(busiest)).not.toMatch(/hunter2|private/i);
        return busiest.keys.map(({ keyspace, key }) => `${keyspace} ${String(key).slice(0, 13)}`).sort();
      };
      await eventually(
        "n1 knows the users",
        async () => (await http.as("monitor", "hunter2").status("GET /v1/history")) === 200,
      );
      expect(await http.as("app", "hunter2").status("GET /v1/keys/denied")).toBe(403);
      const app = await cluster.connect({ user: "app", password: "hunter2" });
      expect(await app.get("denied").catch((error) => error.code)).toBe("DENIED");

      const own = ["default app:1", "default app:xxxxxxxxx"];
      expect(await keysOf(http)).toEqual([...own, "default copied", "default secret", "other app:elsewhere"]);
      expect(await keysOf(http.as("app", "hunter2"))).toEqual(own);
      // The beginning of the long key matches the pattern, but the key does not.
      expect(await keysOf(http.as("glob", "hunter2"))).toEqual([]);
      expect(await busiestOf(http.as("monitor", "hunter2"))).toMatchObject({ keys: [], mayListKeys: false });
    },
  );
});
