import { expect, test } from "bun:test";
import { errorResponse } from "../../../protocol/errors.ts";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import type { NodeStatus, ShardStatus } from "../../../protocol/messages.ts";
import { NO_REQUIREMENTS } from "../../../protocol/requirements.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { IDLE_DISK } from "../../../test/support/idle-disk.ts";
import { IDLE_NODE } from "../../../test/support/idle-node.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { NO_METADATA } from "../system/cluster-metadata.ts";
import { clusterStatus, type GroupPlacement, listedMembers, StatusCollector } from "./cluster-status.ts";

const members = ["n1", "n2", "n3"].map((id) => ({
  id: nodeId(id),
  address: `${id}:7001`,
  load: undefined,
  standing: "member" as const,
  state: id === "n3" ? ("suspect" as const) : ("alive" as const),
}));

const NOTHING = { underWay: 0, toCome: 0, bytes: 0, seconds: 0 };

/** Every node holds every shard, as desired. */
function sets(shards: number): GroupPlacement[] {
  const voters = members.map(({ id }) => id);
  return Array.from({ length: shards }, (_, shard) => ({
    shards: shardRange(shard),
    desiredVoters: voters,
    desiredLearners: [],
    current: { voters, outgoing: [], learners: [] },
  }));
}

function shardView(
  role: ShardStatus["role"],
  term: number,
  replicas: [string, number, boolean][] = [],
): ShardStatus {
  return {
    shard: 0,
    role,
    leader: null,
    term,
    lastIndex: 10,
    commitIndex: 9,
    appliedIndex: 8,
    lastTerm: 1,
    logTimeMs: 0,
    voters: members.map(({ id }) => id),
    outgoing: [],
    learners: [],
    replicas: replicas.map(([node, matchIndex, active]) => ({ node: nodeId(node), matchIndex, active })),
  };
}

function node(id: string, shard: ShardStatus, heardMs: Record<string, number> = {}): NodeStatus {
  return {
    ...IDLE_NODE,
    id: nodeId(id),
    address: `${id}:7001`,
    version: "0",
    featureLevel: 10,
    clusterId: "c",
    uptimeMs: 1,
    readOnly: false,
    peers: Object.entries(heardMs).map(([peer, lastHeardMs]) => ({
      id: nodeId(peer),
      address: "",
      state: "alive",
      connected: false,
      lastHeardMs,
      sentBytes: 0,
      receivedBytes: 0,
    })),
    shards: [{ ...shard, shard: -1 }, shard],
    requests: {
      reads: 0,
      writes: 0,
      errors: 0,
      clientErrors: 0,
      redirected: 0,
      connections: 0,
      perSecond: 0,
      readMs: null,
      writeMs: null,
    },
    storage: {
      memtableBytes: 0,
      tables: 0,
      tableBytes: 0,
      cacheHitRate: null,
      logBytes: 0,
      compactions: 0,
      syncMs: null,
      slowDisk: false,
      slowDiskSpells: 0,
      historyMs: 0,
      diskLoad: IDLE_DISK,
    },
    queues: [],
  };
}

test("a leader that reaches a majority serves; lag is measured in entries", () => {
  const leader = shardView("leader", 3, [
    ["n2", 10, true],
    ["n3", 4, false],
  ]);
  const statuses = [
    node("n1", leader, { n3: 1500 }),
    node("n2", shardView("follower", 3), { n3: 900 }),
    undefined,
  ];
  const status = clusterStatus(
    members,
    statuses,
    [undefined, undefined, "connection refused"],
    sets(1),
    3,
    NOTHING,
  );
  expect(status.available).toBe(1);
  expect(status.shards[0]).toMatchObject({ leader: nodeId("n1"), term: 3 });
  expect(status.shards[0]!.lag.map((row) => row.entries)).toEqual([0, 0, 6]);
  expect(status.nodes[2]).toMatchObject({ state: "suspect", lastSeenMs: 900, error: "connection refused" });
});

test("a leader without a majority does not count as one", () => {
  const alone = shardView("leader", 3, [
    ["n2", 10, false],
    ["n3", 10, false],
  ]);
  const status = clusterStatus(members, [node("n1", alone), undefined, undefined], [], sets(1), 3, NOTHING);
  expect(status.available).toBe(0);
  expect(status.shards[0]!.leader).toBeNull();
});

test("of two nodes that claim to lead, the one with the higher term counts", () => {
  const replicas: [string, number, boolean][] = [
    ["n3", 10, true],
    ["n2", 10, true],
  ];
  const statuses = [
    node("n1", shardView("leader", 3, replicas)),
    node("n2", shardView("leader", 4, replicas)),
    undefined,
  ];
  expect(clusterStatus(members, statuses, [], sets(1), 3, NOTHING).shards[0]!.leader).toBe(nodeId("n2"));
});

test("the lag of a member is unknown until its leader has heard it", () => {
  const leader = shardView("leader", 3, [
    ["n2", 0, true],
    ["n3", 0, false],
  ]);
  const status = clusterStatus(members, [node("n1", leader), undefined, undefined], [], sets(1), 3, NOTHING);
  expect(status.shards[0]!.lag.map((row) => row.entries)).toEqual([0, 10, null]);
});

test("a shard is unavailable if none of its replicas answers", () => {
  const held = { ...shardView("leader", 3, [["n2", 10, true]]), voters: [nodeId("n1"), nodeId("n2")] };
  const status = clusterStatus(
    members,
    [node("n1", held), undefined, node("n3", { ...held, shard: 5 })],
    [],
    sets(2),
    3,
    NOTHING,
  );
  expect(status.available).toBe(0.5);
  expect(status.shards[0]!.lag.map((row) => row.node)).toEqual(["n1", "n2"].map(nodeId));
  expect(status.shards[1]).toEqual({
    shard: 1,
    leader: null,
    term: 0,
    commitIndex: 0,
    appliedIndex: 0,
    lag: [],
    copies: [],
  });
});

test("a removed node is listed as long as it holds shards", () => {
  const known = members.map((member) => ({ ...member, state: "member" as const }));
  const unknown = { id: nodeId("n9"), address: "n9:7001", state: "member" as const };
  const shown = (n3Holds: boolean, systemVoters: readonly NodeId[] = []): string[] => {
    const voters = members.slice(0, n3Holds ? 3 : 2).map(({ id }) => id);
    const set = {
      version: 1,
      initialVoters: [],
      desiredVoters: voters.slice(0, 2),
      desiredLearners: [],
      promoted: [],
      current: { voters, outgoing: [], learners: [] },
    };
    const metadata = {
      ...NO_METADATA,
      systemVoters,
      nodes: { n3: { address: "n3:7001", labels: {}, state: "removed" as const, successor: "" as const } },
      shards: [{ ...set, shards: shardRange(0), current: { ...set.current, term: 1, index: 1 } }],
    };
    return listedMembers({ metadata, nodes: known.slice(0, 2), connected: [...known, unknown] }).map(
      ({ id }) => id,
    );
  };
  expect(shown(true)).toEqual(["n1", "n2", "n3"]);
  expect(shown(false)).toEqual(["n1", "n2"]);
  expect(shown(false, [nodeId("n3")])).toEqual(["n1", "n2", "n3"]);
});

test.each([
  ["a removed node refers to the others once one of them has disconnected it", true, false, "error"],
  ["a removed node reports while all members answer", true, true, "clusterStatus"],
  ["a member reports although another one does not answer", false, false, "clusterStatus"],
])("%s", (_name, isRemoved, isConnected, kind) => {
  const responses: string[] = [];
  new StatusCollector({
    clock: new VirtualClock(),
    network: {
      forward: (id, _request, sink, index) =>
        sink.reply(
          index,
          isConnected || id === "n2"
            ? { kind: "nodeStatus", status: node(id, shardView("follower", 3)) }
            : errorResponse("UNAVAILABLE", `${id} is not connected`),
        ),
    },
    members,
    sets: sets(1),
    replicas: 3,
    outlook: () => NOTHING,
    own: node("n1", shardView("follower", 3)),
    isRemoved,
    levels: { featureLevel: 1, upgrade: null },
    requirements: NO_REQUIREMENTS,
    splitting: undefined,
    deadlineMs: 1000,
    sink: { reply: (_id, response) => responses.push(response.kind) },
    requestId: 0,
  });
  expect(responses).toEqual([kind]);
});

test.each([
  ["left", true, 26, { state: "alive", error: null }],
  ["dead", true, 26, { state: "alive", error: null }],
  ["left", false, 26, { state: "left", error: "the node was stopped" }],
  ["dead", true, 5000, { state: "dead", error: "the node is down" }],
] as const)(
  "a node that gossip lists as %s (connected: %p, heard %d ms ago) is asked only if it is back",
  (state, connected, lastHeardMs, expected) => {
    const responses: unknown[] = [];
    const peers = [
      { id: nodeId("n2"), address: "n2:7001", state, connected, lastHeardMs, sentBytes: 0, receivedBytes: 0 },
    ];
    new StatusCollector({
      clock: new VirtualClock(),
      network: {
        forward: (id, _request, sink, index) =>
          sink.reply(index, { kind: "nodeStatus", status: node(id, shardView("follower", 3)) }),
      },
      members: members.map((member) => (member.id === "n2" ? { ...member, state } : member)),
      sets: sets(1),
      replicas: 3,
      outlook: () => NOTHING,
      own: { ...node("n1", shardView("follower", 3)), peers },
      isRemoved: false,
      levels: { featureLevel: 1, upgrade: null },
      requirements: NO_REQUIREMENTS,
      splitting: undefined,
      deadlineMs: 1000,
      sink: { reply: (_id, response) => responses.push(response) },
      requestId: 0,
    });
    expect(responses).toMatchObject([{ status: { nodes: [{}, expected, {}] } }]);
  },
);
