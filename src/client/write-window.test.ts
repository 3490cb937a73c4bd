import { expect, test } from "bun:test";
import { NO_SESSION } from "../../protocol/messages.ts";
import { BOOLEAN } from "./answers.ts";
import { PendingClientRequest } from "./pending-request.ts";
import { WriteWindow } from "./write-window.ts";

const COUNT = 100_000;
const ignore = () => {};

function newCall(): PendingClientRequest {
  const request = { kind: "delete", stamp: NO_SESSION, key: new Uint8Array(0) } as const;
  return new PendingClientRequest({ ...request }, BOOLEAN, { slot: 0, isLeaderless: true }, ignore, ignore);
}

test("only so many writes are under way, and each one that ends lets another go", () => {
  const sent: PendingClientRequest[] = [];
  const send = (pending: PendingClientRequest) => {
    pending.attempts++;
    sent.push(pending);
  };
  const window = new WriteWindow(send);
  const pendingRequests = Array.from({ length: 1_000 }, newCall);
  for (const pending of pendingRequests) if (window.admit(pending)) send(pending);
  const atOnce = sent.length;
  expect(atOnce).toBeLessThan(1_000);
  // The first one that waits has had its time.
  const expired = pendingRequests[atOnce]!;
  expired.settled = true;
  window.finished(expired);
  expect(sent).toHaveLength(atOnce);
  for (let at = 0; at < sent.length; at++) {
    sent[at]!.settled = true;
    window.finished(sent[at]!);
    expect(sent.length - at - 1).toBeLessThanOrEqual(atOnce);
  }
  expect(sent).toEqual(pendingRequests.filter((pending) => pending !== expired));
  expect(window.admit(newCall())).toBe(true);
});

test("any number of writes may fail at once", () => {
  let failed = 0;
  const fail = (pending: PendingClientRequest) => {
    pending.attempts++;
    pending.settled = true;
    failed++;
    window.finished(pending);
  };
  const window = new WriteWindow(fail);
  const admitted = Array.from({ length: COUNT }, newCall).filter((pending) => window.admit(pending));
  for (const pending of admitted) fail(pending);
  expect(failed).toBe(COUNT);
});
