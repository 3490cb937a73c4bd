import { expect, test } from "bun:test";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import { type NodeId, nodeId, shardId } from "../../../protocol/ids.ts";
import type { ChangeMember, ClientRequest, ClientResponse, Get } from "../../../protocol/messages.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { Pauses } from "../../time/pauses.ts";
import { PendingAnswers } from "../pending-answers.ts";
import type { SystemCommand } from "./cluster-metadata.ts";
import { decodeSystemCommand } from "./system-encoding.ts";
import {
  type Proposal,
  SYSTEM_READER,
  type SystemRequestHandler,
  SystemRequests,
  type SystemRequestsDependencies,
} from "./system-requests.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const DONE = { kind: "boolean", value: true } as const;
const DRAIN: ChangeMember = {
  kind: "changeMember",
  action: "drain",
  node: n2,
  successor: "",
  forwarded: false,
};
const COMMAND: SystemCommand = { kind: "changeState", node: n2, state: "draining", successor: "" };

/** Node n1 and its view of the system group. */
function setUp({ leader = n1 as NodeId | undefined, clusterId = "c", handsOver = false } = {}) {
  const clock = new VirtualClock();
  const checks: { readonly sink: ReplySink; readonly requestId: number }[] = [];
  const proposed: SystemCommand[] = [];
  const forwarded: [NodeId, ClientRequest][] = [];
  const answers: ClientResponse[] = [];
  const pending = new PendingAnswers(clock, new Pauses(clock), 1000);
  const applied = { index: 0 };
  const requests = new SystemRequests({
    self: n1,
    clock,
    pending,
    host: {
      systemReplica: {
        leader,
        isLeader: leader === n1,
        get appliedIndex() {
          return applied.index;
        },
        reads: {
          add: (_home: number, _request: Get, sink: ReplySink, requestId: number) =>
            void checks.push({ sink, requestId }),
        },
        proposeRaw: (bytes: Uint8Array) => {
          if (handsOver) return undefined;
          return proposed.push(decodeSystemCommand(bytes.slice()));
        },
      },
    },
    membership: { metadata: { clusterId } },
    network: { forward: (to: NodeId, request: ClientRequest) => void forwarded.push([to, request]) },
  } as unknown as SystemRequestsDependencies);
  return {
    clock,
    applied,
    checks,
    proposed,
    forwarded,
    answers,
    pending,
    execute: (handler: SystemRequestHandler<ChangeMember>, request = DRAIN) =>
      requests.execute(request, handler, { reply: (_, response) => void answers.push(response) }, 1),
    /** Answers the checks of leadership: by default as the system group's reader does. */
    confirm: async (
      response = SYSTEM_READER.read(shardId(0), undefined as never, 0, undefined as never)!,
    ) => {
      for (const { sink, requestId } of checks.splice(0)) sink.reply(requestId, response);
      await clock.step();
    },
  };
}

const propose = (answer: Proposal["answer"]): SystemRequestHandler<ChangeMember> => ({
  decide: () => ({ kind: "proposal", command: COMMAND, answer }),
});
const UNREACHABLE: SystemRequestHandler<ChangeMember> = {
  decide: () => {
    throw new Error("only a confirmed leader decides");
  },
};

test("a request is decided only after a majority has confirmed the leader", async () => {
  const { answers, checks, confirm, execute, proposed } = setUp();
  let isVisible = false;
  execute(propose(() => (isVisible ? DONE : undefined)));
  expect([checks.length, proposed]).toEqual([1, []]);
  isVisible = true;
  await confirm();
  expect([proposed, answers]).toEqual([[COMMAND], [DONE]]);
});

test("a command without effect is answered as soon as it is applied: another one came first", async () => {
  const { answers, applied, confirm, execute, pending } = setUp();
  const fault = errorResponse("BAD_REQUEST", "it exists already");
  execute({
    decide: () => ({ kind: "proposal", command: COMMAND, answer: () => undefined, fault: () => fault }),
  });
  await confirm();
  expect(answers).toEqual([]);
  applied.index = 1;
  pending.check();
  expect(answers).toEqual([fault]);
});

test("a leader that is not confirmed decides nothing", async () => {
  for (const [refusal, message] of [
    [errorResponse("NOT_LEADER", "this node does not lead the shard"), "has elected another leader"],
    [errorResponse("UNAVAILABLE", "no majority in time"), "no majority of the system group confirmed"],
    [errorResponse("OVERLOADED", "too many requests wait"), "too many requests wait"],
  ] as const) {
    const { answers, confirm, execute } = setUp();
    execute(UNREACHABLE);
    await confirm(refusal);
    expect(answers).toMatchObject([{ kind: "error", message: expect.stringContaining(message) }]);
  }
});

test("another node forwards the request to the leader, once", () => {
  const { answers, execute, forwarded } = setUp({ leader: n2 });
  execute(UNREACHABLE);
  expect(forwarded).toEqual([[n2, { ...DRAIN, forwarded: true }]]);
  execute(UNREACHABLE, { ...DRAIN, forwarded: true });
  expect(forwarded).toHaveLength(1);
  expect(answers).toMatchObject([{ error: "UNAVAILABLE", message: expect.stringContaining("no leader") }]);
});

test("any node may answer what needs no majority", () => {
  const { answers, execute, forwarded } = setUp({ leader: undefined });
  execute({ ...UNREACHABLE, answerLocally: () => DONE });
  expect([answers, forwarded]).toEqual([[DONE], []]);
});

test("a cluster that is not bootstrapped refuses, and so does a leader that hands over", async () => {
  const early = setUp({ clusterId: "" });
  early.execute(UNREACHABLE);
  expect(early.answers).toMatchObject([
    { error: "UNAVAILABLE", message: expect.stringContaining("bootstrapped") },
  ]);
  const leaving = setUp({ handsOver: true });
  leaving.execute(propose(() => undefined));
  await leaving.confirm();
  expect(leaving.answers).toMatchObject([
    { error: "UNAVAILABLE", message: expect.stringContaining("handing over") },
  ]);
});

test("a proposal is answered when its effect is visible, or with a timeout", async () => {
  const { answers, clock, confirm, execute, pending } = setUp();
  let isVisible = false;
  execute(propose(() => (isVisible ? DONE : undefined)));
  await confirm();
  expect(answers).toEqual([]);
  isVisible = true;
  pending.check();
  expect(answers.splice(0)).toEqual([DONE]);
  execute(propose(() => undefined));
  await confirm();
  await clock.until(() => answers.length > 0);
  expect(answers).toMatchObject([
    { error: "TIMEOUT", message: "timed out; the change may still be applied" },
  ]);
});
