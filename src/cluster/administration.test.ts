import { describe, expect, test } from "bun:test";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { type NodeId, nodeId, shardId } from "../../protocol/ids.ts";
import { REPLICAS_MAX } from "../../protocol/limits.ts";
import type { ChangeMember, ChangeReplica, ClientResponse, Get, Join } from "../../protocol/messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { Pauses } from "../time/pauses.ts";
import { Administration, type AdministrationDependencies } from "./administration.ts";
import type { PlacementInput } from "./placement/placement-driver.ts";
import {
  type ClusterMetadata,
  NO_METADATA,
  type ReplicaSet,
  type SystemCommand,
} from "./system/cluster-metadata.ts";
import { decodeSystemCommand } from "./system/system-encoding.ts";
import { applied } from "./system/system-machine.ts";
import { SYSTEM_READER } from "./system/system-requests.ts";

const [n1, n2, n3, n4, n5] = ["n1", "n2", "n3", "n4", "n5"].map(nodeId) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];
const DONE = { kind: "boolean", value: true };
const fact = { labels: {}, state: "member", successor: "" } as const;
const members = (voters: readonly NodeId[], learners: readonly NodeId[]) => ({
  term: 1,
  index: 1,
  voters,
  outgoing: [],
  learners,
});

/** n1 leads the system group of four nodes. n1, n2 and n3 hold the only shard. */
function setUp() {
  // The end of a turn comes at once, so that a confirmed request is decided before `execute` returns.
  const clock = Object.assign(new VirtualClock(), { endOfTurn: (callback: () => void) => callback() });
  const nodes = Object.fromEntries([n1, n2, n3, n4].map((id) => [id, { ...fact, address: `${id}:1` }]));
  const set: ReplicaSet = {
    shards: shardRange(0),
    initialVoters: [n1, n2, n3],
    desiredVoters: [n1, n2, n3],
    desiredLearners: [],
    promoted: [],
    version: 7,
    current: members([n1, n2, n3], []),
  };
  let metadata: ClusterMetadata = { ...NO_METADATA, version: 9, clusterId: "c", nodes, shards: [set] };
  let isDone = false;
  let silent: NodeId | undefined;
  const proposed: SystemCommand[] = [];
  const answers: ClientResponse[] = [];
  const view = (): Partial<PlacementInput> => ({
    nodes: [n1, n2, n3, n4].map((id) => ({
      id,
      host: id,
      zone: "",
      weight: 1,
      isLeaving: false,
      health: id === silent ? "down" : "up",
    })),
    groups: metadata.shards.map((row) => ({ ...row, bytes: 1 })),
    ring: { virtualNodes: 10, replicas: 3 },
  });
  const administration = new Administration({
    self: n1,
    clock,
    timeoutMs: 1000,
    users: { handlers: {} },
    requirements: { inherited: [] },
    placement: { view },
    host: {
      time: { pauses: new Pauses(clock) },
      systemReplica: {
        isLeader: true,
        leader: n1,
        reads: {
          add: (_home: number, request: Get, sink: ReplySink, requestId: number) =>
            sink.reply(requestId, SYSTEM_READER.read(shardId(0), request, 0, undefined as never)!),
        },
        proposeRaw: (bytes: Uint8Array) => proposed.push(decodeSystemCommand(bytes.slice())),
      },
    },
    membership: {
      get metadata() {
        return metadata;
      },
      isDone: () => isDone,
      change: () => ({ kind: "changeState", node: n2, state: "draining", successor: "" }),
      admission: ({ node, incarnation, address, labels }: Join) =>
        incarnation === "lost"
          ? { error: "WRONG_INCARNATION", message: "another directory" }
          : { kind: "admit", node, incarnation, address, labels },
      joined: () => undefined,
    },
  } as unknown as AdministrationDependencies);
  return {
    clock,
    answers,
    proposed,
    execute: (request: ChangeMember | ChangeReplica | Join) =>
      administration.execute(request, { reply: (_, response) => void answers.push(response) }, 1),
    changeReplica: (action: ChangeReplica["action"], node: NodeId) =>
      administration.execute(
        { kind: "changeReplica", action, node, shard: shardId(0), forwarded: true },
        { reply: (_, response) => void answers.push(response) },
        1,
      ),
    metadataChanged: () => administration.metadataChanged(),
    finishDrain: () => {
      isDone = true;
    },
    silence: (id: NodeId) => {
      silent = id;
    },
    change: (changes: Partial<ReplicaSet>) => {
      metadata = { ...metadata, shards: [{ ...metadata.shards[0]!, ...changes }] };
    },
    /** Applies the last proposal. */
    apply: () => {
      metadata = { ...applied(metadata, proposed.at(-1)!), version: metadata.version + 1 };
    },
  };
}

test("a member change is answered when it is applied, and not proposed again after that", async () => {
  const drain: ChangeMember = {
    kind: "changeMember",
    action: "drain",
    node: n2,
    successor: "",
    forwarded: true,
  };
  const { answers, clock, execute, finishDrain, proposed } = setUp();
  execute(drain);
  expect([proposed.length, answers.length]).toEqual([1, 0]);
  finishDrain();
  await clock.until(() => answers.length > 0);
  execute(drain);
  expect([proposed.length, answers]).toEqual([1, [DONE, DONE]] as never);
});

test("a node with another data directory or without a usable address cannot join", () => {
  const join: Join = {
    kind: "join",
    node: n5,
    incarnation: "aa",
    address: "n5",
    labels: {},
    forwarded: true,
  };
  const { answers, execute, proposed } = setUp();
  execute(join);
  execute({ ...join, incarnation: "lost" });
  expect(answers).toMatchObject([{ error: "BAD_REQUEST" }, { error: "WRONG_INCARNATION" }]);
  expect(proposed).toEqual([]);
});

describe("a replica change", () => {
  test("is answered when the group's leader has reported it", async () => {
    const { answers, apply, change, changeReplica, clock, proposed } = setUp();
    changeReplica("add", n4);
    expect(proposed).toEqual([
      {
        kind: "changeReplicas",
        changes: [{ shard: 0, version: 7, desiredVoters: [n1, n2, n3], desiredLearners: [n4], promoted: [] }],
      },
    ]);
    apply();
    const startMs = clock.nowMs();
    await clock.until(() => clock.nowMs() > startMs + 500);
    expect(answers).toEqual([]);
    change({ current: members([n1, n2, n3], [n4]) });
    await clock.until(() => answers.length > 0);
    expect(answers.splice(0)).toEqual([DONE as never]);
    // A client that lost the answer sends the request again.
    changeReplica("add", n4);
    expect(answers).toEqual([DONE as never]);
    expect(proposed).toHaveLength(1);
  });

  test("times out, or is refused if another change of the group came first", async () => {
    const { answers, apply, change, changeReplica, clock } = setUp();
    changeReplica("add", n4);
    apply();
    await clock.until(() => answers.length > 0);
    expect(answers.splice(0)).toMatchObject([{ error: "TIMEOUT" }]);
    change({ desiredLearners: [], version: 20 });
    changeReplica("add", n4);
    change({ version: 21 });
    apply();
    await clock.until(() => answers.length > 0);
    expect(answers).toMatchObject([
      { error: "UNAVAILABLE", message: expect.stringContaining("changed the replicas of shard 0 first") },
    ]);
  });

  test("counts as done once it was visible, even if placement changes the group again", () => {
    const { answers, apply, change, changeReplica, metadataChanged } = setUp();
    changeReplica("add", n4);
    apply();
    change({ current: members([n1, n2, n3], [n4]) });
    metadataChanged();
    expect(answers.splice(0)).toEqual([DONE as never]);
    changeReplica("promote", n4);
    apply();
    change({ current: members([n1, n2, n4], []), desiredLearners: [] });
    metadataChanged();
    change({ desiredVoters: [n1, n2, n3], version: 30 });
    metadataChanged();
    expect(answers).toEqual([DONE as never]);
  });

  test("that is impossible is refused for good, and one that is impossible now may be tried again", () => {
    const { answers, change, changeReplica, proposed, silence } = setUp();
    changeReplica("promote", n4);
    changeReplica("add", n5);
    change({ desiredLearners: [n4], current: members([n1, n2, n3], [n4]) });
    silence(n4);
    changeReplica("promote", n4);
    change({ desiredLearners: Array.from({ length: REPLICAS_MAX }, (_, i) => nodeId(`m${i}`)) });
    changeReplica("add", n4);
    expect(answers).toMatchObject([
      { error: "BAD_REQUEST" },
      { error: "BAD_REQUEST", message: expect.stringContaining("n5") },
      { error: "UNAVAILABLE" },
      { error: "BAD_REQUEST", message: expect.stringContaining(`${REPLICAS_MAX}`) },
    ]);
    expect(proposed).toEqual([]);
  });
});
