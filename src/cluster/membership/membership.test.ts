import { expect, test } from "bun:test";
import { FIRST_LEVEL, LOWEST_LEVEL, THIS_LEVEL, THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { groupId, type NodeId, nodeId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import type { ChangeMember } from "../../../protocol/messages.ts";
import type { PeerHello } from "../../../protocol/peer/peer-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { type ClusterMetadata, NO_METADATA, type NodeState } from "../system/cluster-metadata.ts";
import { applied } from "../system/system-machine.ts";
import { Bootstrap } from "./bootstrap.ts";
import { firstVoters, Membership, type MembershipDependencies, type SavedMetadata } from "./membership.ts";

const [n1, n2, n3, n4] = ["n1", "n2", "n3", "n4"].map(nodeId) as [NodeId, NodeId, NodeId, NodeId];
const members = [n1, n2, n3];
const settings = { shards: 8, replicas: 3, virtualNodes: 150 };
const PREVIOUS = { version: "0.9.0", featureLevel: 9 };
const NO_LEASES = { leaseMs: 0, promiseMs: 0 };
const hello = (changes: Partial<PeerHello> = {}): PeerHello => ({
  node: n2,
  clusterId: "",
  incarnation: "two",
  members,
  settings,
  address: "n2:7001",
  labels: {},
  program: THIS_PROGRAM,
  ...NO_LEASES,
  ...changes,
});
const listed = members.map((id) => ({ id, address: `${id}:7001` }));
const fact = (id: string, state: NodeState = "member") =>
  ({ address: `${id}:7001`, labels: {}, state, successor: "" }) as const;
const NODES: ClusterMetadata["nodes"] = Object.fromEntries(members.map((id) => [id, fact(id)]));
const { shards: _, ...WITHOUT_SHARDS } = NO_METADATA;
const NOTHING: SavedMetadata = { ...WITHOUT_SHARDS, initialVoters: [] };

const foundingOf = (
  self: NodeId,
  initialMembers: readonly NodeId[],
  incarnations: Record<string, string> = {},
) =>
  new Bootstrap({
    self,
    initialMembers,
    state: { incarnations, isRecordedByAll: false },
    log: { info: () => {} },
    write: () => true,
  });

const membership = (
  kept: Partial<SavedMetadata> = {},
  inGroup?: NodeId,
  self = n1,
  bootstrap?: Bootstrap,
  listing: MembershipDependencies["listed"] = [],
) =>
  new Membership({
    bootstrap: bootstrap ?? foundingOf(self, self === n1 ? members : []),
    self,
    incarnation: "one",
    address: `${self}:7001`,
    labels: { zone: "a" },
    settings,
    listed: listing,
    initialMembers: self === n1 ? listed : [],
    metadata: { ...NOTHING, ...(kept.clusterId === undefined ? {} : { settings }), ...kept },
    lost: [],
    place: (nodes, { shards }) => Array.from({ length: shards }, () => nodes.map(({ id }) => id)),
    lease: NO_LEASES,
    isInGroup: (node) => node === inGroup,
    program: THIS_PROGRAM,
  });

const bootstrapped = (changes: Partial<ClusterMetadata> = {}): ClusterMetadata => ({
  ...NO_METADATA,
  version: 5,
  clusterId: "aa",
  settings,
  nodes: NODES,
  systemVoters: members,
  shards: Array.from({ length: 8 }, (_, shard) => ({
    shards: shardRange(shard),
    initialVoters: members,
    desiredVoters: [n3, n1],
    desiredLearners: [],
    promoted: [],
    version: 1,
    current: { term: 1, index: 4, voters: [n1, n2], outgoing: [], learners: [] },
  })),
  ...changes,
});

test("a member of the same cluster is admitted", () => {
  expect(membership().admit(hello())).toBeUndefined();
  const known = membership({ clusterId: "aa", incarnations: { n2: "two" } });
  expect(known.admit(hello({ clusterId: "aa" }))).toBeUndefined();
  expect(known.admit(hello({ clusterId: "" }))).toBeUndefined();
});

test("a node with other initial members, other settings or another cluster is refused", () => {
  expect(membership().admit(hello({ members: [n1, n2] }))?.error).toBe("WRONG_CLUSTER");
  const other = (change: object) => membership().admit(hello({ settings: { ...settings, ...change } }));
  expect(other({ shards: 16 })?.message).toBe("n2 was started with --shards 16, n1 with --shards 8");
  expect(other({ replicas: 5 })?.message).toBe("n2 was started with --replicas 5, n1 with --replicas 3");
  expect(other({ virtualNodes: 1 })?.message).toContain("--virtual-nodes 1");
  expect(membership({ clusterId: "aa" }).admit(hello({ clusterId: "bb" }))?.error).toBe("WRONG_CLUSTER");
});

test("a node with other lease timings is refused, with the names of the flags", () => {
  const refusal = membership().admit(hello({ leaseMs: 352, promiseMs: 441 }));
  expect(refusal?.error).toBe("WRONG_CLUSTER");
  expect(refusal?.message).toContain(
    "n2 was started with leases of 352 ms, n1 without leases: all nodes of a cluster with leases need the same --lease-drift-percent",
  );
});

test("a node that lost its disk can't return under its old name, and learns how to replace it", () => {
  const known = membership({ clusterId: "aa", incarnations: { n2: "two" } });
  const refusal = known.admit(hello({ incarnation: "other" }));
  expect(refusal?.error).toBe("WRONG_INCARNATION");
  expect(refusal?.message).toContain("flotilla replace n2 <new name>");
});

test("the first admitted hello binds a node to its data directory", () => {
  const fresh = membership();
  expect(fresh.admit(hello())).toBeUndefined();
  expect(fresh.admit(hello({ incarnation: "other" }))?.error).toBe("WRONG_INCARNATION");
  expect(fresh.admit(hello())).toBeUndefined();
});

test("the binding survives a restart, and a node that can't be recorded is not admitted", () => {
  const parts = {
    self: n1,
    initialMembers: members,
    state: { incarnations: { n2: "two" }, isRecordedByAll: false },
    log: { info: () => {} },
  };
  const restarted = membership({}, undefined, n1, new Bootstrap({ ...parts, write: () => false }));
  expect(restarted.mayTakePart).toBe(false);
  expect(restarted.admit(hello({ incarnation: "other" }))?.error).toBe("WRONG_INCARNATION");
  expect(restarted.admit(hello())).toBeUndefined();
  expect(restarted.admit(hello({ node: n3 }))?.error).toBe("UNAVAILABLE");
  // The metadata of the system group overrides what this node saw.
  restarted.learn(bootstrapped({ incarnations: { n2: "other" } }));
  expect(restarted.mayTakePart).toBe(true);
  expect(restarted.admit(hello({ incarnation: "other" }))).toBeUndefined();
  expect(restarted.admit(hello({ node: n3 }))).toBeUndefined();
});

test("a joined node does not trust the users and requirements in log entries from before its admission", () => {
  const requirements = { auth: "required", tls: "off" } as const;
  const joined = membership({ clusterId: "aa", nodes: NODES, requirements });
  joined.learn(bootstrapped({ version: 1, nodes: { n2: fact("n2") } }));
  expect(joined.knowsUsers).toBe(false);
  expect(joined.savedMetadata.requirements).toEqual(requirements);
  joined.learn(bootstrapped({ version: 9 }));
  expect(joined.knowsUsers).toBe(true);
});

test("saved metadata stays valid while the state machine replays its log", () => {
  const nodes = { ...NODES, n4: fact("n4") };
  const restarted = membership({ version: 9, clusterId: "aa", incarnations: { n2: "two" }, nodes });
  const saved = restarted.savedMetadata;
  expect(restarted.learn(NO_METADATA)).toBe(false);
  expect(restarted.appliedMetadata).toBeUndefined();
  const old = bootstrapped({ version: 5 });
  expect(restarted.learn(old)).toBe(true);
  expect(restarted.metadata).toMatchObject({ version: 9, incarnations: { n2: "two" }, nodes });
  expect(restarted.metadata.shards).toBe(old.shards);
  expect(restarted.appliedMetadata).toBe(old);
  expect(restarted.savedMetadata).toBe(saved);
  restarted.learn(bootstrapped({ version: 10, incarnations: { n1: "one" } }));
  expect(restarted.metadata).toMatchObject({ version: 10, incarnations: { n1: "one" }, nodes: NODES });
  expect(restarted.savedMetadata).toMatchObject({ version: 10, nodes: NODES });
});

test("the saved metadata changes with the nodes, not with the shards", () => {
  const known = membership();
  const metadata = bootstrapped();
  known.learn(metadata);
  const saved = known.savedMetadata;
  expect(saved.initialVoters).toEqual(metadata.shards.map(({ initialVoters }) => initialVoters));
  known.learn({ ...metadata, version: 6, shards: [...metadata.shards] });
  expect(known.savedMetadata).toBe(saved);
  known.learn({ ...metadata, version: 7, nodes: { ...NODES, n4: fact("n4") } });
  expect(known.savedMetadata).not.toBe(saved);
});

test("the leader bootstraps the cluster with the nodes it knows, and adds missing metadata later", () => {
  const fresh = membership();
  fresh.admit(hello({ labels: { zone: "b" } }));
  const [found, ...more] = fresh.missingMetadata(() => "id");
  expect(more).toEqual([]);
  expect(found).toMatchObject({
    kind: "bootstrap",
    clusterId: "id",
    settings,
    incarnations: { n1: "one", n2: "two" },
    nodes: { n1: { labels: { zone: "a" } }, n2: { labels: { zone: "b" } }, n3: { labels: {} } },
    systemVoters: members,
  });
  const metadata = { ...applied(NO_METADATA, found!), version: 1 };
  fresh.learn(metadata);
  expect(fresh.missingMetadata(() => "id")).toEqual([]);
  const third = { node: n3, incarnation: "three", address: "n3:7001", labels: {} };
  fresh.admit(hello(third));
  expect(fresh.missingMetadata(() => "id")).toEqual([{ kind: "admit", ...third }]);
  fresh.learn({ ...applied(metadata, { kind: "admit", ...third }), version: 2 });
  fresh.admit(hello({ ...third, address: "elsewhere:1" }));
  expect(fresh.missingMetadata(() => "id")).toEqual([{ kind: "admit", ...third, address: "elsewhere:1" }]);
});

test("a refusal is final once the other members are no majority", () => {
  const wiped = membership();
  expect(wiped.refused(n2, "UNAVAILABLE", "starting")).toBeUndefined();
  expect(wiped.refused(n2, "WRONG_INCARNATION", "unknown data")).toBeUndefined();
  expect(wiped.refused(n2, "WRONG_INCARNATION", "unknown data")).toBeUndefined();
  expect(wiped.refused(n3, "WRONG_INCARNATION", "unknown data")).toContain("unknown data");
  expect(membership().refused(n2, "REMOVED", "gone")).toBe(
    "this node was removed from the cluster, as n2 reports",
  );
});

test("a shard has its desired members, and in the system group all nodes without a vote are learners", () => {
  const known = membership();
  expect(known.desiredMembers(SYSTEM_GROUP)).toBeUndefined();
  known.learn(bootstrapped({ nodes: { ...NODES, n4: fact("n4", "draining") } }));
  expect(known.desiredMembers(groupId(1))).toEqual({ voters: [n1, n3], learners: [] });
  expect(known.desiredMembers(groupId(9))).toBeUndefined();
  // A desired voter without a vote yet becomes a learner automatically.
  const shards = bootstrapped().shards.map((set) => ({ ...set, desiredLearners: [n3, n2] }));
  known.learn(bootstrapped({ version: 6, shards, nodes: { ...NODES, n4: fact("n4", "draining") } }));
  expect(known.desiredMembers(groupId(1))).toEqual({ voters: [n1, n3], learners: [n2] });
  expect(known.desiredMembers(SYSTEM_GROUP)).toEqual({ voters: members, learners: [n4] });
});

test("a removed node stays a learner of the system group until it holds no shard", () => {
  const known = membership();
  const nodes = { ...NODES, n2: fact("n2", "removed") };
  known.learn(bootstrapped({ nodes }));
  expect(known.desiredMembers(SYSTEM_GROUP)).toEqual({ voters: members, learners: [] });
  known.learn(bootstrapped({ nodes, systemVoters: [n1, n3] }));
  expect(known.desiredMembers(SYSTEM_GROUP)).toEqual({ voters: [n1, n3], learners: [n2] });
  expect(known.nodes.map(({ id }) => id)).toEqual([n1, n3]);
  expect(known.connected.map(({ id }) => id)).toEqual(members);
  expect(known.admit(hello())).toBeUndefined();
  const without = bootstrapped({ nodes, version: 6 }).shards.map((set) => ({
    ...set,
    current: { ...set.current, voters: [n1, n3] },
  }));
  known.learn(bootstrapped({ nodes, version: 6, shards: without, systemVoters: [n1, n3] }));
  expect(known.desiredMembers(SYSTEM_GROUP)).toEqual({ voters: [n1, n3], learners: [] });
  expect(known.connected.map(({ id }) => id)).toEqual([n1, n3]);
  expect(known.admit(hello())?.error).toBe("REMOVED");
  // A group of this node still has it as a member.
  const needs = membership({ clusterId: "aa", nodes }, n2);
  expect(needs.connected.map(({ id }) => id)).toEqual(members);
  expect(needs.admit(hello())).toBeUndefined();
});

test("after a start a removed node counts as needed until the metadata is current", () => {
  const nodes = { ...NODES, n2: fact("n2", "removed") };
  const restarted = membership({ version: 6, clusterId: "aa", nodes });
  const without = bootstrapped().shards.map((set) => ({
    ...set,
    current: { ...set.current, voters: [n1, n3] },
  }));
  expect(restarted.admit(hello())).toBeUndefined();
  restarted.learn(bootstrapped({ version: 5, nodes: NODES, shards: without }));
  expect(restarted.admit(hello())).toBeUndefined();
  restarted.learn(bootstrapped({ version: 6, nodes, shards: without }));
  expect(restarted.admit(hello())?.error).toBe("REMOVED");
  expect(restarted.admit(hello({ clusterId: "bb" }))?.error).toBe("WRONG_CLUSTER");
});

test("an unknown node is of another cluster, new, or removed", () => {
  const known = membership({ clusterId: "aa", nodes: { ...NODES, n3: fact("n3", "removed") } });
  expect(known.refusalOf(hello({ node: n4, clusterId: "bb" })).error).toBe("WRONG_CLUSTER");
  expect(known.refusalOf(hello({ node: n4, clusterId: "aa" })).error).toBe("UNAVAILABLE");
  expect(known.refusalOf(hello({ node: n3, clusterId: "aa" })).error).toBe("REMOVED");
  expect(known.refusalOf(hello({ node: n3, clusterId: "" })).error).toBe("REMOVED");
  // Another cluster has a node with the same name.
  expect(known.refusalOf(hello({ node: n3, clusterId: "bb" })).error).toBe("WRONG_CLUSTER");
});

test("a joining node is admitted once, and its name is bound to its data directory", () => {
  const known = membership();
  known.learn(bootstrapped({ incarnations: { n2: "two" }, nodes: { ...NODES, n3: fact("n3", "removed") } }));
  const join = {
    kind: "join",
    program: THIS_PROGRAM,
    node: n4,
    incarnation: "four",
    address: "n4:7001",
    labels: {},
    forwarded: false,
  } as const;
  expect(known.joined(join)).toBeUndefined();
  const command = known.admission(join);
  expect(command).toMatchObject({ kind: "admit", node: n4 });
  known.learn({ ...applied(known.metadata, command as never), version: 6 });
  expect(known.joined(join)).toMatchObject({ clusterId: "aa", shards: 8, replicas: 3 });
  expect(known.joined(join)?.nodes.map(({ id }) => id)).toEqual([n1, n2, n4]);
  expect(known.joined({ ...join, address: "elsewhere:1" })).toBeUndefined();
  expect(known.admission({ ...join, node: n2 })).toMatchObject({ error: "WRONG_INCARNATION" });
  expect(known.admission({ ...join, node: n3 })).toMatchObject({ error: "REMOVED" });
  expect(known.admission({ ...join, labels: { A: "b" } })).toMatchObject({ error: "BAD_REQUEST" });
});

test("a node that has joined does not bootstrap a cluster", () => {
  const joiner = membership({ clusterId: "aa", nodes: { ...NODES, n4: fact("n4") } }, undefined, n4);
  expect(joiner.hello()).toMatchObject({ node: n4, clusterId: "aa", members: [], settings });
  expect(joiner.connected.map(({ id }) => id)).toEqual([n1, n2, n3, n4]);
  expect(joiner.admit(hello({ clusterId: "aa" }))).toBeUndefined();
});

test("member changes become commands, and are done when the metadata has them", () => {
  const known = membership();
  known.learn(bootstrapped());
  const change = { kind: "changeMember", node: n2, successor: "", forwarded: false } as const;
  const after = (action: ChangeMember["action"], successor: NodeId | "" = "") => {
    const request = { ...change, action, successor };
    expect(known.isDone(request)).toBe(false);
    const command = known.change(request);
    if (typeof command === "string") return command;
    known.learn({ ...applied(known.metadata, command), version: known.metadata.version + 1 });
    expect(known.isDone(request)).toBe(true);
    return known.metadata.nodes.n2!.state;
  };
  expect([after("drain"), after("undrain")]).toEqual(["draining", "member"]);
  expect(after("replace")).toContain("needs the name of the node that takes over");
  expect(after("replace", n4)).toContain("there is no node n4 to replace n2");
  expect(after("replace", n3)).toBe("removed");
  expect(known.metadata.nodes.n2!.successor).toBe(n3);
  expect(after("remove")).toContain("n2 is already removed");
  expect(known.isRemoved).toBe(false);
});

test("a node that only other nodes know is connected, but is no member before the metadata says so", () => {
  const behind = membership({ clusterId: "aa", nodes: NODES });
  const told = { id: n4, address: "n4:7001" };
  behind.hearOf("bb", [told]);
  expect(behind.connected).toHaveLength(3);
  behind.hearOf("aa", [{ id: n1, address: "n1:7001" }, told]);
  expect(behind.connected.map(({ id }) => String(id))).toEqual(["n1", "n2", "n3", "n4"]);
  expect(behind.nodes).toHaveLength(3);
  behind.learn(bootstrapped({ nodes: { ...NODES, n4: fact("n4", "removed") } }));
  expect(behind.connected).toHaveLength(3);
});

test("an address from the command line is used until the node has another one", () => {
  const listing = membership({}, undefined, n1, undefined, [{ id: n2, address: "proxy:2" }]);
  listing.learn(bootstrapped({ incarnations: { n2: "two" } }));
  listing.admit(hello({ clusterId: "aa" }));
  expect(listing.addressesOf(n2)).toEqual(["proxy:2"]);
  listing.admit(hello({ clusterId: "aa", address: "elsewhere:1" }));
  expect(listing.addressesOf(n2)).toEqual(["elsewhere:1", "proxy:2"]);
  listing.admit(hello({ clusterId: "aa" }));
  expect(listing.addressesOf(n2)[0]).toBe("n2:7001");
});

test("a node that announces a new address is found there, before the metadata has it", () => {
  const known = membership();
  known.learn(bootstrapped({ incarnations: { n2: "two" } }));
  expect(known.addressOf(n2)).toBe("n2:7001");
  known.admit(hello({ clusterId: "aa", address: "elsewhere:1" }));
  expect(known.addressOf(n2)).toBe("elsewhere:1");
  expect(known.connected.find(({ id }) => id === n2)?.address).toBe("elsewhere:1");
  // An address that another node sent may be old, so it is only an alternative.
  known.hearOf("aa", [{ id: n3, address: "moved:3" }]);
  expect(known.addressOf(n3)).toBe("n3:7001");
  expect(known.addressesOf(n3)).toEqual(["n3:7001", "moved:3"]);
  const there = { ...NODES, n2: { ...fact("n2"), address: "third:1" } };
  known.learn(bootstrapped({ version: 6, nodes: there }));
  expect([n2, n3, n1, n4].map((id) => known.addressOf(id))).toEqual([
    ...["third:1", "n3:7001", "n1:7001", undefined],
  ]);
  expect(known.addressesOf(n2)).toEqual(["third:1", "elsewhere:1", "n2:7001"]);
  known.admit(hello({ clusterId: "aa", address: "n2:7001" }));
  known.hearOf("aa", [{ id: n2, address: "elsewhere:1" }]);
  expect(known.addressesOf(n2)).toEqual(["n2:7001", "elsewhere:1", "third:1"]);
});

test("a node that has joined still reaches a moved one while it replays the log from before", () => {
  const nodes = { n1: fact("n1"), n2: { ...fact("n2"), address: "new:7001" } };
  const joined = membership({ clusterId: "aa", version: 0, nodes }, undefined, n4);
  joined.learn(bootstrapped({ version: 1, nodes: { n1: fact("n1") } }));
  expect(joined.connected.map(({ id }) => id)).toContain(n2);
  joined.learn(bootstrapped({ version: 2, nodes: { n1: fact("n1"), n2: fact("n2") } }));
  expect(joined.addressesOf(n2)).toContain("new:7001");
});

test("an odd number of initial members votes in the system group, at most five", () => {
  const voters = (count: number) =>
    firstVoters(Array.from({ length: count }, (_, i) => nodeId(`n${i}`))).length;
  expect([1, 2, 3, 4, 5, 6, 9].map(voters)).toEqual([1, 2, 3, 3, 5, 5, 5]);
});

test("a node that a recovery has shut out is no peer, no member of a group, and can't join again", () => {
  const known = membership();
  known.learn(bootstrapped());
  known.shutOut([n3]);
  expect(known.connected.map(({ id }) => id)).toEqual([n1, n2]);
  expect(known.desiredMembers(groupId(1))).toEqual({ voters: [n1], learners: [] });
  expect(known.desiredMembers(SYSTEM_GROUP)).toEqual({ voters: [n1, n2], learners: [] });
  // It comes back with the disk that it always had.
  const back = hello({ node: n3, clusterId: "aa" });
  expect([known.admit(back)?.error, known.refusalOf(back).error]).toEqual(["REMOVED", "REMOVED"]);
  const join = {
    kind: "join",
    program: THIS_PROGRAM,
    node: n3,
    incarnation: "three",
    address: "n3:7001",
    labels: {},
    forwarded: false,
  } as const;
  expect(known.admission(join)).toMatchObject({ error: "REMOVED" });
  expect(known.missingMetadata(() => "id")).toContainEqual({
    kind: "changeState",
    node: n3,
    state: "removed",
    successor: "",
  });
});

test("a node that does not support the cluster's feature level is refused, with both versions", () => {
  const old =
    "n2 runs Flotilla 0.9.0 (feature level 9), but the cluster uses feature level 10: start n2 with Flotilla 0.10.0 or later";
  const upgraded = membership({ clusterId: "aa", version: 1, featureLevel: THIS_LEVEL });
  expect(upgraded.admit(hello({ clusterId: "aa", program: PREVIOUS }))).toEqual({
    error: "WRONG_CLUSTER",
    message: old,
  });
  expect(upgraded.admit(hello({ clusterId: "aa", program: THIS_PROGRAM }))).toBeUndefined();
  const join = {
    kind: "join",
    program: THIS_PROGRAM,
    node: n2,
    incarnation: "two",
    address: "n2:7001",
    labels: {},
    forwarded: false,
  } as const;
  expect(upgraded.admission({ ...join, program: PREVIOUS })).toEqual({
    error: "UNSUPPORTED_VERSION",
    message: old,
  });
  expect(upgraded.admission(join)).toMatchObject({ kind: "admit" });
});

test("while the level is being raised, no older node is admitted", () => {
  const leader = membership();
  leader.learn(bootstrapped({ nodes: { n1: fact("n1"), n2: fact("n2") }, featureLevel: LOWEST_LEVEL }));
  const old = hello({ clusterId: "aa", program: PREVIOUS });
  expect(leader.admit(old)).toBeUndefined();
  expect(leader.levelCommand()?.kind).toBe("notePrograms");
  expect(leader.admit({ ...old, program: THIS_PROGRAM })).toBeUndefined();
  expect(leader.levelCommand()).toMatchObject({
    kind: "raiseLevel",
    to: THIS_LEVEL,
  });
  expect(leader.admit(old)?.error).toBe("WRONG_CLUSTER");
  leader.forgetProposedLevel();
  expect(leader.admit(old)).toBeUndefined();
});

test("the level waits for a removed node that still holds shards, since it reads the log", () => {
  const nodes = { ...NODES, n4: fact("n4", "removed") };
  const programs = (holders: readonly NodeId[]) => {
    const leader = membership();
    const metadata = bootstrapped({ nodes });
    const shards = metadata.shards.map((set) => ({ ...set, current: { ...set.current, voters: holders } }));
    leader.learn({ ...metadata, shards });
    return [...leader.programs.keys()];
  };
  expect(programs([n1, n4])).toEqual([n1, n2, n3, n4]);
  expect(programs([n1, n2])).toEqual([n1, n2, n3]);
});

test("a node of an old cluster awaits the rise of its level, and a node of a new cluster does not", () => {
  const node = membership();
  expect(node.awaitsLevel).toBe(false);
  node.learn(bootstrapped({ featureLevel: FIRST_LEVEL }));
  expect([node.awaitsLevel, node.isLevelDue]).toEqual([true, true]);
  node.learn(bootstrapped({ version: 6, featureLevel: LOWEST_LEVEL }));
  expect([node.awaitsLevel, node.isLevelDue]).toEqual([false, false]);
});
