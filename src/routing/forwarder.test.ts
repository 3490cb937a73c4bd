import { expect, test } from "bun:test";
import { coordinated } from "../../protocol/client/coordinated.ts";
import type { ReplySink, Routing } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { type NodeId, nodeId, shardId } from "../../protocol/ids.ts";
import {
  type ClientRequest,
  type ClientResponse,
  type Consistency,
  NO_SESSION,
  type Query,
  type SessionStamp,
} from "../../protocol/messages.ts";
import { evenRangeOf } from "../../protocol/shard-range.ts";
import type { Clock } from "../env/env.ts";
import { utf8 } from "../lib/bytes.ts";
import { SESSION_WINDOW_MAX } from "../replica/state/sessions.ts";
import { Forwarder } from "./forwarder.ts";
import type { Mode, ShardRequest } from "./mode.ts";

const SELF = nodeId("n1");
const BYTES_MAX = 100_000;

interface Sent {
  readonly node: NodeId;
  readonly sink: ReplySink;
  readonly id: number;
  readonly request: ShardRequest;
  readonly stamp: SessionStamp;
  readonly isRelayed: boolean;
}

const answer = ({ sink, id }: Sent, response: ClientResponse) => sink.reply(id, response);

/**
 * A forwarder on node n1, with a clock that the test turns and a network that keeps the requests for the test
 * to answer.
 */
function setUp(
  options: {
    readonly hasSessions?: boolean;
    readonly isLeaderless?: boolean;
    readonly relay?: NodeId;
    readonly isPaused?: boolean;
  } = {},
) {
  let nowMs = 0;
  const silent = new Set<NodeId>();
  const timers: (() => void)[] = [];
  const clock: Clock = {
    nowMs: () => nowMs,
    wallMs: () => nowMs,
    timer: (_delayMs, callback) => {
      timers.push(callback);
      return { cancel: () => {} };
    },
    endOfTurn: (callback) => callback(),
  };
  const sent: Sent[] = [];
  const answers: [number, ClientResponse][] = [];
  let answered: (id: number) => void = () => {};
  /** The ids of the requests whose clients wait for an unknown outcome. */
  const patient = new Set<number>();
  const client: ReplySink = {
    isPatient: (id) => patient.has(id),
    reply: (id, response) => {
      answers.push([id, response]);
      answered(id);
    },
  };
  const layout = { shards: 1, groups: 1 };
  let refusing = false;
  let together = 0;
  const gathered: number[] = [];
  let leader: NodeId | undefined;
  const forward = (node: NodeId, request: ClientRequest, sink: ReplySink, id: number, isRelayed = false) => {
    // The stamp is only valid while the request is sent.
    const stamp = "stamp" in request ? { ...request.stamp } : NO_SESSION;
    sent.push({ node, sink, id, request: request as ShardRequest, stamp, isRelayed });
    if (refusing) sink.reply(id, errorResponse("NOT_LEADER", "another node leads the shard"));
    if (together === 0) return;
    if (sent.length > 100) throw new Error("the same request is sent again and again");
    gathered.push(id);
    if (gathered.length < together) return;
    for (const one of gathered.splice(0)) sink.reply(one, errorResponse("NOT_LEADER", "hands over"));
  };
  const mode: Mode = {
    groupOf: (shard) => evenRangeOf(shard, layout.shards, layout.groups),
    nodeFor: () => leader,
    relayFor: () => options.relay,
    refused: () => {},
    hasLeader: options.isLeaderless !== true,
    sending: () => undefined,
    answered: () => {},
    answerAtOnce: () => undefined,
    canAnswerHere: (_shard, request) =>
      options.isLeaderless === true
        ? leader === SELF
        : "consistency" in request && request.consistency === "stale",
    execute: (_shard, request, sink, id) => forward(SELF, request, sink, id),
    needsSession: (_shard, request) => options.hasSessions === true && request.kind === "put",
    unavailable: () => errorResponse("UNAVAILABLE", "the shard has no leader"),
  };
  const forwarder = new Forwarder({
    self: SELF,
    clock,
    limits: {
      waitMs: 1000,
      retryMs: 20,
      silentMs: 500,
      waitingMax: 2,
      bytesMax: BYTES_MAX,
      largeBytes: 50_000,
    },
    network: { forward, silentMs: (node) => (silent.has(node) ? 500 : 0) },
    startedBefore: (timeoutMs) => (options.isPaused ? -1 : clock.nowMs() - timeoutMs),
    modeOf: () => mode,
  });
  const get = { kind: "get", key: utf8("k"), consistency: "linearizable" } as const;
  return {
    sent,
    answers,
    silent,
    patient,
    layout,
    forwarder,
    execute: (id: number, consistency: Consistency, routing: Routing) =>
      forwarder.execute(shardId(0), { ...get, consistency }, client, id, routing),
    forward: (id: number, request: ShardRequest = get) =>
      forwarder.execute(shardId(0), request, client, id, "forward"),
    put: (id: number, key: string, value = "v", shard = 0) =>
      forwarder.execute(
        shardId(shard),
        { kind: "put", stamp: NO_SESSION, key: utf8(key), value: utf8(value), condition: "always" },
        client,
        id,
        "forward",
      ),
    elect: (node: string) => {
      leader = node === "" ? undefined : nodeId(node);
    },
    whenAnswered: (callback: (id: number) => void) => {
      answered = callback;
    },
    refuseAtOnce: (refuse: boolean) => {
      refusing = refuse;
    },
    /**
     * The node refuses this many requests together, when it has received the last of them; 0: it refuses
     * none.
     */
    refuseTogether: (count: number) => {
      together = count;
    },
    wait: (ms: number) => {
      nowMs += ms;
      for (const callback of timers.splice(0)) callback();
    },
  };
}

test("a request is executed here if it is not to be forwarded, if this node leads, or if this node can answer it", () => {
  const { sent, execute, elect } = setUp();
  elect("n2");
  execute(1, "linearizable", "redirect");
  execute(2, "stale", "forward");
  execute(3, "linearizable", "forward");
  expect(sent.map(({ node }) => node)).toEqual([SELF, SELF, nodeId("n2")]);
  sent[2]!.sink.reply(sent[2]!.id, { kind: "pong" });
  elect("n1");
  execute(4, "linearizable", "forward");
  expect(sent[3]!.node).toBe(SELF);
});

test.each([
  ["a small request", 100, []],
  ["no large request, whose own attempts cause pauses", 60_000, [[1, { error: "NOT_LEADER" }]]],
])("a pause extends the retries of %s", (_, bytes, expected) => {
  const { answers, put, elect, refuseAtOnce, wait } = setUp({ isPaused: true });
  elect("n2");
  refuseAtOnce(true);
  put(1, "k", "v".repeat(bytes));
  for (let waitedMs = 0; waitedMs < 900; waitedMs += 20) wait(20);
  expect(answers).toEqual([]);
  for (let waitedMs = 0; waitedMs < 200; waitedMs += 20) wait(20);
  expect(answers).toMatchObject(expected);
});

test("a node that becomes a leaderless replica executes a write after those that it has forwarded", () => {
  const { sent, put, elect, wait } = setUp({ isLeaderless: true });
  elect("n2");
  put(1, "k", "first");
  elect("n1");
  put(2, "k", "second");
  expect(sent).toHaveLength(1);
  answer(sent[0]!, errorResponse("NOT_LEADER", "n2 has no replica"));
  wait(20);
  put(3, "k", "third");
  expect(sent.slice(1)).toMatchObject(
    ["first", "second", "third"].map((value) => ({ node: SELF, request: { value: utf8(value) } })),
  );
});

test("a leaderless write in flight fails if its replica is silent, but not if another replica is preferred", () => {
  const { answers, silent, put, elect, wait } = setUp({ isLeaderless: true });
  elect("n2");
  put(1, "k");
  elect("n3");
  wait(20);
  wait(100);
  expect(answers).toEqual([]);
  silent.add(nodeId("n2"));
  wait(20);
  expect(answers).toMatchObject([[1, { error: "TIMEOUT" }]]);
});

test("the caller receives the leader's answer under its own request id", () => {
  const { sent, answers, forward, elect } = setUp();
  elect("n2");
  forward(77);
  expect(sent.map(({ node }) => node)).toEqual([nodeId("n2")]);
  sent[0]!.sink.reply(sent[0]!.id, { kind: "pong" });
  expect(answers).toEqual([[77, { kind: "pong" }]]);
});

test("without a leader a request waits until there is one", () => {
  const { sent, answers, forward, elect, wait } = setUp();
  forward(1);
  wait(20);
  expect(sent).toEqual([]);
  elect("n3");
  wait(20);
  expect(sent.map(({ node }) => node)).toEqual([nodeId("n3")]);
  expect(answers).toEqual([]);
});

test("a request fails when no leader is elected in time, or when too many requests wait", () => {
  const { answers, forward, wait } = setUp();
  forward(1);
  forward(2);
  forward(3);
  expect(answers.map(([id]) => id)).toEqual([3]);
  wait(1000);
  expect(answers.map(([id, response]) => [id, response.kind === "error" && response.error])).toEqual([
    [3, "UNAVAILABLE"],
    [1, "UNAVAILABLE"],
    [2, "UNAVAILABLE"],
  ]);
});

test("once a request has waited in vain on a node that is cut off, the next ones fail at once", () => {
  const { sent, answers, forward, elect, wait } = setUp();
  forward(1);
  wait(500);
  expect(answers).toEqual([]);
  wait(500);
  forward(2);
  expect(answers.map(([id]) => id)).toEqual([1, 2]);
  elect("n2");
  forward(3);
  answer(sent[0]!, { kind: "pong" });
  elect("");
  forward(4);
  expect(answers.map(([id]) => id)).toEqual([1, 2, 3]);
});

test("a request waits if another node may know more", () => {
  const { answers, forward, wait } = setUp({ relay: nodeId("n2") });
  for (let id = 1; id <= 2; id++) {
    forward(id);
    wait(1000);
  }
  forward(3);
  expect(answers.map(([id]) => id)).toEqual([1, 2]);
});

test("unanswered requests take a bounded number of bytes", () => {
  const { sent, answers, put, elect, wait, forwarder } = setUp();
  const large = "v".repeat(BYTES_MAX / 2);
  put(1, "a", large);
  put(2, "b", large);
  expect(answers.map(([id, response]) => [id, response.kind === "error" && response.error])).toEqual([
    [2, "OVERLOADED"],
  ]);
  elect("n2");
  wait(20);
  put(3, "b", large);
  expect(answers.at(-1)![0]).toBe(3);
  sent[0]!.sink.reply(sent[0]!.id, { kind: "boolean", value: true });
  expect(forwarder.queue.used).toBe(0);
  put(4, "b", large);
  expect(sent).toHaveLength(2);
  expect(forwarder.queue.used).toBeGreaterThan(large.length);
});

test("a single request may exceed the limit of bytes", () => {
  const { sent, answers, put, elect } = setUp();
  elect("n2");
  put(1, "a", "v".repeat(2 * BYTES_MAX));
  put(2, "b");
  expect(sent).toHaveLength(1);
  expect(answers.map(([id]) => id)).toEqual([2]);
});

test("a waiting request gets its own copy of its bytes; one that is sent at once does not", () => {
  const { sent, forward, elect, wait } = setUp();
  const chunk = new Uint8Array(65_536);
  const [key, value] = [chunk.subarray(10, 20), chunk.subarray(30, 60)];
  const put = { kind: "put", stamp: NO_SESSION, key, value, condition: "always" } as const;
  elect("n2");
  forward(1, put);
  expect(sent[0]!.request).toBe(put);
  sent[0]!.sink.reply(sent[0]!.id, errorResponse("NOT_LEADER", "hands over"));
  wait(20);
  expect(sent[1]!.request).toEqual(put);
  expect((sent[1]!.request as typeof put).value.buffer.byteLength).toBeLessThan(1000);
});

test("a request that did nothing is sent again; one with an unknown outcome is not", () => {
  const { sent, answers, put, elect, wait } = setUp();
  elect("n2");
  put(1, "k");
  sent[0]!.sink.reply(sent[0]!.id, errorResponse("NOT_LEADER", "n3 leads the shard"));
  expect(answers).toEqual([]);
  elect("n3");
  wait(20);
  expect(sent[1]!.node).toBe(nodeId("n3"));
  sent[1]!.sink.reply(sent[1]!.id, errorResponse("TIMEOUT", "the connection broke"));
  expect(answers.map(([id, response]) => [id, response.kind === "error" && response.error])).toEqual([
    [1, "TIMEOUT"],
  ]);
});

test("requests for a shard keep their order when its leader changes", () => {
  const { sent, answers, forward, elect, wait } = setUp();
  elect("n2");
  forward(1);
  elect("n3");
  // n2 may still execute the first, so the second must not reach n3 yet.
  forward(2);
  wait(20);
  expect(sent.map(({ node }) => node)).toEqual([nodeId("n2")]);
  sent[0]!.sink.reply(sent[0]!.id, errorResponse("NOT_LEADER", "n3 leads the shard"));
  forward(3);
  wait(20);
  expect(sent.slice(1).map(({ node }) => node)).toEqual([nodeId("n3"), nodeId("n3")]);
  for (const { sink, id } of sent.slice(1)) sink.reply(id, { kind: "pong" });
  expect(answers.filter(([, response]) => response.kind === "pong").map(([id]) => id)).toEqual([1, 2]);
});

test("a caller may send its next request while it receives an answer", () => {
  const { sent, answers, forward, elect, wait, whenAnswered } = setUp();
  forward(1);
  wait(600);
  forward(2);
  // The first request expires now. When the caller is told, there is a leader, and it sends a third.
  whenAnswered((id) => {
    if (id !== 1) return;
    elect("n2");
    forward(3);
  });
  wait(400);
  expect(answers.map(([id]) => id)).toEqual([1]);
  wait(20);
  for (const { sink, id } of [...sent]) sink.reply(id, { kind: "pong" });
  expect(answers.map(([id, response]) => [id, response.kind])).toEqual([
    [1, "error"],
    [2, "pong"],
    [3, "pong"],
  ]);
});

test("a request that arrives while the last waiting one expires is sent too", () => {
  const { sent, answers, forward, elect, wait, whenAnswered } = setUp();
  forward(1);
  forward(2);
  whenAnswered((id) => {
    if (id === 2) forward(3);
  });
  wait(1000);
  elect("n2");
  wait(20);
  for (const { sink, id } of [...sent]) sink.reply(id, { kind: "pong" });
  expect(answers.map(([id]) => id)).toEqual([1, 2, 3]);
});

test("an immediate refusal is retried later, not in a loop", () => {
  const { sent, answers, forward, elect, wait, refuseAtOnce } = setUp();
  forward(1);
  forward(2);
  elect("n2");
  refuseAtOnce(true);
  wait(20);
  expect(sent).toHaveLength(1);
  refuseAtOnce(false);
  wait(20);
  for (const { sink, id } of sent.slice(1)) sink.reply(id, { kind: "pong" });
  expect(answers.map(([id]) => id)).toEqual([1, 2]);
});

/** Answers two puts that were sent twice, and expects the answers to arrive in order. */
function expectBothDone({ sent, answers }: ReturnType<typeof setUp>): void {
  expect(sent).toHaveLength(4);
  for (const { sink, id } of sent.slice(2)) sink.reply(id, { kind: "boolean", value: true });
  expect(answers.map(([id, response]) => [id, response.kind])).toEqual([
    [1, "boolean"],
    [2, "boolean"],
  ]);
}

test("an immediate refusal of several requests is retried later, not in a loop", () => {
  const parts = setUp();
  const { sent, put, elect, wait, refuseTogether } = parts;
  put(1, "k");
  put(2, "k");
  elect("n2");
  // A leader that hands over collects writes for one log entry, and then refuses all of them.
  refuseTogether(2);
  wait(20);
  expect(sent).toHaveLength(2);
  refuseTogether(0);
  wait(20);
  expectBothDone(parts);
});

test("refused requests are sent again in order, once all sent requests are answered", () => {
  const parts = setUp();
  const { sent, put, elect, wait } = parts;
  elect("n2");
  put(1, "k");
  put(2, "k");
  const refuse = (at: number) =>
    sent[at]!.sink.reply(sent[at]!.id, errorResponse("NOT_LEADER", "hands over"));
  refuse(0);
  // The second is not answered yet: if the first were sent now, it could be executed after the second.
  wait(20);
  expect(sent).toHaveLength(2);
  refuse(1);
  wait(20);
  expectBothDone(parts);
});

test("a refused write fails once a later write of the same key succeeded; other writes are retried", () => {
  const { sent, answers, forward, put, elect, wait } = setUp();
  elect("n2");
  put(1, "k");
  put(2, "j");
  forward(3);
  put(4, "k");
  for (const { sink, id } of sent.slice(0, 3)) sink.reply(id, errorResponse("NOT_LEADER", "hands over"));
  // The queue has room for two.
  expect(answers.splice(0).map(([id]) => id)).toEqual([3]);
  sent[3]!.sink.reply(sent[3]!.id, { kind: "boolean", value: true });
  expect(answers.splice(0).map(([id, response]) => [id, response.kind])).toEqual([
    [1, "error"],
    [4, "boolean"],
  ]);
  wait(20);
  expect(sent).toHaveLength(5);
  sent[4]!.sink.reply(sent[4]!.id, { kind: "boolean", value: true });
  expect(answers).toEqual([[2, { kind: "boolean", value: true }]]);
});

test("a refused write fails if the outcome of a later write of the same key is unknown", () => {
  const { sent, answers, put, elect } = setUp();
  elect("n2");
  put(1, "k");
  put(2, "k");
  sent[0]!.sink.reply(sent[0]!.id, errorResponse("NOT_LEADER", "hands over"));
  sent[1]!.sink.reply(sent[1]!.id, errorResponse("TIMEOUT", "the connection broke"));
  expect(answers.map(([id, response]) => [id, response.kind === "error" && response.error])).toEqual([
    [1, "UNAVAILABLE"],
    [2, "TIMEOUT"],
  ]);
});

test("a refused write is retried if the later write did nothing either", () => {
  const { sent, answers, put, elect, wait } = setUp();
  elect("n2");
  put(1, "k");
  put(2, "k");
  sent[0]!.sink.reply(sent[0]!.id, errorResponse("NOT_LEADER", "hands over"));
  sent[1]!.sink.reply(sent[1]!.id, errorResponse("READ_ONLY", "the disk is full"));
  expect(answers.splice(0).map(([id]) => id)).toEqual([2]);
  elect("n3");
  wait(20);
  sent[2]!.sink.reply(sent[2]!.id, { kind: "boolean", value: true });
  expect(answers).toEqual([[1, { kind: "boolean", value: true }]]);
});

const DONE: ClientResponse = { kind: "boolean", value: true };

/** A forwarder that has a session at the shard, which n2 leads. */
function setUpWithSession() {
  const parts = setUp({ hasSessions: true });
  parts.elect("n2");
  parts.put(0, "first");
  answer(parts.sent[0]!, { kind: "integer", value: 7n });
  answer(parts.sent[1]!, DONE);
  parts.answers.length = 0;
  parts.sent.length = 0;
  return parts;
}

test.each(["n1", "n2"])("the first writes for the leader %s wait for a session", (leader) => {
  const { sent, put, elect, wait } = setUp({ hasSessions: true });
  elect(leader);
  put(1, "k");
  put(2, "k");
  answer(sent[0]!, errorResponse("TIMEOUT", "the connection broke"));
  wait(20);
  expect(sent.map(({ request }) => request.kind)).toEqual(["openSession", "openSession"]);
  answer(sent[1]!, { kind: "integer", value: 7n });
  expect(sent.slice(2)).toMatchObject([1, 2].map((sequence) => ({ stamp: { session: 7, sequence } })));
});

test("if no session can be opened, writes get the reason and reads continue", () => {
  const { sent, answers, put, forward, elect } = setUp({ hasSessions: true });
  elect("n2");
  put(1, "k");
  forward(2);
  answer(sent[0]!, errorResponse("READ_ONLY", "the disk is full"));
  expect(answers).toMatchObject([[1, { error: "READ_ONLY" }]]);
  expect(sent.map(({ request }) => request.kind)).toEqual(["openSession", "get"]);
});

test("a write beyond the session's window waits for the oldest response, also from a slow leader", () => {
  const { sent, put, wait } = setUpWithSession();
  for (let id = 0; id < SESSION_WINDOW_MAX; id++) {
    put(id, "k");
    if (id > 0) answer(sent[id]!, DONE);
  }
  put(SESSION_WINDOW_MAX, "k");
  wait(1000);
  expect(sent).toHaveLength(SESSION_WINDOW_MAX);
  answer(sent[0]!, DONE);
  expect(sent.at(-1)!.stamp).toMatchObject({ session: 7, sequence: SESSION_WINDOW_MAX + 2 });
});

test("a retry outlasts an overloaded leader, and returns the error that the session remembers", () => {
  const { sent, answers, put, wait } = setUpWithSession();
  put(1, "k");
  for (const error of ["TIMEOUT", "OVERLOADED", "TOO_LARGE"] as const) {
    answer(sent.at(-1)!, errorResponse(error, "why"));
    wait(20);
  }
  expect(answers).toMatchObject([[1, { error: "TOO_LARGE" }]]);
});

test("a write that a busy leader rejects late still waits for the next leader", () => {
  const { sent, answers, put, elect, wait } = setUpWithSession();
  put(1, "k");
  wait(1200);
  elect("");
  answer(sent[0]!, errorResponse("NOT_LEADER", "lost its term"));
  wait(400);
  elect("n3");
  wait(20);
  answer(sent[1]!, DONE);
  expect(answers).toEqual([[1, DONE]]);
});

test("a write whose leader is lost is sent to the next one with the same stamp, and a late answer does not count", () => {
  const { sent, answers, put, elect, wait } = setUpWithSession();
  put(1, "k");
  elect("n3");
  wait(20);
  expect(sent).toHaveLength(1);
  wait(50);
  wait(20);
  expect(sent.map(({ node }) => node)).toEqual([nodeId("n2"), nodeId("n3")]);
  expect(sent[1]!.stamp).toEqual(sent[0]!.stamp);
  expect(sent[0]!.stamp).toEqual({ session: 7, sequence: 2, acknowledgedBelow: 2 });
  answer(sent[0]!, errorResponse("TIMEOUT", "no answer"));
  expect(answers).toEqual([]);
  answer(sent[1]!, DONE);
  expect(answers).toEqual([[1, DONE]]);
  put(2, "k");
  expect(sent[2]!.stamp).toEqual({ session: 7, sequence: 3, acknowledgedBelow: 3 });
});

test("a write that can't be repeated fails with an unknown outcome soon after its leader is lost", () => {
  const { answers, forward, elect, wait } = setUpWithSession();
  const write = { stamp: NO_SESSION, key: utf8("k"), value: utf8("v"), condition: "always" } as const;
  forward(1, { kind: "putWith", ...write, expiry: "keep", expiryMs: 0, answersOld: true });
  elect("n3");
  wait(20);
  wait(50);
  expect(answers).toMatchObject([[1, { error: "TIMEOUT" }]]);
});

test("each former leader has its own time to answer", () => {
  const { sent, answers, forward, elect, wait } = setUpWithSession();
  const write = { stamp: NO_SESSION, key: utf8("k"), value: utf8("v"), condition: "always" } as const;
  const put = (id: number) =>
    forward(id, { kind: "putWith", ...write, expiry: "keep", expiryMs: 0, answersOld: true });
  put(1);
  elect("n3");
  wait(20);
  answer(sent[0]!, DONE);
  wait(1000);
  put(2);
  elect("n2");
  wait(20);
  expect(answers).toEqual([[1, DONE]]);
  wait(50);
  expect(answers).toMatchObject([
    [1, DONE],
    [2, { error: "TIMEOUT" }],
  ]);
});

test("a write that may have happened never fails with an error that says that nothing was done", () => {
  const { sent, answers, put, wait } = setUpWithSession();
  put(1, "k");
  answer(sent[0]!, errorResponse("TIMEOUT", "the connection broke"));
  wait(20);
  answer(sent[1]!, errorResponse("READ_ONLY", "the disk is full"));
  expect(answers).toMatchObject([[1, { error: "TIMEOUT" }]]);
});

test("a session that the shard has forgotten is replaced, and its write is sent again", () => {
  const { sent, answers, put, wait } = setUpWithSession();
  put(1, "k");
  answer(sent[0]!, errorResponse("SESSION_EXPIRED", "unknown session"));
  wait(20);
  answer(sent[1]!, { kind: "integer", value: 8n });
  expect(sent[2]!.stamp).toEqual({ session: 8, sequence: 1, acknowledgedBelow: 1 });
  answer(sent[2]!, DONE);
  expect(answers).toEqual([[1, DONE]]);
});

test("requests for a leader that is silent, or that this node does not know, go through another node", () => {
  const n3 = nodeId("n3");
  const { sent, answers, silent, forward, elect, wait } = setUp({ relay: n3 });
  forward(1);
  wait(20);
  expect(sent.map(({ node, isRelayed }) => [node, isRelayed])).toEqual([[n3, true]]);
  answer(sent[0]!, DONE);
  forward(2);
  expect(sent[1]).toMatchObject({ node: n3, isRelayed: true });
  answer(sent[1]!, DONE);
  elect("n2");
  forward(3);
  expect(sent[2]).toMatchObject({ node: nodeId("n2"), isRelayed: false });
  silent.add(nodeId("n2"));
  wait(20);
  expect(sent[3]).toMatchObject({ node: n3, isRelayed: true });
  answer(sent[3]!, DONE);
  expect(answers.map(([id]) => id)).toEqual([1, 2, 3]);
});

test("a request that another node relays is refused if this node knows no leader, and else sent there", () => {
  const { sent, answers, execute, elect } = setUp();
  execute(1, "linearizable", "relay");
  // The mode of this node refuses it.
  expect(sent[0]!.node).toBe(SELF);
  elect("n2");
  execute(2, "linearizable", "relay");
  expect(sent[1]).toMatchObject({ node: nodeId("n2"), isRelayed: false });
  expect(answers).toEqual([]);
});

const keysOf = (sent: readonly Sent[]) =>
  sent.map(({ request }) => "key" in request && Buffer.from(request.key).toString());

test("a new leader gets the requests of all shards of a group at once, in their order", () => {
  const { sent, layout, forwarder, put, elect } = setUp();
  layout.shards = 4;
  elect("n2");
  put(1, "first", "v", 3);
  put(2, "second", "v", 0);
  for (const one of sent.splice(0).reverse()) answer(one, errorResponse("NOT_LEADER", "deposed"));
  elect("n3");
  forwarder.leaderChanged(shardId(0));
  expect(keysOf(sent)).toEqual(["first", "second"]);
});

test("during an election, a group's queue holds as many requests as its shards would separately", () => {
  const { answers, layout, forward } = setUp();
  layout.shards = 4;
  for (let id = 1; id <= 9; id++) forward(id);
  expect(answers).toHaveLength(1);
});

test("the sessions of a group open together, and a split keeps them and waits for the requests in flight", () => {
  const { sent, layout, put, elect } = setUp({ hasSessions: true });
  layout.shards = 4;
  elect("n2");
  put(1, "first", "v", 3);
  expect(sent.map(({ request }) => request.kind === "openSession" && Number(request.shard))).toEqual([
    3, 0, 1, 2,
  ]);
  for (const [i, one] of sent.splice(0).entries()) answer(one, { kind: "integer", value: BigInt(10 + i) });
  layout.groups = 2;
  put(2, "second", "v", 3);
  expect(keysOf(sent)).toEqual(["first"]);
  answer(sent.pop()!, errorResponse("TIMEOUT", "the response was lost"));
  expect(keysOf(sent)).toEqual(["first", "second"]);
  expect(sent.map(({ stamp }) => stamp)).toMatchObject([
    { session: 10, sequence: 1 },
    { session: 10, sequence: 2 },
  ]);
});

test.each([
  [
    "a large step is not repeated after a long attempt that a coordinator refuses",
    100_000,
    500,
    "refuses",
    1,
  ],
  ["a large step is not repeated after a long attempt at a silent coordinator", 100_000, 500, "is silent", 1],
  ["a large step follows a redirect", 100_000, 20, "refuses", 2],
  ["a smaller step is repeated after a long attempt", 99_999, 500, "is silent", 2],
])("%s", (_name, argumentCount, attemptMs, failure, attempts) => {
  const { sent, answers, silent, forward, elect, wait } = setUp();
  const steps = [new Array<Uint8Array>(argumentCount).fill(utf8("k"))];
  const pipeline = { database: undefined, scripts: [], steps, bytes: 1 };
  const step = { kind: "query", key: utf8("k"), commands: new Uint8Array(0), pipeline };
  elect("n2");
  forward(1, coordinated(step as unknown as Query));
  wait(attemptMs);
  elect("n3");
  if (failure === "refuses") answer(sent[0]!, errorResponse("NOT_LEADER", "n3 leads the shard"));
  else silent.add(nodeId("n2"));
  wait(20);
  wait(20);
  expect([sent.length, answers.length]).toEqual([attempts, 2 - attempts]);
});

/** Write 1 is patient, and has been resent after its first attempt timed out. */
function setUpPatientWrite() {
  const setup = setUp({ hasSessions: true });
  const { sent, patient, put, elect, wait } = setup;
  patient.add(1);
  elect("n2");
  put(1, "queue");
  answer(sent[0]!, { kind: "integer", value: 7n });
  wait(5000);
  answer(sent[1]!, errorResponse("TIMEOUT", "no majority confirmed this write in time"));
  wait(20);
  return setup;
}

test("a patient write keeps its sequence number through an outage, while other requests expire", () => {
  const { sent, answers, put, elect, wait } = setUpPatientWrite();
  elect("");
  put(2, "other");
  wait(20);
  put(3, "other");
  // The queue is full now.
  answer(sent[2]!, errorResponse("UNAVAILABLE", "no leader"));
  wait(5000);
  expect(answers.map(([id]) => id)).toEqual([2, 3]);
  elect("n3");
  wait(20);
  expect(sent.slice(1).map(({ stamp }) => stamp.sequence)).toEqual([1, 1, 1]);
  answer(sent[3]!, { kind: "boolean", value: true });
  expect(answers.at(-1)).toEqual([1, { kind: "boolean", value: true }]);
});

test("a large patient write rests between its attempts, but follows a new leader at once", () => {
  const { sent, patient, forwarder, put, elect, wait } = setUp({ hasSessions: true });
  patient.add(1);
  elect("n2");
  put(1, "k", "v".repeat(60_000));
  answer(sent[0]!, { kind: "integer", value: 7n });
  wait(20);
  answer(sent[1]!, errorResponse("TIMEOUT", "no majority confirmed this write in time"));
  const attemptsIn = (durationMs: number): number => {
    const before = sent.length;
    for (let waitedMs = 0; waitedMs < durationMs; waitedMs += 20) {
      const known = sent.length;
      wait(20);
      if (sent.length > known) answer(sent.at(-1)!, errorResponse("UNAVAILABLE", "no leader"));
    }
    return sent.length - before;
  };
  expect(attemptsIn(1100)).toBeGreaterThan(40);
  expect(attemptsIn(10_000)).toBe(5);
  elect("n3");
  forwarder.leaderChanged(shardId(0));
  wait(20);
  expect(sent.at(-1)!.node).toBe(nodeId("n3"));
});

test("a write times out when its client stops being patient", () => {
  const { sent, answers, patient, elect, wait } = setUpPatientWrite();
  elect("");
  answer(sent[2]!, errorResponse("UNAVAILABLE", "no leader"));
  wait(5000);
  expect(answers).toEqual([]);
  patient.clear();
  wait(20);
  expect(answers).toMatchObject([[1, { error: "TIMEOUT" }]]);
});

test("a patient write outwaits a lock, but not until it stalls the other writes of its session", () => {
  const { sent, answers, put } = setUpPatientWrite();
  const locked = errorResponse("BLOCKED", "a key is locked");
  answer(sent[2]!, locked);
  expect(answers).toEqual([]);
  expect(sent[3]!.stamp.sequence).toBe(1);
  for (let i = 0; i < SESSION_WINDOW_MAX / 2; i++) {
    put(2, "other");
    answer(sent.at(-1)!, { kind: "boolean", value: true });
  }
  answer(sent[3]!, locked);
  expect(answers.at(-1)).toMatchObject([1, { error: "TIMEOUT" }]);
});
