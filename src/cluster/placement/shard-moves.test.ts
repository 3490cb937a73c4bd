import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import type { ClusterStatus, NodeStatus } from "../../../protocol/messages.ts";
import { movesOf } from "./shard-moves.ts";

const [n1, n2, n3, n4] = ["n1", "n2", "n3", "n4"].map(nodeId) as [never, never, never, never];

const shardOf = (lag: readonly (readonly [never, number | null])[]): ClusterStatus["shards"][number] => ({
  shard: 0,
  leader: n1,
  term: 1,
  commitIndex: 9,
  appliedIndex: 9,
  lag: lag.map(([node, entries]) => ({ node, entries })),
  copies: [],
});
/** n1 has 600 bytes, in two shards. */
const LEADER = {
  id: n1,
  shards: [{ shard: -1 }, { shard: 0 }, { shard: 1 }],
  storage: { tableBytes: 500, memtableBytes: 100 },
} as unknown as NodeStatus;

const set = (desiredVoters: never[], voters: never[], learners: never[] = [], outgoing: never[] = []) => ({
  desiredVoters,
  desiredLearners: [],
  current: { voters, outgoing, learners },
});

test("a shard with its desired replicas is not moving", () => {
  expect(movesOf([set([n1, n2, n3], [n3, n1, n2])], [shardOf([])], [LEADER])).toEqual([]);
});

test("a move shows its nodes, its progress and its size", () => {
  const lag = shardOf([
    [n1, 0],
    [n4, 42],
  ]);
  expect(movesOf([set([n1, n2, n4], [n1, n2, n3], [n4])], [lag], [LEADER])).toEqual([
    { shard: 0, joining: [n4], leaving: [n3], entriesBehind: 42, bytes: 300 },
  ]);
});

test("unknown numbers are null", () => {
  const moves = movesOf([set([n1, n2, n4], [n1, n2, n3])], [shardOf([[n1, 0]])], []);
  expect(moves).toEqual([{ shard: 0, joining: [n4], leaving: [n3], entriesBehind: null, bytes: null }]);
});

test("a desired learner is not moving", () => {
  const kept = { ...set([n1, n2], [n1, n2], [n3]), desiredLearners: [n3] };
  expect(movesOf([kept], [shardOf([])], [LEADER])).toEqual([]);
  // It still votes, and another node should.
  const demoted = { ...set([n1, n4], [n1, n3], [n4]), desiredLearners: [n3] };
  expect(movesOf([demoted], [shardOf([])], [LEADER])).toMatchObject([{ joining: [n4], leaving: [] }]);
});

test("a node that only leaves has nothing to copy", () => {
  const joint = set([n1, n2, n4], [n1, n2, n4], [], [n1, n2, n3]);
  expect(movesOf([joint], [shardOf([])], [LEADER])).toEqual([
    { shard: 0, joining: [], leaving: [n3], entriesBehind: null, bytes: 0 },
  ]);
});
