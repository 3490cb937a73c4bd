import { expect, test } from "bun:test";
import { createHash, randomBytes } from "node:crypto";
import { type Fault, MockS3, s3Error, XML_PROLOG } from "../../../test/support/mock-s3.ts";
import { BUCKET } from "../../../test/support/s3-server.ts";
import { testJob } from "../../../test/support/test-job.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { utf8 } from "../../lib/bytes.ts";
import { openStore } from "./open-store.ts";
import type { BackupStore } from "./store.ts";

/** Pauses between attempts are shorter, and deadlines are not. */
const PAUSE_MS_END = 5000;
const TWO_PARTS = randomBytes(16 * 1024 * 1024 + 1);

/** A store whose pauses pass at once. Its deadlines pass only in `stall`. */
function openMock() {
  const s3 = new MockS3();
  const clock = new VirtualClock();
  const pauses: number[] = [];
  const timer = clock.timer.bind(clock);
  clock.timer = (delayMs, callback) => {
    if (delayMs < PAUSE_MS_END) {
      pauses.push(delayMs);
      setImmediate(() => clock.advance(delayMs));
    }
    return timer(delayMs, callback);
  };
  const real = testJob();
  const job = { ...real, env: { ...real.env, clock } };
  const stall = (forMs: number): Promise<never> => {
    clock.advance(forMs);
    return new Promise(() => {});
  };
  const store = openStore(`s3://${BUCKET}/a & <b>`, s3.variables, job);
  return { s3, job, store, pauses, stall, [Symbol.dispose]: () => s3[Symbol.dispose]() };
}

async function put(
  store: BackupStore,
  name: string,
  content: Uint8Array,
  isContested = false,
): Promise<void> {
  const sink = await store.create(name, isContested);
  await sink.write(content);
  await sink.finish();
}

async function get(store: BackupStore, name: string): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync((await store.read(name))!));
}

/**
 * `expect(...).rejects` waits in a nested event loop, which can sleep for up to a second after each pause.
 */
function failureOf(promise: Promise<unknown>): Promise<unknown> {
  return promise.catch((error: unknown) => error);
}

test("objects and parts have the MD5 hash that a bucket with Object Lock requires", async () => {
  using mock = openMock();
  const hashes: unknown[] = [];
  mock.s3.fault = ({ method, headers }) => void (method === "PUT" && hashes.push(headers.get("content-md5")));
  await put(mock.store, "large", TWO_PARTS);
  await put(mock.store, "empty", utf8(""));
  const bodies = [TWO_PARTS.subarray(0, -1), TWO_PARTS.subarray(-1), ""];
  expect(hashes.sort()).toEqual(bodies.map((body) => createHash("md5").update(body).digest("base64")).sort());
});

/** Applies the fault to every other request. */
function alternating(fault: Fault): Fault {
  let requests = 0;
  return (request, serve) => (requests++ % 2 === 0 ? fault(request, serve) : undefined);
}

test.each<[string, (mock: ReturnType<typeof openMock>) => Fault]>([
  ["throttling", () => () => s3Error(503, "SlowDown")],
  ["a proxy's error page", () => () => new Response("<html>Bad Gateway</html>", { status: 502 })],
  [
    "a stall",
    ({ stall }) =>
      () =>
        stall(310_000),
  ],
  ["an error after the request was executed", () => (_, serve) => serve() && s3Error(500, "InternalError")],
  [
    "an error with the status 200",
    () =>
      ({ method }) =>
        s3Error(method === "POST" ? 200 : 400, "InternalError"),
  ],
])("every kind of request is repeated after %s", async (_, faultOf) => {
  using mock = openMock();
  const { s3, store, job } = mock;
  s3.fault = alternating(faultOf(mock));
  await put(store, "large", TWO_PARTS);
  for (const name of ["one", "two"]) await put(store, name, utf8(name));
  await put(store.child("folder"), "empty", utf8(""));
  expect((await get(store, "large")).equals(TWO_PARTS)).toBe(true);
  expect(await get(store.child("folder"), "empty")).toHaveLength(0);
  await store.remove("one");
  expect(await store.read("one")).toBeUndefined();
  expect((await store.list()).toSorted()).toEqual(["folder", "large", "two"]);
  expect(job.warnings).toEqual([]);
});

test("the pauses grow, and a lasting failure is reported after two minutes", async () => {
  using mock = openMock();
  const { s3, store, job, pauses } = mock;
  s3.fault = () => s3Error(503, "SlowDown");
  expect(await failureOf(store.list())).toMatchObject({
    code: "STORE_FAILED",
    message: expect.stringMatching(/^cannot list s3:.*503 SlowDown.*attempts/),
  });
  expect(pauses[0]).toBeWithin(50, 101);
  expect(pauses[5]).toBeWithin(1600, 3201);
  expect(pauses.reduce((sum, ms) => sum + ms)).toBeWithin(120_000, 124_001);
  expect(job.warnings).toEqual([expect.stringContaining("trying again")]);
});

test("a refusal is not repeated, and a page that is no list is not an empty target", async () => {
  using mock = openMock();
  mock.s3.fault = () => s3Error(403, "AccessDenied");
  await expect(mock.store.read("file")).rejects.toThrow("403 AccessDenied");
  mock.s3.fault = () => new Response("<html>Welcome</html>");
  await expect(mock.store.list()).rejects.toThrow("not a list");
  expect(mock.pauses).toEqual([]);
});

test("a service that has never answered is given up after a few seconds", async () => {
  using mock = openMock();
  mock.s3[Symbol.dispose]();
  expect(await failureOf(mock.store.list())).toMatchObject({ code: "STORE_FAILED" });
  expect(mock.pauses.reduce((sum, ms) => sum + ms)).toBeWithin(5000, 9001);
});

test("a timeout is named as one", async () => {
  using mock = openMock();
  await mock.store.list();
  mock.s3.fault = () => mock.stall(31_000);
  expect(`${await failureOf(put(mock.store, "file", utf8("a")))}`).toContain(
    "timed out: S3 sent nothing for 30 seconds",
  );
});

test("after the job's signal, a stalled request ends within five seconds, and others still succeed", async () => {
  using mock = openMock();
  const { s3, store, job } = mock;
  s3.fault = ({ method }) => {
    if (method !== "PUT") return undefined;
    job.stop.abort();
    return mock.stall(5000);
  };
  const sink = await store.create("large");
  await expect(sink.write(TWO_PARTS)).rejects.toMatchObject({ code: "INTERRUPTED" });
  expect(s3.uploads.size).toBe(1);
  await sink.abort();
  expect([s3.uploads.size, s3.objects.size]).toEqual([0, 0]);
});

test("a service without conditional writes gets plain ones", async () => {
  using mock = openMock();
  let refusals = 0;
  mock.s3.fault = ({ headers }) => {
    if (!headers.has("if-match") && !headers.has("if-none-match")) return undefined;
    refusals++;
    return s3Error(501, "NotImplemented");
  };
  for (const content of ["old", "new"]) await put(mock.store, "file", utf8(content), true);
  expect([`${await get(mock.store, "file")}`, refusals]).toEqual(["new", 1]);
});

test("a request is signed with the region, the session token and the hash of its body", async () => {
  using s3 = new MockS3();
  let sent = new Headers();
  s3.fault = ({ headers }) => {
    sent = headers;
    return undefined;
  };
  const variables = { ...s3.variables, AWS_REGION: "eu-west-1", AWS_SESSION_TOKEN: "a/b+c=" };
  await put(openStore(`s3://${BUCKET}`, variables, testJob()), "file", utf8("abc"));
  expect(sent.toJSON()).toMatchObject({
    authorization: expect.stringMatching(
      /Credential=dummy\/\d{8}\/eu-west-1\/s3\/aws4_request, SignedHeaders=content-md5;host;x-amz-content-sha256;x-amz-date;x-amz-security-token,/,
    ),
    "x-amz-content-sha256": "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
    "x-amz-security-token": "a/b+c=",
  });
});

test.each(["a&b", "a#b", "a/b"])("the access key may be %s", async (id) => {
  using s3 = new MockS3();
  const variables = { ...s3.variables, S3_ACCESS_KEY_ID: id };
  s3.fault = ({ headers }) =>
    headers.get("authorization")!.includes(`=${id}/`) && headers.get("authorization")!.includes("/auto/s3/")
      ? undefined
      : s3Error(403, "SignatureDoesNotMatch");
  expect(await openStore(`s3://${BUCKET}`, variables, testJob()).list()).toEqual([]);
});

test.each(["./a", "a/./b", "a/../b", "../..", "a//.b./..."])(
  "the prefix %s is not resolved like a path",
  async (prefix) => {
    using s3 = new MockS3();
    const store = openStore(`s3://${BUCKET}/${prefix}`, s3.variables, testJob());
    await put(store, "file", utf8("a"));
    expect([...s3.objects.keys()]).toEqual([`${prefix}/file`]);
    expect([await store.list(), `${await get(store, "file")}`]).toEqual([["file"], "a"]);
  },
);

test("a gateway may redirect requests to another address", async () => {
  using mock = openMock();
  using storage = new MockS3();
  mock.s3.fault = ({ method, key, query }) =>
    Response.redirect(
      `${storage.variables.S3_ENDPOINT}/${BUCKET}/${encodeURIComponent(key)}?${query}`,
      method === "GET" ? 302 : 307,
    );
  storage.fault = ({ headers }) => (headers.has("authorization") ? s3Error(403, "AccessDenied") : undefined);
  await put(mock.store, "file", utf8("a"), true);
  expect([await mock.store.list(), `${await get(mock.store, "file")}`]).toEqual([["file"], "a"]);
  expect(storage.objects.size).toBe(1);
});

const redirectTo = (key: string, status: number): Response =>
  new Response(null, { status, headers: { location: `/${BUCKET}/${key}` } });

test.each<[string, () => Response]>([
  ["a 302 to a page", () => redirectTo("page", 302)],
  ["a 303 to a page", () => redirectTo("page", 303)],
  ["a 307 and then a 302 to a page", () => redirectTo("hop", 307)],
  ["a 200 without a result", () => new Response(XML_PROLOG)],
])("a write that gets %s is repeated", async (_, response) => {
  using mock = openMock();
  const { s3, store } = mock;
  const fault = alternating(response);
  s3.fault = (request, serve) => {
    if (request.key === "page") return new Response("<html>Back soon</html>", { headers: { etag: '"1"' } });
    if (request.key === "hop") return redirectTo("page", 302);
    return request.method === "GET" ? undefined : fault(request, serve);
  };
  await put(store, "small", utf8("a"));
  expect(s3.objects.size).toBe(1);
  await put(store, "large", TWO_PARTS);
  expect((await get(store, "large")).equals(TWO_PARTS)).toBe(true);
});

test.each<[string, () => Response, string]>([
  ["is never confirmed", () => new Response("<html>Back soon</html>"), "has no ETag"],
  ["is redirected in a circle", () => redirectTo("file", 307), "S3 answered 307"],
])("a write fails if it %s", async (_, response, message) => {
  using mock = openMock();
  mock.s3.fault = response;
  expect(`${await failureOf(put(mock.store, "file", utf8("a")))}`).toContain(message);
});

test("a 404 without an error code means a missing file, unless the list has the file", async () => {
  using mock = openMock();
  await put(mock.store, "listed", utf8("a"));
  mock.s3.fault = ({ key }) =>
    key === "" ? undefined : new Response("<html>Not Found</html>", { status: 404 });
  expect(await mock.store.read("missing")).toBeUndefined();
  await expect(mock.store.read("listed")).rejects.toThrow("S3 answered 404");
});

test.each<[string, string[]]>([
  ['<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"/>', []],
  ["<ListBucketResult><Contents><Key><![CDATA[a & <b>/x]]></Key></Contents></ListBucketResult>", ["x"]],
])("the list %s is understood", async (xml, names) => {
  using mock = openMock();
  mock.s3.fault = () => new Response(`<?xml version="1.0" encoding="UTF-8"?>\n${xml}`);
  expect(await mock.store.list()).toEqual(names);
});

test("the service may join the parts of an upload for minutes without sending anything", async () => {
  using mock = openMock();
  const { s3, store, job, pauses } = mock;
  s3.fault = ({ method, query }) => {
    if (method === "POST" && query.has("uploadId")) job.env.clock.advance(240_000);
    return undefined;
  };
  await put(store, "large", TWO_PARTS);
  expect(pauses).toEqual([]);
});

const HTML = { "content-type": "text/html", etag: '"1"' };

test.each<[string, boolean, () => Response]>([
  ["a redirect to a page", true, () => new Response("<html>Back soon</html>", { headers: HTML })],
  ["a redirect to plain text", true, () => new Response("Back soon")],
  ["a redirect to a range of a page", true, () => new Response("<html>", { status: 206, headers: HTML })],
  ["a redirect to a page that lacks the range", true, () => new Response("", { status: 416, headers: HTML })],
  ["a redirect to a missing page", true, () => new Response("Not Found", { status: 404 })],
  ["a page with the status 200", false, () => new Response("\n<!DOCTYPE html>Back soon", { headers: HTML })],
])("a read that gets %s is repeated", async (_, isRedirected, page) => {
  using mock = openMock();
  const { s3, store, job } = mock;
  await put(store, "file", utf8("old"));
  const fault = alternating(isRedirected ? () => redirectTo("page", 302) : page);
  s3.fault = (request, serve) => {
    if (request.key === "page") return page();
    return request.method === "PUT" ? undefined : fault(request, serve);
  };
  expect(`${await get(store, "file")}`).toBe("old");
  expect(await store.list()).toEqual(["file"]);
  await put(store, "file", utf8("new"), true);
  expect([`${await get(store, "file")}`, job.warnings]).toEqual(["new", []]);
});

test("a gateway may redirect a read to an object of another name", async () => {
  using mock = openMock();
  mock.s3.objects.set("blob", utf8("a"));
  mock.s3.fault = ({ key }) => (key === "blob" ? undefined : redirectTo("blob", 302));
  expect(`${await get(mock.store, "file")}`).toBe("a");
});

test.each<[number, string]>([
  [400, "ThrottlingException"],
  [400, "RequestLimitExceeded"],
  [400, "IncompleteBody"],
  [400, "XAmzContentSHA256Mismatch"],
  [509, "BandwidthLimitExceeded"],
  [522, ""],
])("a write is repeated after %d %s", async (status, code) => {
  using mock = openMock();
  mock.s3.fault = alternating(() => s3Error(status, code));
  await put(mock.store, "file", utf8("a"));
  expect(mock.s3.objects.size).toBe(1);
});

/** Fails the next `count` conditional writes. Returns the list of the writes without a condition. */
function failConditions(s3: MockS3, count: number, status: number, code: string): string[] {
  const plain: string[] = [];
  let failures = 0;
  s3.fault = ({ method, key, headers }) => {
    if (headers.has("if-match") || headers.has("if-none-match"))
      return failures++ < count ? s3Error(status, code) : undefined;
    if (method === "PUT") plain.push(key);
    return undefined;
  };
  return plain;
}

test.each<[number, string]>([
  [400, "IncompleteBody"],
  [400, "InvalidRequest"],
  [403, "AccessDenied"],
])("writes stay conditional after one %d %s", async (status, code) => {
  using mock = openMock();
  const plain = failConditions(mock.s3, 1, status, code);
  for (const content of ["old", "new"]) await put(mock.store, "file", utf8(content), true);
  expect([`${await get(mock.store, "file")}`, plain, mock.job.warnings]).toEqual(["new", [], []]);
});

test("a condition that the service has accepted before is never dropped", async () => {
  using mock = openMock();
  for (const content of ["first", "second"]) await put(mock.store, "file", utf8(content), true);
  const plain = failConditions(mock.s3, Infinity, 403, "AccessDenied");
  expect(`${await failureOf(put(mock.store, "file", utf8("third"), true))}`).toContain("403 AccessDenied");
  expect(plain).toEqual([]);
});

test.each<[number, string]>([
  [501, "NotImplemented"],
  [400, "InvalidArgument"],
  [412, "PreconditionFailed"],
])("a service that answers every condition with %d %s causes one warning", async (status, code) => {
  using mock = openMock();
  const plain = failConditions(mock.s3, Infinity, status, code);
  for (const content of ["old", "new"]) await put(mock.store, "file", utf8(content), true);
  expect(plain).toHaveLength(2);
  expect(mock.job.warnings).toEqual([expect.stringContaining("refuses conditional writes")]);
});
