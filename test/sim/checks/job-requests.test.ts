import { expect, test } from "bun:test";
import { ErrorReply, type Reply } from "../clients/redis-replies.ts";
import { historyOf, type JobRequest, type JobRules, problemOfRequest } from "./job-requests.ts";

const PLAIN: JobRules = {
  waits: false,
  hasClockJumps: false,
  hasFullDisks: false,
  movesSoleMembers: false,
  faultsEndedAtMs: 5000,
};
const WAIT: JobRules = { ...PLAIN, waits: true };
const SERVING = { endedAtMs: Number.POSITIVE_INFINITY, resumedAtMs: [] };
const TIMEOUT = new ErrorReply("TIMEOUT the write may have happened");
const CLUSTERDOWN = new ErrorReply("CLUSTERDOWN no leader");

/** A pop of two keys that is sent at time 0, with a timeout of a second. */
function pop(reply: Reply, atMs: number, changes: Partial<JobRequest> = {}): JobRequest {
  return {
    ...{ name: "pop", keys: ["p", "q"], pushed: [], pop: { count: 2, timeoutMs: 1000 }, sentAtMs: 0 },
    ...{ written: { reply, atMs, isLate: false }, close: undefined, node: SERVING, ...changes },
  };
}

function closed(by: "client" | "node", atMs: number): JobRequest {
  return pop(undefined, 0, { written: undefined, close: { by, atMs } });
}

test("a pop fails only after the outage limit, or once its node has ended", () => {
  for (const error of [TIMEOUT, CLUSTERDOWN]) {
    expect(problemOfRequest(pop(error, 2500), PLAIN)).toContain("gave up after 2500 ms");
    expect(problemOfRequest(pop(error, 2500, { node: { ...SERVING, endedAtMs: 2600 } }), PLAIN)).toContain(
      "gave up",
    );
    expect(
      problemOfRequest(pop(error, 2500, { node: { ...SERVING, endedAtMs: 2400 } }), PLAIN),
    ).toBeUndefined();
    expect(problemOfRequest(pop(error, 15_000), PLAIN)).toBeUndefined();
  }
});

test.each(["hasClockJumps", "hasFullDisks", "movesSoleMembers"])(
  "%s explains an unknown outcome, but no refusal",
  (fault) => {
    const rules = { ...PLAIN, [fault]: true };
    expect(problemOfRequest(pop(TIMEOUT, 10), rules)).toBeUndefined();
    expect(problemOfRequest(pop(CLUSTERDOWN, 10), rules)).toContain("gave up");
  },
);

test("nil comes only after the pop's timeout", () => {
  expect(problemOfRequest(pop(undefined, 1000), PLAIN)).toBeUndefined();
  expect(problemOfRequest(pop(undefined, 500), PLAIN)).toContain("returned nil");
});

test("a node closes a connection only after a long outage, and only in the mode wait", () => {
  expect(problemOfRequest(closed("client", 10), PLAIN)).toBeUndefined();
  expect(problemOfRequest(closed("node", 15_000), PLAIN)).toContain("lost its connection");
  expect(problemOfRequest(closed("node", 15_000), { ...WAIT, faultsEndedAtMs: 20_000 })).toBeUndefined();
  expect(problemOfRequest(closed("node", 2500), WAIT)).toContain("lost its connection");
});

test("in the mode wait, a push waits too, and no command gets CLUSTERDOWN", () => {
  const push = pop(TIMEOUT, 2500, { pop: undefined });
  expect(problemOfRequest(push, PLAIN)).toBeUndefined();
  expect(problemOfRequest(push, WAIT)).toContain("gave up");
  expect(problemOfRequest(pop(CLUSTERDOWN, 15_000), WAIT)).toContain("replaces");
});

test("an unanswered pop may have taken its count from each key, and LOADING has taken nothing", () => {
  const requests = [closed("client", 10), pop(new ErrorReply("LOADING wait"), 20), pop(["p", "e1"], 30)];
  const outcomes = (key: string) => historyOf(key, requests, PLAIN).map(({ outcome }) => outcome);
  expect(outcomes("p")).toEqual(["unknown", "unknown", "aborted", "committed"]);
  expect(outcomes("q")).toEqual(["unknown", "unknown", "aborted"]);
});

test("a receipt may stay open only if its node ended before it had time to confirm", () => {
  const node = { ...SERVING, endedAtMs: 5000 };
  const taken = (atMs: number, key = "q") => pop([key, `e${atMs}`], atMs, { node, sentAtMs: atMs - 5 });
  const receiptOf = (...requests: JobRequest[]) => historyOf("q", requests, PLAIN)[0]!.receipt;
  expect(receiptOf(pop(["q", "e1"], 10))).toBeUndefined();
  expect(receiptOf(taken(10))).toBe("open");
  expect(receiptOf(taken(10), taken(100), taken(200))).toBe("open");
  expect(receiptOf(taken(10), taken(100, "p"), taken(2000, "p"))).toBe("open");
  expect(receiptOf(taken(10), taken(100), taken(2000))).toBeUndefined();
  expect(receiptOf(pop(undefined, 0, { written: { reply: ["q", "e1"], atMs: 10, isLate: true } }))).toBe(
    "returned",
  );
});

test("a serving node may leave a receipt open only in a long outage, or if a close follows its pause", () => {
  const receiptOf = (changes: Partial<JobRequest>, rules = PLAIN) =>
    historyOf("q", [pop(["q", "e1"], 1000, changes)], rules)[0]!.receipt;
  const node = { ...SERVING, resumedAtMs: [1000] };
  expect(receiptOf({}, { ...PLAIN, faultsEndedAtMs: 20_000 })).toBe("open");
  expect(receiptOf({ node, close: { by: "client", atMs: 1010 } })).toBe("open");
  expect(receiptOf({ node, close: { by: "client", atMs: 2000 } })).toBeUndefined();
  expect(receiptOf({ close: { by: "client", atMs: 1010 } })).toBeUndefined();
});
