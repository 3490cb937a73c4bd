import { expect, test } from "bun:test";
import { errorResponse } from "../../../protocol/errors.ts";
import { logIndex, term } from "../../../protocol/ids.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import { RequestStats } from "../request-stats.ts";
import { Proposal, ProposalQueue } from "./proposals.ts";

function proposalAt(index: number, atTerm: number, startedMs = 0) {
  const answers: [number, ClientResponse][] = [];
  const sink = { reply: (id: number, response: ClientResponse) => void answers.push([id, response]) };
  const writes = [0, 1].map((n) => ({ sink, requestId: index * 10 + n, startedMs, response: undefined }));
  const proposal = new Proposal(new RequestStats(), logIndex(index), term(atTerm), startedMs, writes, []);
  return { proposal, answers };
}

const errors = (answers: [number, ClientResponse][]) =>
  answers.map(([, response]) => (response.kind === "error" ? response.error : response.kind));

test("replies go to the requests in the order of their commands", () => {
  const queue = new ProposalQueue();
  const { proposal, answers } = proposalAt(3, 1);
  queue.push(proposal);
  expect(queue.waiting).toBe(2);
  expect(queue.applied(logIndex(2), term(1))).toBeUndefined();
  const applied = queue.applied(logIndex(3), term(1))!;
  applied.resolve({ kind: "boolean", value: true });
  applied.resolve({ kind: "integer", value: 4n });
  applied.respond(0);
  expect(answers).toEqual([
    [30, { kind: "boolean", value: true }],
    [31, { kind: "integer", value: 4n }],
  ]);
  expect(queue.waiting).toBe(0);
});

test("a proposal whose entry another leader replaced is refused", () => {
  const queue = new ProposalQueue();
  const { proposal, answers } = proposalAt(3, 1);
  queue.push(proposal);
  expect(queue.applied(logIndex(3), term(2))).toBeUndefined();
  expect(errors(answers)).toEqual(["NOT_LEADER", "NOT_LEADER"]);
});

test("a proposal that waits too long gets a timeout, and no second reply", () => {
  const queue = new ProposalQueue();
  const early = proposalAt(3, 1, 100);
  const late = proposalAt(4, 1, 200);
  queue.push(early.proposal);
  queue.push(late.proposal);
  queue.expire(150, errorResponse("TIMEOUT", "too late"));
  expect(errors(early.answers)).toEqual(["TIMEOUT", "TIMEOUT"]);
  expect(late.answers).toEqual([]);
  expect(queue.applied(logIndex(3), term(1))).toBeUndefined();
  expect(queue.applied(logIndex(4), term(1))).toBe(late.proposal);
});

test("unreplicated proposals of an earlier term do not block those of the next", () => {
  const queue = new ProposalQueue();
  const lost = [proposalAt(11, 1), proposalAt(12, 1), proposalAt(13, 1)];
  for (const { proposal } of lost) queue.push(proposal);
  // Another leader's entry took index 10. This node leads again in term 3: entry 11 begins the term, 12 is a
  // write.
  const next = proposalAt(12, 3);
  queue.push(next.proposal);
  expect(queue.applied(logIndex(10), term(2))).toBeUndefined();
  expect(queue.applied(logIndex(11), term(3))).toBeUndefined();
  expect(queue.applied(logIndex(12), term(3))).toBe(next.proposal);
  for (const { answers } of lost) expect(errors(answers)).toEqual(["NOT_LEADER", "NOT_LEADER"]);
  expect(next.answers).toEqual([]);
  expect(queue.waiting).toBe(0);
});

test("proposals of earlier terms in the log wait for their own entries", () => {
  const queue = new ProposalQueue();
  const { proposal, answers } = proposalAt(3, 1);
  queue.push(proposal);
  expect(queue.applied(logIndex(2), term(1))).toBeUndefined();
  expect(answers).toEqual([]);
  expect(queue.applied(logIndex(3), term(1))).toBe(proposal);
});

test("the queue keeps no proposal after it was applied", async () => {
  const queue = new ProposalQueue();
  const references = Array.from({ length: 50 }, (_, i) => {
    queue.push(proposalAt(i + 1, 1).proposal);
    return new WeakRef(queue.applied(logIndex(i + 1), term(1))!);
  });
  await new Promise(setImmediate);
  Bun.gc(true);
  // The collector scans the stack conservatively, so it may keep a few.
  expect(references.filter((reference) => reference.deref() !== undefined).length).toBeLessThan(10);
  expect(queue.waiting).toBe(0);
});
