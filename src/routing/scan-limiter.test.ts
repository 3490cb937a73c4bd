import { expect, test } from "bun:test";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import type { ClientResponse, Scan } from "../../protocol/messages.ts";
import { utf8 } from "../lib/bytes.ts";
import { ScanLimiter } from "./scan-limiter.ts";

const SCAN: Scan = {
  kind: "scan",
  start: utf8(""),
  end: undefined,
  limit: 1,
  keysOnly: false,
  consistency: "linearizable",
  shard: undefined,
};
const clock = { nowMs: () => 0 };
const EMPTY: ClientResponse = { kind: "entries", entries: [], more: false };

test("scans wait while others run, in order, and are refused when too many wait", () => {
  const started: { sink: ReplySink; id: number }[] = [];
  const answers: [number, string][] = [];
  const client: ReplySink = {
    reply: (id, response) =>
      void answers.push([id, response.kind === "error" ? response.error : response.kind]),
  };
  const limiter = new ScanLimiter(
    { activeMax: 2, waitingMax: 2, waitMsMax: 100 },
    clock,
    (_scan, sink, id) => void started.push({ sink, id }),
  );
  for (let id = 1; id <= 5; id++) limiter.run(SCAN, client, id, "redirect");
  expect(started).toHaveLength(2);
  expect(answers).toEqual([[5, "OVERLOADED"]]);
  started[1]!.sink.reply(started[1]!.id, EMPTY);
  expect(started).toHaveLength(3);
  for (const { sink, id } of [started[0]!, started[2]!]) sink.reply(id, EMPTY);
  expect(started).toHaveLength(4);
  started[3]!.sink.reply(started[3]!.id, EMPTY);
  expect(answers.slice(1).map(([id]) => id)).toEqual([2, 1, 3, 4]);
});

test("a scan that is answered at once lets the next one start", () => {
  const answered: number[] = [];
  const limiter = new ScanLimiter({ activeMax: 1, waitingMax: 0, waitMsMax: 100 }, clock, (_scan, sink, id) =>
    sink.reply(id, EMPTY),
  );
  const client: ReplySink = { reply: (id) => void answered.push(id) };
  for (let id = 1; id <= 3; id++) limiter.run(SCAN, client, id, "redirect");
  expect(answered).toEqual([1, 2, 3]);
});

test("scans that waited too long are refused instead of started", () => {
  let nowMs = 0;
  const started: { sink: ReplySink; id: number }[] = [];
  const answers: [number, string][] = [];
  const client: ReplySink = {
    reply: (id, response) =>
      void answers.push([id, response.kind === "error" ? response.error : response.kind]),
  };
  const limits = { activeMax: 1, waitingMax: 10_000, waitMsMax: 100 };
  const limiter = new ScanLimiter(
    limits,
    { nowMs: () => nowMs },
    (_scan, sink, id) => void started.push({ sink, id }),
  );
  for (let id = 1; id <= 5000; id++) limiter.run(SCAN, client, id, "redirect");
  nowMs = 101;
  started[0]!.sink.reply(started[0]!.id, EMPTY);
  expect(answers).toHaveLength(5000);
  expect(answers[0]).toEqual([1, "entries"]);
  expect(answers.slice(1).every(([, answer]) => answer === "OVERLOADED")).toBe(true);
  limiter.run(SCAN, client, 5001, "redirect");
  expect(started).toHaveLength(2);
});
