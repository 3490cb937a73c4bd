import { describe, expect, test } from "bun:test";
import { keyspaceId, logIndex, type NodeId, nodeId } from "../../../protocol/ids.ts";
import { REPLICAS_MAX } from "../../../protocol/limits.ts";
import { CONFIGURATION_NODES_MAX } from "../../../protocol/peer/configuration-codec.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { EntryBuffers } from "../../replica/log/entry-buffers.ts";
import { EntryEncoder, EntryReader } from "../../replica/state/entry-codec.ts";
import {
  type ClusterMetadata,
  faultOf,
  isReplicaNode,
  NAMES_MAX,
  NO_METADATA,
  type SystemCommand,
} from "./cluster-metadata.ts";
import { encodeSystemCommand } from "./system-encoding.ts";
import { applied, SystemMachine } from "./system-machine.ts";

function setUp() {
  const changes: ClusterMetadata[] = [];
  const machine = new SystemMachine((metadata) => void changes.push(metadata));
  const apply = (command: SystemCommand | undefined) => {
    const batch = new EntryEncoder(new EntryBuffers(1024));
    if (command !== undefined) batch.addRaw(encodeSystemCommand(command));
    const reader = new EntryReader();
    reader.open(batch.take(1, logIndex(0)));
    machine.apply(reader, undefined);
  };
  return { machine, changes, apply };
}

const [n1, n2, n3, n4] = ["n1", "n2", "n3", "n4"].map(nodeId) as [
  ReturnType<typeof nodeId>,
  ReturnType<typeof nodeId>,
  ReturnType<typeof nodeId>,
  ReturnType<typeof nodeId>,
];
const fact = (address: string) => ({ address, labels: {}, state: "member", successor: "" }) as const;

const FOUND = {
  kind: "bootstrap",
  clusterId: "aa",
  settings: { shards: 2, replicas: 2, virtualNodes: 10 },
  nodes: { n1: fact("n1:1"), n2: fact("n2:1"), n3: fact("n3:1") },
  incarnations: { n1: "one" },
  sets: [
    [n2, n1],
    [n3, n1],
  ],
  systemVoters: [n1, n2, n3],
} as const satisfies SystemCommand;

const admit = (node: typeof n1, incarnation: string, address = `${node}:1`, labels = {}) =>
  ({ kind: "admit", node, incarnation, address, labels }) as const;
const state = (
  node: typeof n1,
  to: "member" | "draining" | "removed",
  successor: typeof n1 | "" = "",
): SystemCommand => ({ kind: "changeState", node, state: to, successor });
const report = (shard: number, index: number, voters: readonly (typeof n1)[], term = 1): SystemCommand => ({
  kind: "reportMembers",
  reports: [{ shard, term, index, voters, outgoing: [], learners: [] }],
});

/** The metadata after `commands`. Each command must have an effect. */
function after(...commands: readonly SystemCommand[]): ClusterMetadata {
  return commands.reduce((metadata, command) => {
    expect(faultOf(metadata, command)).toBeUndefined();
    const next = applied(metadata, command);
    expect(next).not.toBe(metadata);
    return { ...next, version: metadata.version + 1 };
  }, NO_METADATA);
}

test("only the first bootstrap command counts, and each change increments the version", () => {
  const { machine, changes, apply } = setUp();
  apply(admit(n4, "four"));
  apply(FOUND);
  apply({ ...FOUND, clusterId: "bb" });
  apply(undefined);
  expect(machine.metadata).toMatchObject({ version: 1, clusterId: "aa", incarnations: { n1: "one" } });
  const current = { term: 0, index: 0, voters: [n1, n2], outgoing: [], learners: [] };
  expect(machine.metadata.shards[0]).toEqual({
    shards: shardRange(0),
    initialVoters: [n1, n2],
    desiredVoters: [n2, n1],
    desiredLearners: [],
    promoted: [],
    version: 1,
    current,
  });
  apply(admit(n4, "four"));
  apply(admit(n4, "four"));
  expect(machine.metadata.version).toBe(2);
  expect(changes).toHaveLength(2);
});

test("restoring a dump restores the metadata and reports the change", () => {
  const { machine, apply } = setUp();
  apply(FOUND);
  const { machine: other, changes } = setUp();
  other.restore(machine.dump());
  expect(other.metadata).toEqual(machine.metadata);
  expect(changes).toEqual([machine.metadata]);
});

test("a node's name belongs to one data directory, which can move to another address", () => {
  const metadata = after(FOUND, admit(n4, "four"));
  expect(faultOf(metadata, admit(n4, "other"))).toContain(
    "n4 is already a member, at n4:1, with another data directory",
  );
  expect(faultOf(metadata, admit(n1, "other"))).toContain("n1 is already a member");
  // A founder that was not connected yet when the cluster was created.
  expect(applied(metadata, admit(n2, "two")).incarnations).toEqual({ n1: "one", n2: "two", n4: "four" });
  const moved = applied(metadata, admit(n4, "four", "elsewhere:9", { zone: "b" }));
  expect(moved.nodes.n4).toEqual({ ...fact("elsewhere:9"), labels: { zone: "b" } });
  expect(faultOf(metadata, admit(n4, "four", "n4:1", { "Not a name": "x" }))).toContain("Not a name");
  expect(faultOf(metadata, admit(n4, "four", "n4:1", { zone: "a b" }))).toContain("no spaces");
  expect(faultOf(metadata, admit(n4, "four", ""))).toContain("the address of n4");
});

test("a draining node can come back, a removed one cannot", () => {
  const metadata = after(FOUND, admit(n4, "four"), state(n4, "draining"), state(n4, "member"));
  expect(faultOf(metadata, state(n4, "member"))).toBe("n4 is already a member");
  const gone = after(FOUND, admit(n4, "four"), state(n4, "draining"), state(n4, "removed"));
  expect(faultOf(gone, state(n4, "member"))).toBe("n4 is already removed");
  expect(faultOf(gone, admit(n4, "four"))).toContain("its name can't be used again");
  expect(faultOf(gone, state(nodeId("n9"), "removed"))).toBe("there is no node n9");
});

test("the last member cannot leave, and a successor must be a member", () => {
  const metadata = after(FOUND, state(n1, "removed"), state(n2, "draining"));
  expect(faultOf(metadata, state(n3, "draining"))).toContain("n3 is the last member");
  expect(faultOf(metadata, state(n3, "removed"))).toContain("n3 is the last member");
  expect(faultOf(metadata, state(n2, "removed", n1))).toContain("n1 can't replace n2");
  expect(faultOf(metadata, state(n2, "removed", n2))).toContain("n2 can't replace n2");
  expect(applied(metadata, state(n2, "removed", n3)).nodes.n2).toMatchObject({
    state: "removed",
    successor: n3,
  });
});

test("the numbers of names and nodes are limited", () => {
  const nodes = Object.fromEntries(
    Array.from({ length: CONFIGURATION_NODES_MAX }, (_, i) => [`m${i}`, fact(`m${i}:1`)]),
  );
  const metadata = { ...after(FOUND), nodes };
  expect(faultOf(metadata, admit(n4, "four"))).toContain(
    `a cluster can have ${CONFIGURATION_NODES_MAX} nodes`,
  );
  expect(
    faultOf({ ...metadata, nodes: { ...nodes, m0: { ...nodes.m0!, state: "removed" } } }, admit(n4, "4")),
  ).toBe(undefined);
  const former = Array.from({ length: NAMES_MAX }, (_, i) => [`o${i}`, { ...fact("x:1"), state: "removed" }]);
  expect(faultOf({ ...metadata, nodes: Object.fromEntries(former) }, admit(n4, "four"))).toContain(
    "node names, including those of removed nodes",
  );
});

test("a change of replicas counts only if it is based on the latest version", () => {
  const metadata = after(FOUND, {
    kind: "changeReplicas",
    changes: [{ shard: 1, version: 1, desiredVoters: [n2, n3] }],
  });
  expect(metadata.shards.map(({ desiredVoters, version }) => [desiredVoters, version])).toEqual([
    [[n2, n1], 1],
    [[n2, n3], 2],
  ]);
  const late: SystemCommand = {
    kind: "changeReplicas",
    changes: [{ shard: 1, version: 1, desiredVoters: [n1] }],
  };
  expect(applied(metadata, late)).toBe(metadata);
  const desiredVoters = (shard: number, list: readonly (typeof n1)[]) =>
    faultOf(metadata, { kind: "changeReplicas", changes: [{ shard, version: 1, desiredVoters: list }] });
  expect(desiredVoters(2, [n1])).toBe("there is no shard 2");
  expect(desiredVoters(0, [])).toContain("found 0");
  expect(desiredVoters(0, [n1, n1])).toContain("n1 is listed twice");
  expect(desiredVoters(0, [n4])).toContain("there is no node n4");
  expect(faultOf(metadata, { kind: "systemVoters", voters: [n1, n2, n3, n4, n1, n2] })).toContain("found 6");
});

describe("learners", () => {
  const learners = (
    version: number,
    desiredLearners: readonly NodeId[],
    desiredVoters: readonly NodeId[] = [n2, n1],
  ) =>
    ({ kind: "changeReplicas", changes: [{ shard: 0, version, desiredVoters, desiredLearners }] }) as const;
  const vote = (version: number, desiredVoters: readonly NodeId[]) =>
    ({ kind: "changeReplicas", changes: [{ shard: 0, version, desiredVoters }] }) as const;
  const FOUR = after(FOUND, admit(n4, "four"));
  /** The first shard after n4 and n3 became learners, which makes its version 3, and after `more`. */
  const setAfter = (...more: readonly SystemCommand[]) =>
    after(FOUND, admit(n4, "four"), learners(1, [n4, n3]), ...more).shards[0]!;

  test("change only from the latest version, and stay while voters change", () => {
    expect(setAfter()).toMatchObject({ desiredVoters: [n2, n1], desiredLearners: [n4, n3], version: 3 });
    const copied = after(FOUND, admit(n4, "four"), learners(1, [n4]));
    expect(applied(copied, learners(1, []))).toBe(copied);
    expect(isReplicaNode(copied.shards[0]!, n4)).toBe(true);
    expect(setAfter(vote(3, [n1]))).toMatchObject({
      desiredVoters: [n1],
      desiredLearners: [n4, n3],
      version: 4,
    });
    expect(setAfter(learners(3, [n4]))).toMatchObject({ desiredLearners: [n4], version: 4 });
  });

  test("end when a promoted node becomes a voter, and not before", () => {
    const promotion: SystemCommand = {
      kind: "changeReplicas",
      changes: [{ shard: 0, version: 3, desiredVoters: [n2, n4], desiredLearners: [n4, n3], promoted: [n4] }],
    };
    expect(setAfter(promotion)).toMatchObject({
      desiredVoters: [n2, n4],
      desiredLearners: [n4, n3],
      version: 4,
    });
    const waiting = [promotion, report(0, 7, [n1, n2], 2)];
    expect(setAfter(...waiting)).toMatchObject({ desiredLearners: [n4, n3], version: 4 });
    // n4 is a voter now, so its promotion is complete.
    const promoted = [...waiting, report(0, 8, [n2, n4], 2)];
    expect(setAfter(...promoted)).toMatchObject({ desiredLearners: [n3], promoted: [], version: 6 });
    // A promotion that was taken back does not count when the node becomes a voter later.
    const takenBack = [promotion, vote(4, [n2, n1]), vote(5, [n2, n4]), report(0, 8, [n2, n4], 2)];
    expect(setAfter(...takenBack)).toMatchObject({ desiredLearners: [n4, n3], promoted: [], version: 6 });
  });

  test("stay when a node becomes a voter without a promotion, or remains one after all", () => {
    const given = [vote(3, [n2, n4]), report(0, 8, [n2, n4], 2)];
    expect(setAfter(...given)).toMatchObject({
      desiredVoters: [n2, n4],
      desiredLearners: [n4, n3],
      version: 4,
    });
    expect(setAfter(...given, vote(4, [n2, n1]))).toMatchObject({
      desiredVoters: [n2, n1],
      desiredLearners: [n4, n3],
    });
    const demotion = [...given, learners(4, [n4, n3, n2], [n1, n4])];
    expect(setAfter(...demotion, vote(6, [n2, n4])).desiredLearners).toEqual([n4, n3, n2]);
    // The promotion of a node that is a voter already is complete at once.
    const promotion: SystemCommand = {
      kind: "changeReplicas",
      changes: [{ shard: 0, version: 4, desiredVoters: [n2, n4], promoted: [n4] }],
    };
    expect(setAfter(...given, promotion)).toMatchObject({ desiredLearners: [n3], promoted: [], version: 6 });
  });

  test("move from a removed node to its successor", () => {
    const drained = [state(n4, "draining")];
    expect(setAfter(...drained)).toMatchObject({ desiredLearners: [n3], version: 4 });
    expect(setAfter(...drained, state(n4, "member")).desiredLearners).toEqual([n3]);
    // A change that was proposed before the node drained still counts for the other nodes.
    expect(setAfter(...drained, learners(4, [n4], [n2, n1])).desiredLearners).toEqual([]);
    expect(setAfter(learners(3, [n4]), state(n4, "removed", n3)).desiredLearners).toEqual([n3]);
    // The successor is a voter or a learner already.
    expect(setAfter(learners(3, [n4]), state(n4, "removed", n2)).desiredLearners).toEqual([]);
    expect(setAfter(state(n4, "removed", n3)).desiredLearners).toEqual([n3]);
  });

  test("are limited in number, and must be known nodes", () => {
    const many = Array.from({ length: REPLICAS_MAX + 1 }, (_, i) => nodeId(`m${i}`));
    expect(faultOf(FOUR, learners(1, many))).toBe(
      `shard 0: a shard can have ${REPLICAS_MAX} learners, found ${REPLICAS_MAX + 1}`,
    );
    expect(faultOf(FOUR, learners(1, [nodeId("n9")]))).toBe("shard 0: there is no node n9");
    expect(faultOf(FOUR, learners(1, [n4, n4]))).toBe("shard 0: n4 is listed twice");
    expect(faultOf(FOUR, learners(1, []))).toBe(undefined);
  });
});

test("the newest report of a shard's members counts, in whatever order reports arrive", () => {
  const metadata = after(FOUND, report(0, 7, [n1, n3], 2));
  expect(metadata.shards[0]!.current).toEqual({
    term: 2,
    index: 7,
    voters: [n1, n3],
    outgoing: [],
    learners: [],
  });
  expect(applied(metadata, report(0, 6, [n2], 3))).toBe(metadata);
  expect(applied(metadata, report(0, 7, [n1, n3], 2))).toBe(metadata);
  // A later leader confirms the members: changes that an earlier leader began have failed.
  expect(applied(metadata, report(0, 7, [n1, n3], 3)).shards[0]!.current).toMatchObject({
    index: 7,
    term: 3,
  });
  expect([n1, n2, n3, n4].map((node) => isReplicaNode(metadata.shards[0]!, node))).toEqual([
    true,
    true,
    true,
    false,
  ]);
});

test("keyspaces are part of the metadata", () => {
  const metadata = after(FOUND, { kind: "createKeyspace", name: "a", token: 1 });
  expect(metadata.keyspaces.live).toMatchObject([{ id: 1, name: "a" }]);
  expect(faultOf(metadata, { kind: "createKeyspace", name: "a", token: 2 })).toContain(
    "keyspace a exists already",
  );
  const dropped = applied(metadata, { kind: "dropKeyspace", id: keyspaceId(1) });
  expect(dropped.keyspaces.live).toEqual([]);
  expect(applied(dropped, { kind: "dropKeyspace", id: keyspaceId(1) })).toBe(dropped);
});

test.each([
  [{ settings: { ...FOUND.settings, shards: 3 } }, "the number of shards"],
  [{ settings: { ...FOUND.settings, replicas: 0 } }, "the number of replicas"],
  [{ settings: { ...FOUND.settings, virtualNodes: 0 } }, "the number of virtual nodes"],
  [{ sets: [[n1]] }, "2 shards need as many replica sets, found 1"],
  [{ sets: [[n1], [n4]] }, "there is no node n4"],
  [{ systemVoters: [] }, "the number of voters"],
])("a cluster cannot be created with %p", (change, fault) => {
  expect(faultOf(NO_METADATA, { ...FOUND, ...change } as SystemCommand)).toContain(fault);
});

test("the level never falls, and rises only if every member supports it", () => {
  const program = { version: "0.2.0", featureLevel: 2 };
  const programs = { n1: program, n2: program, n3: program };
  const raise = { kind: "raiseLevel", to: { level: 2, since: "0.2.0" }, programs } as const;
  const metadata = after(FOUND, raise);
  expect(metadata).toMatchObject({ featureLevel: { level: 2, since: "0.2.0" }, programs });
  expect(faultOf(metadata, raise)).toBe("the feature level is already 2");
  // n4 was admitted after the leader had made the command.
  expect(faultOf(after(FOUND, admit(n4, "four")), raise)).toBe("n4 is not known to support feature level 2");
  const patched = { ...program, version: "0.2.1" };
  expect(after(FOUND, raise, { kind: "notePrograms", programs: { n2: patched } }).programs).toEqual({
    ...programs,
    n2: patched,
  });
});
