/** The HTTP API of one real node. */

import { beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import { slotOfKeyspace } from "../../protocol/slots.ts";
import type { Client } from "../../src/client/client.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { HttpClient } from "../support/http-client.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RawClient } from "../support/server/raw-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({
  nodes: 1,
  shards: 4,
  http: true,
  flags: ["--http-hosts", "kv.test", "--step-mib", "17"],
});
let node: NodeProcess;
let http: HttpClient;
let client: Client;
beforeAll(async () => {
  node = cluster().node("n1");
  http = await HttpClient.connect(node);
  client = await cluster().connect();
});

/** Sends bytes that `fetch` would not send, and returns the response once its one-line body has arrived. */
async function sendRaw(port: number, request: string): Promise<string> {
  const raw = await RawClient.connect(port);
  raw.write(request);
  await raw.until(() => raw.over || /\r\n\r\n.*\n/.test(raw.received.toString()));
  raw.close();
  return raw.received.toString();
}

describe("keys", () => {
  test.each([
    ["/v1/keys/a/b//c+d", "a/b//c+d"],
    ["/v1/keys/%ff%00%2F%25", Uint8Array.of(0xff, 0, 0x2f, 0x25)],
    ["/v1/keys?key=..", ".."],
    ["/v1/keys/?key=a+b%2B=", "a b+="],
    ["/v1/keys?key=", ""],
  ])("%s names the key %p", async (target, key) => {
    expect(await http.status(`PUT ${target}`, target)).toBe(204);
    expect(await client.getText(key)).toBe(target);
    expect(await http.status(`DELETE ${target}`)).toBe(204);
  });

  test.each([0, 1, 65_537, VALUE_BYTES_MAX])(
    "a value of %i bytes comes back unchanged and inert",
    async (length) => {
      const value = Buffer.alloc(length, "<b>\xff\0", "latin1");
      expect(await http.with({ "content-type": "text/html" }).status("PUT /v1/keys/value", value)).toBe(204);
      const { bytes, headers } = await http.send("GET /v1/keys/value");
      expect(value.equals(bytes)).toBe(true);
      expect(headers.toJSON()).toMatchObject({
        "content-type": "application/octet-stream",
        "x-content-type-options": "nosniff",
      });
      expect((await http.send("HEAD /v1/keys/value")).headers.get("content-length")).toBe(String(length));
      await client.delete("value");
    },
  );

  test("an oversized value is refused before its body arrives, and when it is chunked", async () => {
    const head = `PUT /v1/keys/large HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${VALUE_BYTES_MAX + 1}\r\n\r\n`;
    expect(await sendRaw(node.httpPort, head)).toMatch(/^HTTP\/1.1 413.*TOO_LARGE/s);
    const chunked = head.replace(/Content-Length: \d+/, "Transfer-Encoding: chunked");
    const chunk = `${(VALUE_BYTES_MAX + 1).toString(16)}\r\n${"x".repeat(VALUE_BYTES_MAX + 1)}\r\n0\r\n\r\n`;
    expect(await sendRaw(node.httpPort, chunked + chunk)).toMatch(/^HTTP\/1.1 413.*TOO_LARGE/s);
    expect(await client.exists("large")).toBe(false);
  });

  test.each([10, 100_000])("a truncated body of %i bytes is not stored", async (length) => {
    const raw = await RawClient.connect(node.httpPort);
    raw.write(`PUT /v1/keys/cut HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${length}\r\n\r\nhalf`);
    raw.shutdown();
    await raw.end();
    expect(await http.status("DELETE /v1/keys/cut")).toBe(404);
  });

  test.each([
    ["PUT /v1/keys/k?ttl=60", 400, "ttl must be a duration"],
    ["PUT /v1/keys/k?keyspce=a", 400, 'unknown parameter "keyspce"'],
    ["PUT /v1/keys/k?ttl=1s&ttl=2s", 400, "repeated"],
    ["PUT /v1/keys/k?keyspace=", 400, "keyspace must be"],
    ["PUT /v1/keys/k?keyspace=absent", 404, 'no keyspace "absent"'],
    ["PUT /v1/keys/k?consistency=stale", 400, "only to reads"],
    ["PUT /v1/keys/k?key=k", 400, "name one key"],
    ["PUT /v1/keys/", 400, "name one key"],
    ["GET /v1/keys/?prefix=a", 400, "/v1/keys?prefix="],
    ["PUT /v1/keys/k%", 400, "%25"],
    ["GET /v1/keys/k?consistency=17", 400, "from 1 to 16"],
    ["GET /v1/keys?limit=0", 400, "positive integer"],
    ["POST /v1/keys/k", 405, "GET, HEAD, PUT, DELETE"],
    ["DELETE /v1/keys?prefix=k", 405, "GET, HEAD"],
    ["GET /health", 404, "/livez"],
  ])("%s is refused with %i", async (line, status, detail) => {
    expect(await http.send(line)).toMatchObject({
      status,
      json: { status, detail: expect.stringContaining(detail), retryable: false, outcome: "notDone" },
    });
    expect(await client.exists("k")).toBe(false);
  });
});

describe("connections", () => {
  const request = (line: string, fields = "", body = ""): string =>
    `${line} /v1/keys/wire HTTP/1.1\r\nHost: localhost\r\n${fields}\r\n${body}`;
  const CHUNKED = "Transfer-Encoding: chunked\r\n";
  const UPGRADE = "Connection: Upgrade\r\nUpgrade: h2c\r\n";

  /** Sends `input`, half-closes the connection, and returns all output. */
  async function converse(input: string): Promise<string> {
    const raw = await RawClient.connect(node.httpPort);
    raw.write(input);
    raw.shutdown();
    return await raw.end();
  }
  const statusesIn = (output: string): string => output.match(/(?<=HTTP\/1.1 )\d+/g)!.join(" ");

  test.each([
    ["a plain body", "Content-Length: 3\r\n", "abc"],
    ["chunks and trailers", CHUNKED, '1\r\na\r\n2;x=y\r\nbc\r\n0\r\nIf-Match: "0"\r\n\r\n'],
    ["many headers", `${"X: y\r\n".repeat(100)}Content-Length: 3\r\n`, "abc"],
    ["an offer to upgrade", `${UPGRADE}Content-Length: 3\r\n`, "abc"],
  ])("pipelined requests run in order after a write with %s", async (_, fields, body) => {
    const reads = request("GET", UPGRADE) + request("HEAD").repeat(400);
    const output = await converse(request("PUT", fields, body) + reads + request("DELETE") + request("GET"));
    expect(statusesIn(output)).toBe(`204 ${"200 ".repeat(401)}204 404`);
    expect(output.match(/abc/g)).toHaveLength(1);
  });

  test.each([
    ["two lengths", "Content-Length: 1\r\nContent-Length: 2\r\n", "ab", "400"],
    ["a length and chunks", `Content-Length: 5\r\n${CHUNKED}`, "0\r\n\r\n", "400"],
    ["a malformed chunk", CHUNKED, "1\r\na\r\nzz\r\n", "400"],
    ["a malformed chunk after an offer to upgrade", UPGRADE + CHUNKED, "1\r\na\r\nzz\r\n", "400"],
    ["oversized headers", `X: ${"y".repeat(20_000)}\r\n`, "", "431"],
    ["an oversized body", "Content-Length: 99999999\r\n", "", "413"],
  ])("a write with %s is refused, and ends its connection", async (_, fields, body, status) => {
    const output = await converse(request("GET") + request("PUT", fields, body) + request("PUT"));
    expect(statusesIn(output)).toBe(`404 ${status}`);
    expect(await client.exists("wire")).toBe(false);
  });

  test("the error for a URL that is not ASCII names the remedy", async () => {
    expect(await converse("GET /v1/keys?key=é HTTP/1.1\r\n\r\n")).toMatch(/^HTTP\/1.1 400.*percent-encode/s);
  });

  test.each([
    ["Content-Range: bytes 5-5/6\r\nContent-Length: 1\r\n", "a"],
    ["Content-Encoding: gzip\r\nContent-Length: 1\r\n", "a"],
    ["Transfer-Encoding: gzip, chunked\r\n", "1\r\na\r\n0\r\n\r\n"],
  ])("a body with %j is not stored as the value", async (fields, body) => {
    expect(statusesIn(await converse(request("PUT", fields, body) + request("DELETE")))).toBe("400 404");
  });

  test("an HTTP/1.0 client gets a long scan without chunks", async () => {
    const keys = Array.from({ length: 1001 }, (_, i) => `old${1000 + i}`);
    await Promise.all(keys.map((key) => client.put(key, "")));
    const output = await converse("GET /v1/keys?prefix=old&keysOnly=1 HTTP/1.0\r\n\r\n");
    expect(output).toEndWith(`close\r\n\r\n${keys.map((key) => `{"key":"${key}"}\n`).join("")}`);
  });

  test.each([
    ["/v1/keys/dots/../x", "dots/../x"],
    ["http://localhost/v1/keys/proxied", "proxied"],
  ])("the unencoded target %s names the key %s", async (target, key) => {
    expect(await converse(`PUT ${target} HTTP/1.1\r\nHost: localhost\r\n\r\n`)).toStartWith("HTTP/1.1 204");
    expect(await client.delete(key)).toBe(true);
  });

  test.each([
    ["/v1/keyspaces HTTP/1.1", 400],
    ["http://app:pw@other.test/v1/keyspaces HTTP/1.1\r\nHost: localhost", 400],
    ["/v1/keyspaces HTTP/1.0", 200],
    ["/livez HTTP/1.1", 200],
    ["http://LOCALHOST:80/v1/keyspaces HTTP/1.1\r\nHost: localhost", 200],
    [
      '/v1/keyspaces HTTP/1.0\r\nIf-None-Match: "1"\r\nIf-Modified-Since: x\r\nVia: 1.1 a\r\nContent-Length: 0',
      200,
    ],
    ['/v1/keyspaces HTTP/1.0\r\nIf-Match: "1"', 400],
  ])("GET %j gets %i", async (head, status) => {
    expect(await converse(`GET ${head}\r\n\r\n`)).toStartWith(`HTTP/1.1 ${status}`);
  });
});

describe("entity tags", () => {
  const PATH = "/v1/keys/tagged";
  async function write(): Promise<string> {
    await client.put("tagged", "same");
    return (await http.send(`GET ${PATH}`)).headers.get("etag")!;
  }

  test.each([
    ["GET", "if-none-match", "old, W/new", 304],
    ["GET", "if-none-match", "old", 200],
    ["GET", "if-none-match", ", old,,new,", 304],
    ["PUT", "if-match", ", ,new", 204],
    ["PUT", "if-match", ",", 400],
    ["PUT", "if-match", "old new", 400],
    ["GET", "if-match", "old", 412],
    ["PUT", "if-match", 'old, "other", new', 204],
    ["PUT", "if-match", "old", 412],
    ["PUT", "if-match", "W/new", 412],
    ["PUT", "if-match", "17", 400],
    ["PUT", "if-match", "", 400],
    ["PUT", "if-none-match", "new", 400],
    ["DELETE", "if-match", "old", 412],
    ["DELETE", "if-match", "new", 204],
    ["DELETE", "if-none-match", "*", 400],
  ])("%s with %s: %s gets %i after the key was recreated", async (method, name, tags, status) => {
    const old = await write();
    await client.delete("tagged");
    const header = tags.replace("old", old).replace("new", await write());
    expect(await http.with({ [name]: header }).status(`${method} ${PATH}`)).toBe(status);
    expect((await client.getText("tagged")) === "same").toBe(status !== 204);
  });

  test("a 304 repeats the caching headers of a 200", async () => {
    const { status, headers } = await http.with({ "if-none-match": await write() }).send(`GET ${PATH}`);
    expect([status, headers.get("cache-control"), headers.has("etag")]).toEqual([304, "no-cache", true]);
  });

  test.each([
    ["POST /v1/command", '["SET","tagged","changed"]', { "if-match": '"1"' }, "takes no If-Match"],
    [
      "POST /v1/transaction",
      '{"success":[{"delete":"tagged"}]}',
      { "if-none-match": "*" },
      "takes no If-None-Match",
    ],
    [`PUT ${PATH}`, "changed", { "if-unmodified-since": "Thu, 01 Jan 1970 00:00:00 GMT" }, "use If-Match"],
    [`PUT ${PATH}?consistency=all`, "changed", {}, "needs a leaderless keyspace"],
    [`DELETE ${PATH}`, "keyspace=other", {}, "takes no body"],
  ])("%s %s with %j is refused", async (line, body, headers, detail) => {
    await write();
    const { json } = await http.with(headers).send(line, body);
    expect(json).toMatchObject({ status: 400, detail: expect.stringContaining(detail) });
    expect(await client.getText("tagged")).toBe("same");
  });

  test("a route without a body refuses chunks, unless they are empty", async () => {
    await write();
    const head = `DELETE ${PATH} HTTP/1.1\r\nHost: kv.test\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n`;
    expect(await sendRaw(node.httpPort, `${head}3\r\na=b\r\n0\r\n\r\n`)).toContain("takes no body");
    expect(await client.getText("tagged")).toBe("same");
    expect(await sendRaw(node.httpPort, `${head}0\r\n\r\n`)).toStartWith("HTTP/1.1 204");
  });

  test("of concurrent writes with one tag, exactly one succeeds", async () => {
    const conditional = http.with({ "if-match": await write() });
    const statuses = await Promise.all(
      Array.from({ length: 20 }, (_, i) => conditional.status(`PUT ${PATH}`, `${i}`)),
    );
    expect(statuses.toSorted()).toEqual([204, ...Array(19).fill(412)]);
    expect(await client.getText("tagged")).toBe(`${statuses.indexOf(204)}`);
  });
});

describe("scans", () => {
  const keys = Array.from({ length: 2500 }, (_, i) => `s${String(i).padStart(4, "0")}`);
  beforeAll(() => Promise.all([...keys, "r", "t"].map((key) => client.put(key, Uint8Array.of(0xff)))));

  test.each([
    ["prefix=s", 0, 2500],
    ["prefix=s&limit=1001", 0, 1001],
    ["start=s0007&end=s0009", 7, 9],
    ["prefix=s00&after=s0007&start=a&end=z", 8, 100],
    ["start=t&end=s", 0, 0],
  ])("%s lists the keys from %i to %i", async (query, from, to) => {
    const lines = keys.slice(from, to).map((key) => `{"key":"${key}","value":{"base64":"/w=="}}\n`);
    expect(await http.send(`GET /v1/keys?${query}`)).toMatchObject({ status: 200, text: lines.join("") });
  });
});

describe("commands", () => {
  test.each([
    [["INCRBY", "n", 5], 5],
    [["ECHO", '"[[{{\\'], '"[[{{\\'],
    [["INCRBY", "big", "9007199254740993"], "9007199254740993"],
    [["ECHO", { base64: "/w0K" }], { base64: "/w0K" }],
    [
      ["MGET", "none", "nothing"],
      [null, null],
    ],
    [["CONFIG", "GET", "databases"], { databases: "16" }],
    [["INFO", "server"], expect.stringMatching(/^# Server/)],
    [
      ["EVAL", "return {{double=1.5}, {double=1/0}, {err='E x'}, {map={[1]=2}}}", 0],
      [1.5, "inf", { error: "E x" }, [[1, 2]]],
    ],
  ])("%j returns its reply as JSON", async (command, result) => {
    expect((await http.send("POST /v1/command", JSON.stringify(command))).json).toEqual({ result });
  });

  test.each([
    "",
    "[]",
    "{}",
    '["ECHO",null]',
    '["ECHO",9007199254740993]',
    '["ECHO","\\ud800"]',
    '["ECHO",{"base64":"?"}]',
    '["MULTI"]',
    '["Client","reply","off"]',
  ])("the body %p is a bad request", async (body) => {
    expect((await http.send("POST /v1/command", body)).json).toMatchObject({
      status: 400,
      code: "BAD_REQUEST",
    });
  });

  test("large results arrive unchanged in replies and scans", async () => {
    const value = '\0"😀é'.repeat(100_000);
    await client.put("wide", value);
    const script = "local v = redis.call('get', KEYS[1]) return {{}, 1, false, {map={[v]=v}}, '\\255' .. v}";
    const base64 = Buffer.concat([Buffer.of(255), Buffer.from(value)]).toString("base64");
    const { result } = (await http.command(["EVAL", script, "1", "wide"])).json;
    expect(Bun.deepEquals(result, [[], 1, null, { [value]: value }, { base64 }])).toBe(true);
    expect(JSON.parse((await http.send("GET /v1/keys?prefix=wide")).text).value === value).toBe(true);
  });

  test("errors tell whether the command may have written", async () => {
    expect((await http.command(["NOPE"])).json).toMatchObject({ code: "COMMAND_FAILED", outcome: "notDone" });
    const script = "redis.call('set', KEYS[1], 1) error('late')";
    expect((await http.command(["EVAL", script, "1", "half"])).json).toMatchObject({
      status: 400,
      outcome: "unknown",
    });
    await http.command([
      "FUNCTION",
      "LOAD",
      `#!lua name=a\nredis.register_function('f', function(KEYS) ${script} end)`,
    ]);
    expect((await http.command(["FCALL", "f", "1", "half"])).json).toMatchObject({ outcome: "unknown" });
    expect((await http.command(["ECHO", "x".repeat(VALUE_BYTES_MAX + 1)])).status).toBe(413);
  });

  test("a reply that the node refuses to gather is too large", async () => {
    await client.put("gathered", new Uint8Array(VALUE_BYTES_MAX));
    expect((await http.command(["MGET", ...Array(9).fill("gathered")])).json).toMatchObject({
      status: 413,
      code: "TOO_LARGE",
      outcome: "notDone",
    });
    const forged = "redis.call('set', KEYS[1], 1) return redis.error_reply(ARGV[1])";
    const text = "ERR the replies are larger than 1 bytes; nothing was changed";
    expect((await http.command(["EVAL", forged, "1", "gathered", text])).json).toMatchObject({
      outcome: "unknown",
    });
  });

  test("collections are listed with their types, and are no values", async () => {
    await http.command(["HSET", "typed:hash", "f", "v"]);
    await client.put("typed:text", "v");
    expect((await http.command(["HGETALL", "typed:hash"])).json).toEqual({ result: { f: "v" } });
    const { json } = await http.send("GET /v1/keys/typed:hash");
    expect(json).toMatchObject({ status: 409, code: "WRONG_TYPE", outcome: "notDone" });
    const text = '{"key":"typed:text","value":"v"}\n';
    expect((await http.send("GET /v1/keys?prefix=typed:")).text).toBe(
      `{"key":"typed:hash","type":"hash"}\n${text}`,
    );
    expect((await http.send("GET /v1/keys?prefix=typed:&withTypes=0")).text).toBe(text);
    expect((await http.send("GET /v1/keys?prefix=typed:&withTypes=1")).text).toBe(
      '{"key":"typed:hash","type":"hash"}\n{"key":"typed:text","type":"string","value":"v"}\n',
    );
    expect(await http.status("DELETE /v1/keys/typed:hash")).toBe(204);
  });

  test("a document arrives as exact text, and scans name both module types", async () => {
    const text = '{"2":9007199254740993,"1":1.0}';
    await http.command(["JSON.SET", "module:document", "$", text]);
    expect((await http.command(["BF.ADD", "module:filter", "a"])).json).toEqual({ result: true });
    expect((await http.command(["JSON.GET", "module:document"])).json).toEqual({ result: text });
    expect((await http.command(["JSON.GET", "module:filter"])).json.code).toBe("WRONG_TYPE");
    expect((await http.send("GET /v1/keys/module:document")).json.code).toBe("WRONG_TYPE");
    expect((await http.send("GET /v1/keys?prefix=module:&withTypes=1")).text).toBe(
      '{"key":"module:document","type":"json"}\n{"key":"module:filter","type":"bloom"}\n',
    );
  });

  test("a reply that the node streams arrives whole", async () => {
    const items = Array.from({ length: 2000 }, (_, i) => String(i).padEnd(500));
    await client.command(["RPUSH", "long", ...items]);
    expect((await http.command(["LRANGE", "long", "0", "-1"])).json.result).toEqual(items);
  });

  test("a blocking command waits, times out, and takes nothing for a client that has left", async () => {
    const blocked = (count: number) =>
      eventually(`${count} blocked clients`, async () =>
        (await client.command<string>(["INFO", "clients"])).includes(`blocked_clients:${count}\r`),
      );
    expect((await http.command(["BLPOP", "jobs", "0.05"])).json).toEqual({ result: null });
    const body = '["BLPOP","jobs",0]';
    const raw = await RawClient.connect(node.httpPort);
    raw.write(
      `POST /v1/command HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
    await blocked(1);
    raw.close();
    await blocked(0);
    const popped = http.send("POST /v1/command", body);
    await blocked(1);
    await client.command(["RPUSH", "jobs", "a"]);
    expect((await popped).json).toEqual({ result: ["jobs", "a"] });
  });

  test("a request leaves no Redis connection behind", async () => {
    const count = async () => (await http.command(["CLIENT", "LIST"])).text.match(/\bid=/g)!.length;
    const before = await count();
    await http.command(["PING"]);
    expect(await count()).toBe(before);
  });
});

test("status, keyspaces and explain match the JSON of the command line", async () => {
  await client.createKeyspace("listed", { mode: "quorum" });
  await client.createKeyspace("queues", { redeliver: true });
  await client.setRedelivery("0", true);
  const printed = async (...args: string[]) =>
    JSON.parse((await cli([node.address], "--json", ...args)).output);
  const [status, keyspaces] = await Promise.all([printed("status"), printed("keyspace", "list")]);
  expect((await http.send("GET /v1/keyspaces")).json).toEqual({ keyspaces: keyspaces.keyspaces });
  expect(keyspaces.keyspaces[0]).toMatchObject({ name: "default", redeliver: true });
  await client.setRedelivery("0", false);
  // An explanation lists the memtables and tables, which a flush between the two requests changes.
  await eventually("both explain the key alike", async () =>
    Bun.deepEquals(await printed("explain", "a/b"), (await http.send("GET /v1/explain/a/b")).json),
  );
  expect(Object.keys((await http.send("GET /v1/status")).json).sort()).toEqual(Object.keys(status).sort());
});

test("explain and ring key show the slot of a colocated keyspace", async () => {
  const { id } = await client.createKeyspace("together", { colocated: true });
  const printed = async (...args: string[]) =>
    JSON.parse((await cli([node.address], "--json", "--keyspace", "together", ...args)).output);
  const places = await Promise.all([printed("explain", "a"), printed("ring", "key", "b")]);
  places.push((await http.send("GET /v1/explain/c?keyspace=together")).json);
  expect(places.map(({ slot }) => slot)).toEqual(Array(3).fill(slotOfKeyspace(id)));
});

test("OpenAPI lists exactly the methods and parameters that each path accepts", async () => {
  const paths = Object.entries(http.description.paths);
  expect((await http.send("GET /unknown")).json.detail).toEndWith(paths.map(([path]) => path).join(", "));
  for (const [path, operations] of paths) {
    for (const method of ["GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"]) {
      const { status, json } = await http.send(`${method} ${path}?unknown=1`);
      const parameters = operations[method.toLowerCase()]?.parameters.filter(
        (parameter) => parameter.in !== "header",
      );
      if (parameters === undefined) expect(status).toBe(405);
      else expect(json.detail).toEndWith(`takes ${parameters.map(({ name }) => name).join(", ") || "none"}`);
    }
  }
});

test.each([
  [{ host: "KV.test.:80" }, 204],
  [{ host: "[::1]:1", origin: "http://[::1]:1", "sec-fetch-site": "same-origin" }, 204],
  [{ host: "other.test" }, 403],
  [{ host: "127.0.0.1.other.test" }, 403],
  [{ host: "localhost:1", origin: "http://localhost:2" }, 403],
  [{ origin: "null" }, 403],
  [{ "sec-fetch-site": "cross-site" }, 403],
])("a write with the headers %j gets %i, and probes work regardless", async (headers, status) => {
  expect(await http.with(headers).status("PUT /v1/keys/origin")).toBe(status);
  expect(await client.delete("origin")).toBe(status === 204);
  expect(await http.with(headers).status("GET /livez")).toBe(200);
});

test("HTTP on the main port gets a response that names --http-port, and writes nothing", async () => {
  const response = await sendRaw(node.port, "PUT /a HTTP/1.1\r\nHost: localhost\r\n\r\n");
  expect(response).toMatch(/^HTTP\/1.1 400.*--http-port/s);
  expect(await client.exists("/a")).toBe(false);
});

describe("users", () => {
  test("a password works until it is revoked, and failures are audited", async () => {
    await http.command(["ACL", "SETUSER", "ada", "on", ">sé:cret", "+@all"]);
    const ada = http.as("ada", "sé:cret");
    const { status, headers } = await http.as("ada", "wrong").send("GET /v1/keyspaces");
    expect([status, headers.get("www-authenticate")]).toEqual([401, expect.stringMatching(/^Basic /)]);
    expect(await http.with({ authorization: "Bearer x" }).status("GET /v1/keyspaces")).toBe(401);
    expect((await ada.command(["ACL", "WHOAMI"])).json).toEqual({ result: "ada" });
    await ada.command(["ACL", "SETUSER", "ada", "off"]);
    expect(await ada.status("GET /v1/keyspaces")).toBe(401);
    await eventually("the audit log has the failure and the change", () => {
      const lines = readFileSync(join(node.dataDirectory, "audit.log"), "utf8").split("\n");
      const own = lines.filter((line) => line.includes('"user":"ada"') && line.includes("127.0.0.1:"));
      return own.some((line) => line.includes("HTTP")) && own.some((line) => line.includes("off"));
    });
  });

  test("without the default user, only the probes and the page of the console need no login", async () => {
    await http.command(["ACL", "SETUSER", "root", "on", "nopass", "allkeys", "allchannels", "+@all"]);
    expect((await http.command(["ACL", "SETUSER", "default", "off"])).json).toEqual({ result: "OK" });
    for (const [path, operations] of Object.entries(http.description.paths)) {
      for (const method of Object.keys(operations)) {
        const status = await http.status(`${method.toUpperCase()} ${path}`);
        expect(status === 401, path).toBe(!["/", "/livez", "/readyz"].includes(path));
      }
    }
    await http.as("root").command(["ACL", "SETUSER", "default", "on"]);
  });
});

test.skipIf(Bun.which("curl") === null)(
  "the examples of docs/http.md print what the page shows",
  async () => {
    const page = readFileSync(join(import.meta.dir, "../../docs/http.md"), "utf8");
    const lines = [...page.matchAll(/^```console\n(.*?)\n```$/gms)].flatMap((block) => block[1]!.split("\n"));
    const { commands, output } = Object.groupBy(lines, (line) =>
      line.startsWith("$ ") ? "commands" : "output",
    );
    const script = commands!
      .map((line) => `${line.slice(2)}; echo`)
      .join("\n")
      .replaceAll(":17001/", `:${node.httpPort}/`);
    const shell = Bun.spawn(["sh", "-ec", script], { env: { PATH: process.env.PATH }, stderr: "ignore" });
    expect((await shell.stdout.text()).split("\n").filter(Boolean)).toEqual(output!);
    // The page leaves the full list of routes to the OpenAPI description.
    const named = [...page.matchAll(/`(?:[A-Z]+ )?(\/[a-z][^`?]*)`/g)].map((match) => match[1]!);
    expect(named).toContain("/openapi.json");
    expect(Object.keys(http.description.paths)).toEqual(expect.arrayContaining(named));
  },
);
