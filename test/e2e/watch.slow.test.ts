/** Watches of one real node over HTTP and from a shell, and watchers that do not read. */
import { beforeAll, expect, test } from "bun:test";
import { tmpdir } from "node:os";
import { VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { Client } from "../../src/client/client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { decodeToken } from "../../src/watch/token.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { HttpClient } from "../support/http-client.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { commandOf } from "../support/programs.ts";
import { BinaryClient } from "../support/server/binary-client.ts";
import { RawClient } from "../support/server/raw-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const MIB = 1024 * 1024;
const cluster = sharedCluster({ nodes: 1, shards: 4, groups: 2, http: true });
let node: NodeProcess;
let http: HttpClient;
let store: Client;
beforeAll(async () => {
  node = cluster().node("n1");
  http = await HttpClient.connect(node);
  store = await cluster().connect();
});

/** The messages of an event stream that have data. */
async function stream(query: string, headers: Record<string, string> = {}) {
  const response = await fetch(`${http.origin}/v1/watch?${query}`, { headers });
  expect([response.status, response.headers.get("content-type")]).toEqual([200, "text/event-stream"]);
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  const next = async (): Promise<{ id?: string; event?: string; data: Record<string, unknown> }> => {
    for (;;) {
      while (!text.includes("\n\n")) text += (await reader.read()).value!;
      const [message] = text.split("\n\n", 1);
      text = text.slice(message!.length + 2);
      const fields = Object.fromEntries(message!.split("\n").map((line) => line.split(/: (.*)/s, 2)));
      if (fields.data !== undefined) return { ...fields, data: JSON.parse(fields.data) };
    }
  };
  return { next, [Symbol.asyncDispose]: () => reader.cancel() };
}

test("an event stream begins with the current keys, keeps text in its field, and resumes by Last-Event-ID", async () => {
  const value = "a\n\nevent: problem\r\ndata: 1";
  await store.put("{s}:old", value);
  await using first = await stream("prefix={s}:&initial=1");
  expect((await first.next()).data).toMatchObject({ kind: "put", key: "{s}:old", value, expiresAtMs: null });
  const ready = await first.next();
  expect(ready).toEqual({ id: expect.any(String), data: { kind: "ready", token: ready.id } });
  await store.put("{s}:new", Uint8Array.of(0xff));
  await store.put("{s}:long", "x".repeat(VALUE_BYTES_MAX));
  const put = await first.next();
  expect(put.data).toMatchObject({ kind: "put", key: "{s}:new", value: { base64: "/w==" } });
  await using resumed = await stream("prefix={s}:&after=ignored", { "last-event-id": put.id! });
  expect((await resumed.next()).data.value).toHaveLength(VALUE_BYTES_MAX);
});

test("errors have a status before the first event, and end the stream after it", async () => {
  await store.createKeyspace("leaderless", { mode: "quorum" });
  for (const [query, status] of [
    ["after=0.4-2-0.0-0123456789ab", 410],
    ["after=12", 400],
    ["key=a&prefix=a", 400],
    ["keyspace=leaderless", 400],
    ["keyspace=absent", 404],
  ] as const)
    expect([query, await http.status(`GET /v1/watch?${query}`)]).toEqual([query, status]);
  await store.createKeyspace("dropped");
  await using events = await stream("keyspace=dropped");
  await store.dropKeyspace("dropped");
  expect(await events.next()).toMatchObject({ event: "problem", data: { code: "NO_KEYSPACE" } });
});

test("flotilla watch prints events until Ctrl-C, and continues with its token", async () => {
  const run = async (args: string[], lines: number, meanwhile?: () => Promise<unknown>) => {
    const command = new CommandProcess(
      [...commandOf("cli"), "--addr", node.address, "watch", "{c}", ...args],
      tmpdir(),
    );
    try {
      await eventually("the watch has started", () => command.err.includes("watching"));
      await meanwhile?.();
      await eventually("the events are printed", () => command.out.split("\n").length > lines);
      command.process.kill("SIGINT");
      expect(await command.exitCode()).toBe(0);
      return { out: command.out, token: /--after\s(\S+)/.exec(command.err)![1]! };
    } finally {
      await command.kill();
    }
  };
  const first = await run([], 2, async () => {
    await store.put("{c}a", "\x1b[2J");
    await store.command(["HSET", "{c}h", "f", "1"]);
  });
  expect(first.out).toBe('put "{c}a" "\\x1b[2J"\nupdate "{c}h" (hash, hset)\n');
  await store.delete("{c}a");
  const second = await run(["--after", first.token, "--json"], 1);
  expect(JSON.parse(second.out)).toMatchObject({ kind: "delete", key: "{c}a" });
});

test("watchers that never read cost the node bounded memory, and lose nothing", async () => {
  using watcher = store.watch({ key: "unread" });
  await watcher.ready;
  const { history, positions } = decodeToken(watcher.token!)!;
  const value = new Uint8Array(MIB);
  for (let n = 0; n < 40; n++) await store.put("unread", value);
  const before = node.residentBytes();

  const binary = await BinaryClient.connect(node.port);
  binary.raw.pause();
  const filters = [{ key: utf8("unread"), isPrefix: false }];
  for (let id = 0; id < 1000; id++)
    binary.send({ kind: "changes", history, from: positions[0]!, filters, waitMs: 0, isFallback: false }, id);
  const streams = await Promise.all(Array.from({ length: 10 }, () => RawClient.connect(node.httpPort)));
  for (const raw of streams) {
    raw.pause();
    raw.write(`GET /v1/watch?key=unread&after=${watcher.token} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  }

  let events = 0;
  for await (const _ of watcher) if (++events === 40) break;
  // Without a bound, the responses would take 1000 MiB, and the streams 2400 MiB.
  expect(node.residentBytes() - before).toBeLessThan(400 * MIB);
  for (const raw of [binary.raw, ...streams]) raw.close();
});

test("an EventSource gets a retryable error as an event, so that it reconnects", async () => {
  using watcher = store.watch({ key: "k" });
  await watcher.ready;
  // The node takes a later epoch for one that it has not learned of yet, and gives up after five seconds.
  await using events = await stream(`key=k&after=${watcher.token!.replace(/\.0-(?=\w+$)/, ".1-")}`, {
    accept: "text/event-stream",
  });
  expect(await events.next()).toMatchObject({ event: "problem", data: { code: "UNAVAILABLE" } });
});

test("a node stops although a stream is open", async () => {
  await using _open = await stream("");
  expect(await node.kill("SIGTERM")).toMatchObject({ code: 0 });
});
