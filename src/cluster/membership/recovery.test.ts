import { expect, test } from "bun:test";
import { errorResponse } from "../../../protocol/errors.ts";
import { groupId, type LogIndex, type NodeId, nodeId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import type { Configuration } from "../../../protocol/peer/peer-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import type { Replica } from "../../replica/replica.ts";
import { type ClusterMetadata, NO_METADATA, type ReplicaSet } from "../system/cluster-metadata.ts";
import { decodeSystemCommand } from "../system/system-encoding.ts";
import { Recovery } from "./recovery.ts";

const [n1, n2, n3] = ["n1", "n2", "n3"].map(nodeId) as [NodeId, NodeId, NodeId];
const GROUP = groupId(1);
const DONE = { kind: "boolean", value: true };

/**
 * n1, with a replica of the system group and of shard 0, whose members n1, n2 and n3 are known from entry 40.
 */
function setUp() {
  const events: string[] = [];
  const lost = new Set<NodeId>();
  const connected = new Set<NodeId>();
  let isDiskFull = false;
  const fact = { address: "", labels: {}, state: "member", successor: "" } as const;
  const set = {
    shards: shardRange(0),
    current: { term: 1, index: 40, voters: [n1, n2, n3], outgoing: [], learners: [] },
  };
  const metadata: ClusterMetadata = {
    ...NO_METADATA,
    clusterId: "c",
    nodes: { n1: fact, n2: fact, n3: fact },
    shards: [set as unknown as ReplicaSet],
  };
  const replicaOf = (name: string) => {
    const replica = {
      members: { voters: [n1, n2, n3], outgoing: [], learners: [] } as Configuration,
      isLeader: false,
      hasData: true,
      status: () => ({ lastIndex: 0 }),
      membership: { committed: undefined as object | undefined, hasFormerLog: false },
      continueAlone: (index: LogIndex) => {
        events.push(`${name} after ${index}`);
        replica.members = { voters: [n1], outgoing: [], learners: [] };
        replica.isLeader = true;
        return true;
      },
    };
    return replica;
  };
  const replicas = new Map([SYSTEM_GROUP, GROUP].map((group) => [group, replicaOf(`group ${group}`)]));
  const membership = {
    metadata,
    lost,
    shutOut: (nodes: readonly NodeId[]) => {
      for (const node of nodes) lost.add(node);
    },
  };
  const recovery = new Recovery({
    self: n1,
    host: {
      replicas: [],
      group: (group) => replicas.get(group) as unknown as Replica,
      systemReplica: {
        proposeRaw: (bytes: Uint8Array) => events.push(JSON.stringify(decodeSystemCommand(bytes.slice()))),
      } as unknown as Replica,
    },
    membership,
    log: { warn: () => {} },
    network: { forward: (_node, _request, sink, id) => sink.reply(id, errorResponse("UNAVAILABLE", "down")) },
    isConnected: (node) => connected.has(node),
    save: (nodes) => {
      events.push(`saved ${nodes}`);
      return !isDiskFull;
    },
    // The flush ends between the first call and the second.
    storeRange: () => events.push("flushing") > events.indexOf("flushing") + 1,
    shutOut: () => events.push("disconnected"),
  });
  return {
    events,
    connected,
    replicas,
    membership,
    begin: (nodes: NodeId[], ...groups: (typeof GROUP)[]) =>
      recovery.begin({ kind: "recover", lost: nodes, groups }),
    fillDisk: () => {
      isDiskFull = true;
    },
  };
}

test("lost nodes are shut out durably before a group goes on, and a repeated request does nothing twice", () => {
  const { begin, events, replicas } = setUp();
  const answer = begin([n2, n3], GROUP);
  expect(events).toEqual(["saved n2,n3", "disconnected", "group 1 after 40"]);
  expect(answer()).toBeUndefined();
  replicas.get(GROUP)!.membership.committed = {};
  expect(answer()).toEqual(DONE as never);
  expect(begin([n2, n3], GROUP)()).toEqual(DONE as never);
  expect(events).toHaveLength(3);
});

test("the system group is recovered once its metadata says that the lost nodes are removed", () => {
  const { begin, membership, replicas } = setUp();
  const answer = begin([n2, n3], SYSTEM_GROUP);
  replicas.get(SYSTEM_GROUP)!.membership.committed = {};
  expect(answer()).toBeUndefined();
  const removed = { ...membership.metadata.nodes.n2!, state: "removed" as const };
  membership.metadata = {
    ...membership.metadata,
    nodes: { ...membership.metadata.nodes, n2: removed, n3: removed },
  };
  expect(answer()).toEqual(DONE as never);
});

test("a node that answers is not lost, and a group with a majority is refused", () => {
  const { begin, connected, events, fillDisk } = setUp();
  const refusal = (nodes: NodeId[], ...groups: (typeof GROUP)[]) => {
    const response = begin(nodes, ...groups)();
    return response?.kind === "error" ? response.message : undefined;
  };
  connected.add(n2);
  expect(refusal([n2, n3], GROUP)).toBe("n2 is not lost: n1 is connected to it");
  expect(refusal([n1], GROUP)).toContain("n1 is not lost");
  expect(refusal([nodeId("n9")], GROUP)).toBe("there is no node n9");
  expect(events).toEqual([]);
  expect(refusal([n3], GROUP)).toBe("a majority of shard 0 is not lost");
  expect(events).toEqual(["saved n3", "disconnected"]);
  connected.clear();
  fillDisk();
  expect(refusal([n2], GROUP)).toContain("the disk of n1 is full");
  expect(events.at(-1)).toBe("saved n3,n2");
});

test("a voter without data restarts its group although most of its outdated members are alive", () => {
  const { begin, events, replicas } = setUp();
  const replica = Object.assign(replicas.get(GROUP)!, { appliedIndex: 0, leader: n2 });
  expect(begin([n3], GROUP)()).toMatchObject({ error: "BAD_REQUEST" });
  Object.assign(replica, { leader: undefined });
  begin([n3], GROUP)();
  expect(events.slice(2)).toEqual(["flushing", "flushing", "group 1 after 40"]);
});

test("a shard of which nothing is left starts again on this node, unless another node may have it", () => {
  const { begin, events, membership, replicas } = setUp();
  const replica = replicas.get(GROUP)!;
  replica.members = { voters: [], outgoing: [], learners: [] };
  replicas.set(GROUP, replica);
  // A member that does not tell what it has may have everything.
  expect(begin([n3], GROUP)()).toMatchObject({ message: expect.stringContaining("n2 may still have") });
  replicas.delete(GROUP);
  expect(begin([n2, n3], GROUP)()).toMatchObject({ error: "BAD_REQUEST" });
  const current = { term: 1, index: 40, voters: [n2, n3], outgoing: [], learners: [] };
  membership.metadata = {
    ...membership.metadata,
    shards: [{ ...membership.metadata.shards[0]!, version: 7, current }],
  };
  const answer = begin([n2, n3], GROUP);
  const change = { shard: 0, version: 7, desiredVoters: ["n1"] };
  expect(JSON.parse(events.at(-1)!)).toEqual({ kind: "changeReplicas", changes: [change] });
  expect(answer()).toBeUndefined();
  // The node has created the replica that the metadata assigns to it.
  replicas.set(GROUP, replica);
  expect(answer()).toBeUndefined();
  expect(events.at(-1)).toBe("group 1 after 40");
  replica.membership.committed = {};
  expect(answer()).toEqual(DONE as never);
});
