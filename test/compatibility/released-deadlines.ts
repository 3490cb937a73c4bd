/** Keys that get their deadlines from a released version, and reach them after the upgrade. */
import { expect } from "bun:test";
import { eventually } from "../support/eventually.ts";
import type { RespClient } from "../support/server/resp-client.ts";
import { LATER_MS } from "./released-data.ts";

/** The duration of an upgrade is not known in advance, so there are keys for each second of this period. */
const SECONDS = 120;
/** Leaves time to change the keys before they expire. */
const MARGIN_SECONDS = 3;
const USES = ["untouched", "appended", "postponed", "persisted"] as const;

const keysOf = (second: number): string[] => USES.map((use) => `{deadline ${second}}${use}`);

/** Returns the time from which the deadlines count. */
export async function writeDeadlines(redis: RespClient): Promise<number> {
  const startMs = Date.now();
  const commands = Array.from({ length: SECONDS }, (_, second) =>
    keysOf(second).map((key) => ["SET", key, "old", "PXAT", String(startMs + 1000 * second)]),
  );
  expect(new Set(await redis.pipeline(commands.flat()))).toEqual(new Set(["+OK"]));
  return startMs;
}

/** Changes the next keys to expire and the released key `later`, and waits until they have expired. */
export async function checkDeadlines(redis: RespClient, startMs: number): Promise<void> {
  const second = Math.ceil((Date.now() - startMs) / 1000) + MARGIN_SECONDS;
  const deadlineMs = startMs + 1000 * second;
  const [untouched, appended, postponed, persisted] = keysOf(second) as [string, string, string, string];
  const replies = await redis.pipeline([
    ["APPEND", appended, "er"],
    ["PEXPIREAT", postponed, String(deadlineMs + 200)],
    ["PERSIST", persisted],
    ...[untouched, appended, postponed].map((key) => ["PEXPIRETIME", key]),
  ]);
  expect(replies).toEqual([5, 1, 1, deadlineMs, deadlineMs, deadlineMs + 200].map((n) => `:${n}`));
  await redis.call("APPEND", "later", "!");
  expect(await redis.call("PEXPIRETIME", "later")).toBe(`:${LATER_MS}`);
  expect(await redis.call("PEXPIRE", "later", "100")).toBe(":1");
  await eventually(
    "the keys expire",
    async () => (await redis.call("EXISTS", untouched, appended, postponed, "later")) === ":0",
  );
  expect(await redis.call("GET", persisted)).toBe("$3\r\nold");
  expect(await redis.call("RPUSH", appended, "new")).toBe(":1");
  expect(await redis.call("TTL", appended)).toBe(":-1");
}
