import { expect, test } from "bun:test";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { nodeId, shardId } from "../../protocol/ids.ts";
import { type ClientResponse, NO_SESSION } from "../../protocol/messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { utf8 } from "../lib/bytes.ts";
import { RaftMode, type RaftModeDependencies } from "./raft-mode.ts";

test("a leader with a full disk refuses writes for ever only if no other node can lead", () => {
  let isHandingOver = true;
  const answers: ClientResponse[] = [];
  const mode = new RaftMode({
    host: {
      replicaOf: () => ({ isLeader: true }),
      disk: { readOnlyReason: "the disk is full" },
      handover: { isHandingOver: () => isHandingOver },
    },
  } as unknown as RaftModeDependencies);
  const put = {
    kind: "put",
    stamp: NO_SESSION,
    key: utf8("a"),
    value: utf8("1"),
    condition: "always",
  } as const;
  const sink: ReplySink = { reply: (_, response) => void answers.push(response) };
  mode.execute(shardId(0), put, sink, 1);
  isHandingOver = false;
  mode.execute(shardId(0), put, sink, 2);
  expect(answers).toMatchObject([{ error: "UNAVAILABLE" }, { error: "READ_ONLY" }]);
});

test("a replica answers stale reads once it has joined, and names the leader before that", () => {
  const n2 = nodeId("n2");
  const shard = {
    membership: { hasJoined: false },
    isLeader: false,
    reads: {
      readStale: (_home: number, _request: unknown, sink: ReplySink, requestId: number) =>
        sink.reply(requestId, { kind: "value", value: undefined, ageMs: 0 }),
    },
  };
  const mode = new RaftMode({
    self: nodeId("n1"),
    clock: { nowMs: () => 0 },
    host: { replicaOf: () => shard },
    leaders: { leaderOf: () => n2, refused: () => {} },
    stats: { redirected: 0 },
    addressOf: () => "n2:1",
  } as unknown as RaftModeDependencies);
  const read = { kind: "get", key: utf8("a"), consistency: "stale" } as const;
  const answers: ClientResponse[] = [];
  const sink: ReplySink = { reply: (_, response) => void answers.push(response) };
  expect(mode.canAnswerHere(shardId(0), read)).toBe(false);
  mode.execute(shardId(0), read, sink, 1);
  shard.membership.hasJoined = true;
  expect(mode.canAnswerHere(shardId(0), read)).toBe(true);
  expect(mode.canAnswerHere(shardId(0), { ...read, consistency: "linearizable" })).toBe(false);
  mode.execute(shardId(0), read, sink, 2);
  expect(answers).toMatchObject([{ error: "NOT_LEADER", leader: { node: n2 } }, { kind: "value" }]);
});

test("the ranges of groups are disjoint on a node that skipped a split which its metadata lacks", () => {
  const mode = new RaftMode({
    host: { replicaOf: (shard: number) => (shard < 2 ? { shards: shardRange(0, 2) } : undefined) },
    recordedGroupOf: () => shardRange(0, 4),
  } as unknown as RaftModeDependencies);
  expect(mode.groupOf(shardId(1))).toEqual(shardRange(0, 2));
  expect(mode.groupOf(shardId(3))).toEqual(shardRange(2, 4));
});

test("a leader writes without a session only while it is the only member of its group", () => {
  const members = { voters: [nodeId("n1")], outgoing: [], learners: [] };
  const mode = new RaftMode({
    self: nodeId("n1"),
    host: { replicaOf: () => ({ isLeader: true, members }) },
  } as unknown as RaftModeDependencies);
  const put = {
    kind: "put",
    stamp: NO_SESSION,
    key: utf8("a"),
    value: utf8("1"),
    condition: "always",
  } as const;
  const choices = () => [mode.needsSession(shardId(0), put), mode.canAnswerHere(shardId(0), put)];
  expect(choices()).toEqual([false, true]);
  members.voters = [nodeId("n2")];
  expect(choices()).toEqual([true, false]);
});
