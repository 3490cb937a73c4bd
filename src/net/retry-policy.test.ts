import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { CallResult } from "../../protocol/client/call-codec.ts";
import { type ErrorReason, REASONS } from "../../protocol/error-reasons.ts";
import { ERRORS, type ErrorName, type ErrorResponse, errorResponse } from "../../protocol/errors.ts";
import { utf8 } from "../lib/bytes.ts";
import { outcomeOf, outcomeOfResult, RETRY_REASONS, type RetryReason, type SentSteps } from "./outcome.ts";
import { type QueuedRequest, remedyOf, resendOf, type UnfinishedBatch } from "./retry-policy.ts";

/** Every object that takes one of the listed values in each field. */
function combinations<T extends object>(choices: { readonly [Field in keyof T]: readonly T[Field][] }): T[] {
  return Object.entries<readonly unknown[]>(choices).reduce(
    (objects, [field, values]) =>
      objects.flatMap((each) => values.map((value) => ({ ...each, [field]: value }))),
    [{} as T],
  );
}

const BOTH = [false, true];
const BATCHES = combinations<UnfinishedBatch>({
  length: [1, 2],
  isReadOnly: BOTH,
  isStaleRead: BOTH,
  isTranslatable: BOTH,
  runsInParts: BOTH,
  mayCoordinate: BOTH,
  hasSeveralGroups: BOTH,
  isBlocking: BOTH,
  staleAttempts: [1, 2],
});
const REQUESTS = combinations<QueuedRequest>({
  isWrite: BOTH,
  mayHaveHappened: BOTH,
  isRepeatable: BOTH,
  usesOwnSession: BOTH,
  isSessionCrowded: BOTH,
  hasOwnLimit: BOTH,
  isPatient: BOTH,
  ordersWrites: BOTH,
  defersReads: BOTH,
});

/** Each error with each reason, also with a reason that belongs to another error. */
const RESPONSES = (Object.keys(ERRORS) as ErrorName[]).flatMap((error): ErrorResponse[] => [
  errorResponse(error, ""),
  ...(Object.keys(REASONS) as ErrorReason[]).map((reason) => ({ ...errorResponse(error, ""), reason })),
]);

function reasonsOf(responses: readonly ErrorResponse[]): RetryReason[] {
  const outcomes = responses.map(outcomeOf);
  return [...new Set(outcomes.flatMap((outcome) => (outcome.kind === "retry" ? [outcome.reason] : [])))];
}

const UNKNOWN = reasonsOf(RESPONSES.filter(({ error }) => ERRORS[error].outcome === "unknown"));

test("a batch never builds a new request for a write with an unknown outcome", () => {
  expect(UNKNOWN).toEqual(["timedOut", "sessionExpired"]);
  for (const reason of UNKNOWN)
    expect(BATCHES.filter((batch) => !batch.isReadOnly && remedyOf(reason, batch))).toEqual([]);
});

test("the queue resends a write with an unknown outcome only if a leader would recognize it", () => {
  const unknown = REQUESTS.filter(({ mayHaveHappened }) => mayHaveHappened);
  expect(unknown.filter((request) => !request.isRepeatable && resendOf("timedOut", request))).toEqual([]);
  expect(unknown.filter((request) => resendOf("sessionExpired", request))).toEqual([]);
});

test("later writes pass a restarted one only if its sender orders them, or it is patient", () => {
  const unordered = REQUESTS.filter(({ ordersWrites, isPatient }) => !ordersWrites && !isPatient);
  for (const reason of RETRY_REASONS)
    expect(unordered.filter((request) => resendOf(reason, request) === "withNewTimeout")).toEqual([]);
});

const [OK, ERROR] = [utf8("+OK\r\n"), utf8("-ERR no\r\n")];
const blocked = { order: 1, timeoutMs: 0, args: [] };
const RESULTS: [Partial<CallResult>, Partial<SentSteps>, object][] = [
  [{ replies: [OK, ERROR] }, { length: 2 }, { kind: "done" }],
  [{ replies: [ERROR] }, {}, { kind: "done" }],
  [{ replies: [OK] }, { length: 3 }, { kind: "partlyDone", left: "steps", executed: 1 }],
  [
    { replies: [OK], part: { isFirst: true, cursor: 7 } },
    { length: 2 },
    { kind: "partlyDone", left: "parts" },
  ],
  [{ replies: [OK], blocked }, { isBlocking: true }, { kind: "partlyDone", left: "wait", blocked }],
  [{ restMs: 40 }, {}, { kind: "retry", reason: "mustRest", restMs: 40 }],
  [{}, {}, { kind: "retry", reason: "missingScript" }],
  [{}, { isBlocking: true }, { kind: "retry", reason: "staleAttempt" }],
  [{ replies: [ERROR] }, { isDivisibleRead: true, length: 2 }, { kind: "retry", reason: "readFailed" }],
];

test.each(RESULTS)(
  "result %# has its outcome, and a retry of it is never refused",
  (result, steps, expected) => {
    const outcome = outcomeOfResult(
      { replies: [], messages: [], ...result },
      { length: 1, isBlocking: false, isDivisibleRead: false, ...steps },
    );
    expect(outcome).toMatchObject(expected);
    // Such a result has no error that the commands could fail with.
    if (outcome.kind === "retry")
      expect(BATCHES.filter((batch) => !remedyOf(outcome.reason, batch))).toEqual([]);
  },
);

test("the table in the manual has one row for each reason", () => {
  const page = readFileSync(join(import.meta.dir, "../../docs/internals/retries.md"), "utf8");
  const rows = [...page.matchAll(/^\| `(\w+)` \|/gm)].map((match) => match[1]);
  expect(rows.sort()).toEqual([...RETRY_REASONS].sort());
});
