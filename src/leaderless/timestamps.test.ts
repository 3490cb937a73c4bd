import { expect, spyOn, test } from "bun:test";
import { MOMENTS_PER_MS } from "../../protocol/client/causal-clock.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { type ClientResponse, NO_SESSION, type WriteRequest } from "../../protocol/messages.ts";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { MemoryEngine } from "../../test/support/storage/memory-engine.ts";
import { consoleLog } from "../env/console-log.ts";
import { systemClock } from "../env/system-clock.ts";
import { utf8 } from "../lib/bytes.ts";
import { openLsm } from "../storage/lsm.ts";
import { corrupt } from "../storage/storage-error.ts";
import { NO_TIMESTAMP, timestampAt } from "./core/version.ts";
import { Timestamps } from "./timestamps.ts";

test("a node whose clock is far behind the replicas' gives its next attempt a limit that they accept", async () => {
  const fs = new MemoryFileSystem();
  const env = { fs, background: inlineBackground(fs), clock: systemClock(), log: consoleLog("error") };
  const engine = await openLsm(env, "/d/store", {});
  const nowMs = 1_000_000;
  const timestamps = new Timestamps({
    engine,
    clock: { wallMs: () => nowMs },
    isTimeSettled: () => true,
    isRebuilding: () => false,
    onFatal: (error) => {
      throw error;
    },
  });
  const attempt = (): WriteRequest => ({
    kind: "put",
    key: utf8("a"),
    value: utf8("1"),
    condition: "always",
    stamp: NO_SESSION,
  });
  // The replica's clock is ahead by a minute: it was wrong once, and never goes back.
  const theirs = (nowMs + 60_000) * MOMENTS_PER_MS;
  const refusal: ClientResponse = { ...errorResponse("TOO_LATE", "the write came after its limit") };
  refusal.clock = theirs;
  const first = attempt();
  const limit = timestamps.limit(first);
  expect(first.timestampLimit!).toBeLessThan(theirs);
  timestamps.heard(limit, refusal);
  const second = attempt();
  timestamps.limit(second);
  expect(second.timestampLimit!).toBeGreaterThan(theirs);
  expect(second.clock).toBe(theirs);
  // A forwarded write keeps the clock and the limit of its client.
  const forwarded = attempt();
  forwarded.clock = 7;
  forwarded.timestampLimit = 9;
  expect([timestamps.limit(forwarded), forwarded.clock, forwarded.timestampLimit]).toEqual([undefined, 7, 9]);
  // Its own changes keep the right time.
  expect(timestamps.next(0 as never, undefined)).toBeLessThan((nowMs + 10_000) * MOMENTS_PER_MS);
  await engine.close();
});

test.each(["unreadable", "not copied"])("a node whose reservation is %s continues after it", (loss) => {
  const nowMs = 1_000_000;
  const engine = new MemoryEngine();
  if (loss === "unreadable") {
    spyOn(engine, "getSync").mockImplementation(() => {
      throw corrupt("/d/000001.table", 0, "wrong checksum");
    });
  }
  const timestamps = new Timestamps({
    engine,
    clock: { wallMs: () => nowMs },
    isTimeSettled: () => true,
    isRebuilding: () => loss === "not copied",
    onFatal: (error) => {
      throw error;
    },
  });
  expect(timestamps.next(NO_TIMESTAMP, undefined)).toBeGreaterThan(timestampAt(nowMs + 4000));
});
