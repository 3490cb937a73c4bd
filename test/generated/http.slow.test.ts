/**
 * Every HTTP route as limited users, every Redis command through HTTP, and the routes on keys in every
 * keyspace and key state.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import type { KeyUse } from "../../src/security/permissions.ts";
import { ROUTES } from "../../src/server/http/routes.ts";
import { eventually } from "../support/eventually.ts";
import { HttpClient, type HttpResult } from "../support/http-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { COMMAND_SAMPLES, LOAD_SAMPLE_CODE } from "./command-samples.ts";
import {
  createKeyspaceOf,
  EXPIRES_AT_MS,
  isLive,
  KEYSPACE_KINDS,
  prepareKey,
  RAFT_KINDS,
  statesIn,
  VALUE,
} from "./key-states.ts";
import {
  ALLOWED_USES,
  FOREIGN_KEYSPACE,
  KEY_RULES,
  KEYSPACE_RULES,
  KEYSPACES,
  keyOf,
  NODE_FLAGS,
  PermissionFixture,
  SECRET_VALUE,
} from "./permission-fixture.ts";

const cluster = sharedCluster({ nodes: 1, shards: 2, http: true, flags: NODE_FLAGS });
let http: HttpClient;
beforeAll(async () => {
  http = await HttpClient.connect(cluster().node("n1"));
});

describe("permissions", () => {
  interface RouteSample {
    /** The command that the user needs, if any. */
    readonly command?: string;
    /** A second command that the user needs. */
    readonly alsoNeeds?: string;
    readonly keyUse?: KeyUse;
    /** `{key}` stands for the key here and in the body. */
    readonly query?: string;
    readonly body?: string;
  }

  /** By the name of the route. A new route fails its test until it has an entry. */
  const SAMPLES: Readonly<Record<string, readonly RouteSample[]>> = {
    getKey: [{ command: "get", keyUse: "read" }],
    getSiblings: [{ command: "get", keyUse: "read" }],
    putKey: [
      { command: "set", keyUse: "write", body: "8" },
      { command: "set", keyUse: "write", body: "8", query: "ttl=1h" },
    ],
    deleteKey: [{ command: "del", keyUse: "write" }],
    scanKeys: [
      { command: "scan", alsoNeeds: "get", keyUse: "read", query: "prefix={key}" },
      { command: "scan", keyUse: "some", query: "prefix={key}&keysOnly=1" },
    ],
    watch: [
      { command: "scan", alsoNeeds: "get", keyUse: "read", query: "prefix={key}&initial=1" },
      { command: "get", keyUse: "read", query: "key={key}" },
    ],
    runTransaction: [{ command: "set", keyUse: "write", body: '{"success":[{"put":"{key}","value":"8"}]}' }],
    runCommand: [{ command: "getdel", keyUse: "both", body: '["GETDEL","{key}"]' }],
    explainKey: [{ command: "get", keyUse: "read" }],
    getStatus: [{ command: "info" }],
    getOverview: [{ command: "info" }],
    getHistory: [{ command: "info" }],
    getBusiest: [{ command: "info" }],
    getLog: [{ command: "manage|replicas" }],
    getSlowCommands: [{ command: "slowlog|get" }],
    getConsole: [{}],
    getMetrics: [{ command: "info" }],
    listKeyspaces: [{}],
    getOpenApi: [{}],
    getLiveness: [{}],
    getReadiness: [{}],
  };

  let fixture: PermissionFixture;
  beforeAll(async () => {
    fixture = await PermissionFixture.create(cluster());
    await fixture.setUser("byKey", `+@all allchannels ${KEY_RULES}`);
    await fixture.setUser("byKeyspace", `+@all allkeys allchannels ${KEYSPACE_RULES}`);
    await fixture.setUser("powerless", "allkeys allchannels");
    await eventually("the node is ready", async () => (await http.status("GET /readyz")) === 200);
  });
  afterAll(() => fixture.admin.raw.close());

  test.each(ROUTES.map((route) => [route.name, route] as const))("%s", async (name, { method, path }) => {
    for (const { command, alsoNeeds, keyUse, query = "", body } of SAMPLES[name]!) {
      await fixture.setUser("only", `allkeys +${command ?? "echo"}`);
      await fixture.setUser("except", `allkeys +@all -${command ?? "echo"}`);
      const check = async (
        user: string,
        isAllowed: boolean,
        keyspace: string,
        prefix = "own",
      ): Promise<void> => {
        const key = keyOf(prefix, 0);
        // The body of a watch never ends.
        const line =
          `${name === "watch" ? "HEAD" : method} ${path}?${query}${keyUse ? `&keyspace=${keyspace}` : ""}`.replace(
            "{key}",
            key,
          );
        const { status, text } = await http.as(user).send(line, body?.replace("{key}", key));
        // As in Redis, the slow log shows the commands of all clients.
        if (name !== "getSlowCommands" || !isAllowed) expect(text).not.toContain(SECRET_VALUE);
        expect([status < 300 || status, await fixture.restore([keyspace])], `${line} as ${user}`).toEqual([
          isAllowed || 403,
          isAllowed && method !== "GET" ? [`${keyspace}/${key}`] : [],
        ]);
      };
      if (alsoNeeds !== undefined) {
        await check("only", false, "default");
        await fixture.admin.call("ACL", "SETUSER", "only", `+${alsoNeeds}`);
      }
      await check("only", true, "default");
      await check("except", command === undefined, "default");
      if (name === "getSlowCommands") await check("byKeyspace", false, "default");
      if (keyUse === undefined) continue;
      await check("byKeyspace", false, FOREIGN_KEYSPACE);
      for (const keyspace of name === "runTransaction" || name === "watch" ? ["default", "1"] : KEYSPACES) {
        await check("byKeyspace", true, keyspace);
        for (const [prefix, uses] of Object.entries(ALLOWED_USES))
          await check("byKey", uses.includes(keyUse), keyspace, prefix);
      }
    }
  });

  test.each(COMMAND_SAMPLES.map((sample) => [sample.text, sample] as const))(
    "the command %s",
    async (text, sample) => {
      const run = (user: string, prefix: string): Promise<HttpResult> => {
        const keys = [keyOf(prefix, 0), keyOf(prefix, 1)] as const;
        return http.as(user).command(sample.args({ keys, prefix, channel: "own" }), "?keyspace=1");
      };
      await fixture.useType(sample.type);
      if (/^(evalsha|fcall|function delete)/.test(text))
        for (const load of LOAD_SAMPLE_CODE) await http.command(load);
      const denied = await run("powerless", "own");
      if (denied.text.includes("needs a Redis connection")) {
        expect(sample.command.row.group).toMatch(/connection|transactions|pubsub|cluster|server/);
        return;
      }
      expect(denied.status).toBe(403);
      if (sample.keyUses.length > 0) expect((await run("byKey", "foreign")).status).toBe(403);
      expect(await fixture.restore(["1"])).toEqual([]);
      const { status, json } = await run("default", "own");
      expect(status === 200 ? "ok" : json.detail).toMatch(sample.error ?? /^ok$/);
      await fixture.restore(text.startsWith("flushall") ? [...KEYSPACES, FOREIGN_KEYSPACE] : ["1"]);
    },
  );
});

describe.each(KEYSPACE_KINDS)("in the keyspace %s", (kind) => {
  const isRaft = (RAFT_KINDS as readonly string[]).includes(kind);
  let client: Client;
  beforeAll(async () => {
    client = await createKeyspaceOf(await cluster().connect(), kind);
  });

  /** `current` stands for the key's entity tag, or any tag if the key has none. */
  const WRITES: readonly [
    method: string,
    query: string,
    header: string,
    ifLive: number,
    ifMissing: number,
  ][] = [
    ["PUT", "", "", 204, 204],
    ["PUT", "ttl=1h", "", 204, 204],
    ["PUT", "consistency=all", "", 204, 204],
    ["PUT", "", "if-none-match *", 412, 204],
    ["PUT", "ttl=1h", "if-match *", 204, 412],
    ["PUT", "", "if-match current", 204, 412],
    ["PUT", "ttl=1h", "if-match current", 204, 412],
    ["DELETE", "", "", 204, 404],
    ["DELETE", "", "if-match *", 204, 412],
    ["DELETE", "", "if-match current", 204, 412],
  ];

  test.each(statesIn(kind))("requests on a key that is %s", async (state) => {
    const checks = WRITES.map(async ([method, query, header, ifLive, ifMissing], index) => {
      const key = `${state}/${index}/`;
      const target = `/v1/keys/${key}?keyspace=${kind}`;
      await prepareKey(client, key, state);
      const read = await http.send(`GET ${target}`);
      expect(read).toMatchObject(isLive(state) ? { status: 200, text: VALUE } : { status: 404 });
      expect(read.headers.has("etag")).toBe(isLive(state) && isRaft);
      const scan = await http.send(`GET /v1/keys?prefix=${key}&keyspace=${kind}`);
      expect(scan.text).toBe(isLive(state) ? `${JSON.stringify({ key, value: VALUE })}\n` : "");

      const isRefused =
        (header !== "" && !isRaft) ||
        (kind === "counter" && method === "PUT") ||
        ((isRaft || kind === "siblings") && query.startsWith("consistency"));
      const status = isRefused ? 400 : isLive(state) ? ifLive : ifMissing;
      const stored = async (): Promise<unknown[]> => {
        const expiresAt = await client.expiresAt(key);
        return [await client.getText(key), typeof expiresAt === "number" && expiresAt <= EXPIRES_AT_MS];
      };
      const written = [method === "PUT" ? "8" : undefined, query.startsWith("ttl")];
      const expected = status === 204 ? written : await stored();
      const [name, tags] = header.replace("current", read.headers.get("etag") ?? '"1"').split(" ");
      const found = await http
        .with(name ? { [name]: tags! } : {})
        .status(`${method} ${target}&${query}`, method === "PUT" ? "8" : null);
      expect([found, await stored()], `${method} ${query} ${header}`).toEqual([status, expected]);
    });
    await Promise.all(checks);
  });
});
