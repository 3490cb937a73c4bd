import { expect, test } from "bun:test";
import { keyspaceId } from "../../../protocol/ids.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { AuditLog } from "./audit-log.ts";

const ADMIN = { user: "admin", client: "127.0.0.1:5000" };

function start(fs: MemoryFileSystem, fileBytesMax?: number) {
  const log = new MemoryLog();
  const clock = { wallMs: () => 0 };
  const nameOf = (id: number) => `keyspace ${id}`;
  const audit = new AuditLog({
    fs,
    clock,
    log,
    directory: "data",
    nameOf,
    ...(fileBytesMax && { fileBytesMax }),
  });
  audit.start();
  return { audit, log };
}

function linesOf(fs: MemoryFileSystem, name = "audit.log"): unknown[] {
  const file = fs.open(`data/${name}`, "read");
  const bytes = new Uint8Array(file.size());
  file.read(bytes, 0, bytes.length, 0);
  return fromUtf8(bytes)
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
}

test("changes are recorded with their result, and without passwords", () => {
  const fs = new MemoryFileSystem();
  const { audit } = start(fs);
  const replies: ClientResponse[] = [];
  const sink = { reply: (_id: number, response: ClientResponse) => void replies.push(response) };
  const done: ClientResponse = { kind: "boolean", value: true };
  const change = { kind: "changeUser", user: "app", rules: ["on", ">secret"], forwarded: false } as const;
  audit.watch(change, ADMIN, sink).reply(1, done);
  const drop = { kind: "dropKeyspace", id: keyspaceId(3), forwarded: false } as const;
  audit
    .watch(drop, ADMIN, sink)
    .reply(2, { kind: "error", error: "DENIED", message: "no", leader: undefined });
  audit
    .watch({ kind: "setRedelivery", id: undefined, isOn: true, forwarded: false }, ADMIN, sink)
    .reply(3, done);
  expect(audit.watch({ kind: "ping" }, ADMIN, sink)).toBe(sink);
  audit.stop();
  // The next start goes on in the same file.
  start(fs).audit.record({ event: "refused", ...ADMIN, details: {} });
  const time = "1970-01-01T00:00:00.000Z";
  expect(linesOf(fs)).toEqual([
    {
      time,
      event: "changeUser",
      ...ADMIN,
      details: { user: "app", rules: ["on", ">(redacted)"] },
      result: "done",
    },
    { time, event: "dropKeyspace", ...ADMIN, details: { id: 3, name: "keyspace 3" }, result: "DENIED: no" },
    { time, event: "setRedelivery", ...ADMIN, details: { isOn: true, name: "default" }, result: "done" },
    { time, event: "refused", ...ADMIN, details: {} },
  ]);
  expect(replies).toHaveLength(3);
});

test("a full file is kept under another name, and the oldest one is replaced", () => {
  const fs = new MemoryFileSystem();
  const { audit, log } = start(fs, 200);
  for (let i = 0; i < 20; i++) audit.record({ event: `event ${i}`, ...ADMIN, details: {} });
  expect(fs.list("data")).toEqual(["audit.log", "audit.log.1", "audit.log.2", "audit.log.3", "audit.log.4"]);
  expect(linesOf(fs).at(-1)).toMatchObject({ event: "event 19" });
  expect(linesOf(fs, "audit.log.1").at(-1)).toMatchObject({ event: "event 18" });
  expect(log.lines).toEqual([]);
});

test("a full disk is logged once, and stops nothing", () => {
  const fs = new MemoryFileSystem();
  fs.capacityBytes = 10;
  const { audit, log } = start(fs);
  for (let i = 0; i < 3; i++) audit.record({ event: "x", ...ADMIN, details: {} });
  expect(log.lines).toHaveLength(1);
});

test.each(["DENIED", "BAD_REQUEST", "UNAVAILABLE"] as const)(
  "changes that fail with %s are limited in length and rate, and do not suppress others",
  (error) => {
    const fs = new MemoryFileSystem();
    const { audit } = start(fs);
    const rules = Array.from({ length: 20 }, () => `~${"\u009b".repeat(200)}`);
    const sink = audit.watch({ kind: "changeUser", user: "app", rules, forwarded: false }, ADMIN, {
      reply: () => {},
    });
    for (let i = 0; i < 150; i++) sink.reply(i, { kind: "error", error, message: "no", leader: undefined });
    expect(linesOf(fs)).toHaveLength(100);
    expect(fs.open("data/audit.log", "read").size()).toBeLessThan(100 * 2048);
    sink.reply(0, { kind: "error", error: "TIMEOUT", message: "may be applied", leader: undefined });
    expect(linesOf(fs)).toHaveLength(101);
    sink.reply(0, { kind: "boolean", value: true });
    expect(linesOf(fs).at(-1)).toMatchObject({ details: { rules }, result: "done" });
  },
);
