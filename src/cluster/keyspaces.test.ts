import { expect, test } from "bun:test";
import { type GroupId, groupId, keyspaceId } from "../../protocol/ids.ts";
import type { CreateKeyspace } from "../../protocol/messages.ts";
import { oneGroup } from "../../test/support/group-metadata.ts";
import type { Replica } from "../replica/replica.ts";
import {
  afterCommand,
  type KeyspaceCommand,
  type KeyspaceMetadata,
  keepCommand,
  NO_KEYSPACES,
} from "../replica/state/keyspaces.ts";
import { Keyspaces, keyspaceHandlers } from "./keyspaces.ts";

/** A node with replicas of two shards, of which it leads the first. */
function setUp() {
  const proposedTo: GroupId[] = [];
  /** The leaderless keyspaces after each change of them. */
  const changes: number[][] = [];
  const shard = (group: number, isLeader: boolean) => ({
    group: groupId(group),
    isLeader,
    machine: {
      keyspaceCommand: (metadata: KeyspaceMetadata) =>
        metadata.drops > drops.get(groupId(group))! ? keepCommand(metadata) : undefined,
    },
    proposeRaw: () => void proposedTo.push(groupId(group)),
  });
  const shards = [shard(0, true), shard(1, true), shard(2, false)] as unknown as readonly Replica[];
  /** By group: how many drops its state machine has applied. */
  const drops = new Map([1, 2].map((group) => [groupId(group), 0]));
  const keyspaces = new Keyspaces({
    host: { systemReplica: shards[0]!, replicas: shards },
    onLeaderlessChange: (live) => void changes.push([...live]),
  });
  let metadata = NO_KEYSPACES;
  return {
    changes,
    drops,
    keyspaces,
    handlers: keyspaceHandlers(keyspaces, { metadata: oneGroup(3), programs: new Map() }),
    proposedTo,
    apply: (command: KeyspaceCommand) => {
      metadata = afterCommand(metadata, command, true);
      keyspaces.learn(metadata);
      return metadata;
    },
  };
}

const create = (name: string, token = 1): CreateKeyspace => ({
  kind: "createKeyspace",
  name,
  mode: "raft",
  token,
  forwarded: false,
});
const drop = (id: number) => ({ kind: "dropKeyspace", id: keyspaceId(id), forwarded: false }) as const;
const CREATE_A = { kind: "createKeyspace", name: "a", token: 1 } as const;
const ONE = { kind: "integer", value: 1n } as const;

test("a keyspace is created once, also if the request is sent again", () => {
  const { apply, handlers } = setUp();
  const proposal = handlers.createKeyspace.decide(create("a"));
  if (proposal.kind !== "proposal") throw new Error(`found ${proposal.kind}`);
  expect([proposal.command, proposal.answer()]).toEqual([CREATE_A, undefined]);
  apply(CREATE_A);
  expect(proposal.answer()).toEqual(ONE);
  expect(handlers.createKeyspace.decide(create("a"))).toEqual(ONE);
  expect(handlers.createKeyspace.decide(create("a", 2))).toMatchObject({ error: "BAD_REQUEST" });
  expect(handlers.createKeyspace.decide({ ...create("b"), mode: "quorum" })).toMatchObject({
    command: { name: "b", quorum: { read: "quorum", write: "quorum", conflicts: "lww" } },
  });
});

test("of two requests for the same name, the later one learns that the keyspace exists", () => {
  const { apply, handlers } = setUp();
  const late = handlers.createKeyspace.decide(create("a", 2));
  if (late.kind !== "proposal") throw new Error(`found ${late.kind}`);
  // If the index of its entry were applied now, a new leader would have replaced the entry.
  expect(late.fault?.()).toMatchObject({ error: "TIMEOUT" });
  apply(CREATE_A);
  apply({ ...CREATE_A, token: 2 });
  expect(late.answer()).toBeUndefined();
  expect(late.fault?.()).toMatchObject({ error: "BAD_REQUEST", message: "keyspace a exists already" });
});

test("a keyspace is dropped once, and one that never existed is an error", () => {
  const { apply, handlers, keyspaces } = setUp();
  apply(CREATE_A);
  const proposal = handlers.dropKeyspace.decide(drop(1));
  if (proposal.kind !== "proposal") throw new Error(`found ${proposal.kind}`);
  expect(proposal.answer()).toBeUndefined();
  apply({ kind: "dropKeyspace", id: keyspaceId(1) });
  expect(proposal.answer()).toEqual(ONE);
  expect(handlers.dropKeyspace.decide(drop(1))).toEqual(ONE);
  expect(handlers.dropKeyspace.decide(drop(2))).toMatchObject({ error: "NO_KEYSPACE" });
  expect(keyspaces.refusal(keyspaceId(1))?.error).toBe("NO_KEYSPACE");
});

test("only a stale list is answered by any node", () => {
  const { apply, handlers } = setUp();
  apply(CREATE_A);
  const list = { kind: "listKeyspaces", consistency: "stale", forwarded: false } as const;
  const answer = {
    kind: "keyspaces",
    keyspaces: [{ id: keyspaceId(1), name: "a", mode: "raft", redeliver: true }],
  };
  expect(handlers.listKeyspaces.answerLocally!(list)).toEqual(answer as never);
  expect(handlers.listKeyspaces.answerLocally!({ ...list, consistency: "linearizable" })).toBeUndefined();
  expect(handlers.listKeyspaces.decide(list)).toEqual(answer as never);
});

test("a request in a keyspace that this node has not heard of may be tried again", () => {
  const { apply, keyspaces } = setUp();
  apply(CREATE_A);
  expect(keyspaces.refusal(keyspaceId(1))).toBeUndefined();
  expect(keyspaces.refusal(keyspaceId(2))?.error).toBe("UNAVAILABLE");
});

test("drops are proposed to the shards that this node leads until they have applied them", () => {
  const { apply, drops, keyspaces, proposedTo } = setUp();
  apply(CREATE_A);
  keyspaces.propagateDrops();
  expect(proposedTo).toEqual([]);
  apply({ kind: "dropKeyspace", id: keyspaceId(1) });
  keyspaces.propagateDrops();
  keyspaces.propagateDrops();
  expect(proposedTo.splice(0)).toEqual([groupId(1), groupId(1)]);
  drops.set(groupId(1), 1);
  keyspaces.propagateDrops();
  expect(proposedTo).toEqual([]);
});

test("older metadata, which come while a log is replayed, are ignored", () => {
  const { apply, keyspaces } = setUp();
  const before = apply(CREATE_A);
  apply({ kind: "dropKeyspace", id: keyspaceId(1) });
  keyspaces.learn(before);
  expect(keyspaces.refusal(keyspaceId(1))?.error).toBe("NO_KEYSPACE");
});

test("changes are told from the first leaderless keyspace to the end of the last one", () => {
  const { apply, changes } = setUp();
  const quorum = { read: "quorum", write: "quorum", conflicts: "lww" } as const;
  apply(CREATE_A);
  apply({ kind: "createKeyspace", name: "q", token: 1, quorum });
  apply({ kind: "changeKeyspace", id: keyspaceId(2), read: "one", write: "one" });
  apply({ kind: "dropKeyspace", id: keyspaceId(2) });
  apply({ kind: "dropKeyspace", id: keyspaceId(1) });
  expect(changes).toEqual([[2], [2], []]);
});

test("a change that a concurrent one replaces is answered at once with a retryable error", () => {
  const { apply, handlers } = setUp();
  apply({ ...CREATE_A, quorum: { read: "quorum", write: "quorum", conflicts: "lww" } });
  const change = { kind: "changeKeyspace", id: keyspaceId(1), read: "one", write: "one" } as const;
  const proposal = handlers.changeKeyspace.decide({ ...change, forwarded: false });
  if (proposal.kind !== "proposal") throw new Error(`found ${proposal.kind}`);
  apply(change);
  apply({ ...change, read: "all" });
  expect(proposal.answer() ?? proposal.fault?.()).toMatchObject({ error: "TIMEOUT" });
});
