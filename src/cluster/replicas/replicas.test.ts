import { expect, test } from "bun:test";
import {
  groupId,
  INDEX_ZERO,
  logIndex,
  type NodeId,
  nodeId,
  TERM_ZERO,
  term,
} from "../../../protocol/ids.ts";
import { encodeConfiguration } from "../../../protocol/peer/configuration-codec.ts";
import type { Entry, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { NO_WAITERS } from "../../../test/support/replica/data-path.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { timeBudget, workMeter } from "../../../test/support/work-meters.ts";
import { seededRandom } from "../../lib/prng.ts";
import { DEFAULT_BACKLOG } from "../../memory/memory-shares.ts";
import { type CommittedMembers, initialConfiguration } from "../../raft/configuration.ts";
import { NO_FLOOR } from "../../raft/types.ts";
import { LogStore } from "../../replica/log/log-store.ts";
import type { Replica } from "../../replica/replica.ts";
import { RequestStats } from "../../replica/request-stats.ts";
import { DEFAULT_SNAPSHOT_SIZES } from "../../replica/snapshot/snapshot-format.ts";
import { ApplyBuffer } from "../../replica/state/apply-buffer.ts";
import { DEFAULT_TIMING_OPTIONS, timingsOf } from "../../settings/timings.ts";
import type { ReplicaSet } from "../system/cluster-metadata.ts";
import type { ReplicasDependencies } from "./replica-factory.ts";
import { Replicas } from "./replicas.ts";

const [N1, N2, N3] = ["n1", "n2", "n3"].map(nodeId) as [NodeId, NodeId, NodeId];
const G1 = groupId(1);
const IDLE_HOST = { time: { pauses: { largeBytes: 1 } } };
const NO_LEADERLESS_DATA = { hasMerged: () => true, isSynced: () => true, prepareShard: () => true };

/**
 * n1, whose metadata is these, has a replica of shard 0 that its group can do without, or not. Whether it
 * destroys it.
 */
function destroys(
  desiredVoters: readonly NodeId[],
  current: Partial<CommittedMembers>,
  { isLeftBehind = true, isMetadataSaved = true, damaged = [] as readonly NodeId[] } = {},
): boolean {
  const NO_VOTERS = { voters: [], outgoing: [], learners: [] };
  const set: ReplicaSet = {
    shards: shardRange(0),
    initialVoters: [N1, N2, N3],
    desiredVoters,
    desiredLearners: [],
    promoted: [],
    version: 1,
    current: { ...NO_VOTERS, term: 2, index: 7, ...current },
  };
  const asked: CommittedMembers[] = [];
  const replica = {
    group: G1,
    shards: shardRange(0),
    hasData: true,
    canBeRemoved(by: CommittedMembers): boolean {
      asked.push(by);
      return isLeftBehind;
    },
  };
  const removed: unknown[] = [];
  const parts = {
    env: { clock: { nowMs: () => 0 }, random: seededRandom(1), log: { info: () => {} } },
    self: N1,
    address: "host:1",
    isMetadataSaved: () => isMetadataSaved,
    leaderless: NO_LEADERLESS_DATA,
    engine: {},
    timings: timingsOf(DEFAULT_TIMING_OPTIONS),
    membership: { appliedMetadata: { shards: [set] } },
    damage: { isDamaged: (node: NodeId) => damaged.includes(node), prepareDeletion: () => true },
    host: {
      ...IDLE_HOST,
      group: (group: number) => (group === G1 ? replica : undefined),
      canTake: () => false,
      remove: (gone: unknown) => void removed.push(gone),
    },
  };
  new Replicas(parts as unknown as ReplicasDependencies).follow();
  for (const by of asked) expect(by).toEqual(set.current);
  return removed.length > 0;
}

test("a replica is destroyed once the metadata no longer names its node and its group has removed it", () => {
  const others = { voters: [N2, N3] };
  expect(destroys([N2, N3], others)).toBe(true);
  expect(destroys([N2, N3], others, { isLeftBehind: false })).toBe(false);
  expect(destroys([N2, N3], others, { isMetadataSaved: false })).toBe(false);
  expect(destroys([N2, N3], others, { damaged: [N2] })).toBe(true);
  expect(destroys([N2, N3], others, { damaged: [N2, N3] })).toBe(false);
  expect(destroys([N1, N2], others)).toBe(false);
  expect(destroys([N2, N3], { voters: [N1, N2] })).toBe(false);
  expect(destroys([N2, N3], { ...others, outgoing: [N1] })).toBe(false);
  expect(destroys([N2, N3], { ...others, learners: [N1] })).toBe(false);
});

test("an initial voter that has begun to erase a shard's leaderless records waits until that is done", () => {
  const current = { term: 2, index: 7, voters: [N2, N3], outgoing: [], learners: [] };
  const set = {
    shards: shardRange(0),
    initialVoters: [N1],
    desiredVoters: [N2],
    desiredLearners: [],
    current,
  };
  const savedMetadata = { settings: { shards: 2 }, initialGroups: 1 };
  let polls = 0;
  const added: unknown[] = [];
  const replicas = new Replicas({
    env: { clock: { nowMs: () => 0 }, random: seededRandom(1) },
    self: N1,
    isMetadataSaved: () => true,
    leaderless: { prepareShard: () => ++polls < 0 },
    logStore: { group: () => ({ floor: NO_FLOOR }) },
    timings: timingsOf(DEFAULT_TIMING_OPTIONS),
    membership: { appliedMetadata: { shards: [set] }, savedMetadata },
    host: {
      ...IDLE_HOST,
      group: () => undefined,
      canTake: () => true,
      add: (replica: unknown) => added.push(replica),
    },
  } as unknown as ReplicasDependencies);
  replicas.follow();
  set.desiredVoters = [N1];
  replicas.follow();
  expect([polls, added]).toEqual([2, []]);
});

/**
 * n1 gets a replica of shard 0, and with it an entry of term 3 that says that n1, n2 and n3 vote; then n2
 * asks for its vote with just that entry. Whether it gets it. `dropped`: n1 had a replica before, with a
 * second entry of term 3.
 */
async function votesFor(dropped: boolean): Promise<boolean> {
  const disk = new MemoryFileSystem();
  const logStore = LogStore.open({ fs: disk, background: inlineBackground(disk) }, "/log");
  const members = encodeConfiguration(initialConfiguration([N1, N2, N3]));
  const entries = [1, 2].map(
    (index): Entry => ({ index: logIndex(index), term: term(3), kind: "config", data: members }),
  );
  if (dropped) {
    logStore.append(G1, { term: term(3), votedFor: undefined, commit: INDEX_ZERO }, entries);
    logStore.drop(G1);
    logStore.cleared(G1);
    await logStore.flush();
  }
  const engine = new MemoryEngine();
  const sent: GroupMessage[] = [];
  let replica: Replica | undefined;
  const set = {
    shards: shardRange(0),
    initialVoters: [N2, N3],
    desiredVoters: [N1, N2, N3],
    desiredLearners: [],
    promoted: [],
    version: 1,
  };
  const current = { term: 3, index: 0, voters: [N2, N3], outgoing: [], learners: [] };
  const silent = () => {};
  const parts = {
    clock: { nowMs: () => 0, wallMs: () => 0 },
    env: {
      clock: { nowMs: () => 0, wallMs: () => 0 },
      random: seededRandom(1),
      log: { info: silent, warn: silent },
    },
    self: N1,
    address: "host:1",
    isMetadataSaved: () => true,
    leaderless: NO_LEADERLESS_DATA,
    engine,
    logStore,
    buffer: new ApplyBuffer(engine),
    stats: new RequestStats(),
    snapshots: DEFAULT_SNAPSHOT_SIZES,
    suspensions: undefined,
    fail: silent,
    timings: timingsOf(DEFAULT_TIMING_OPTIONS),
    replication: { appendBytesMax: 1000, inflightAppendsMax: 1, inflightBytesMax: 1000 },
    membership: {
      appliedMetadata: { shards: [{ ...set, current }] },
      savedMetadata: { settings: { shards: 1 }, initialVoters: [set.initialVoters] },
    },
    host: {
      group: () => undefined,
      canTake: () => true,
      electionPriority: () => 0,
      add: (shard: Replica) => {
        replica = shard;
      },
      turns: { wake: silent },
      time: timeBudget(),
      work: workMeter(),
    },
    backlog: DEFAULT_BACKLOG,
    calls: { waiters: NO_WAITERS },
    send: (_group: number, message: GroupMessage) => void sent.push(message),
  };
  new Replicas(parts as unknown as ReplicasDependencies).follow();
  const shard = replica!;
  const turn = async (): Promise<void> => {
    shard.advance(true);
    shard.flushStarted();
    await logStore.flush();
    shard.flushEnded(0);
  };
  const envelope = { from: N2, to: N1, term: term(4) };
  const log = {
    prevIndex: INDEX_ZERO,
    prevTerm: TERM_ZERO,
    entries: entries.slice(0, 1),
    commit: INDEX_ZERO,
  };
  shard.receive({ kind: "append", ...envelope, ...log });
  await turn();
  // The voter still hears a leader, which requested the transfer.
  const asked = { lastIndex: logIndex(1), lastTerm: term(3), preVote: false, transfer: true };
  shard.receive({ kind: "vote", ...envelope, term: term(5), ...asked });
  await turn();
  return sent.some((message) => message.kind === "voteReply" && message.granted);
}

test("a new replica votes for no node that lacks the entries of its predecessor", async () => {
  expect(await votesFor(false)).toBe(true);
  expect(await votesFor(true)).toBe(false);
});

test("a leader reports changed members at once, and others once per term", () => {
  const current: CommittedMembers = { term: 2, index: 7, voters: [N1, N2], outgoing: [], learners: [] };
  const known = { current, shards: shardRange(0) };
  const replica = {
    group: G1,
    shards: shardRange(0),
    isLeader: true,
    term: 2,
    membership: {
      index: 8,
      get committed(): CommittedMembers {
        return { ...current, index: this.index, term: replica.term };
      },
    },
  };
  const parts = {
    env: { clock: { nowMs: () => 0 }, random: seededRandom(1), log: { info: () => {} } },
    self: N1,
    address: "host:1",
    engine: {},
    snapshots: DEFAULT_SNAPSHOT_SIZES,
    timings: timingsOf(DEFAULT_TIMING_OPTIONS),
    membership: { metadata: { shards: [known] } },
    // A quiescent group is checked once a second.
    host: { ...IDLE_HOST, replicas: [replica], active: [] as unknown[] },
  };
  const replicas = new Replicas(parts as unknown as ReplicasDependencies);
  const told = (atMs: number) => replicas.reports.take(atMs).map(({ index, term }) => [index, Number(term)]);
  expect(told(0)).toEqual([[8, 2]]);
  expect(told(500)).toEqual([]);
  expect(told(1000)).toEqual([[8, 2]]);
  // An active group reports changes at once.
  replica.membership.index = 9;
  expect(told(1100)).toEqual([]);
  parts.host.active = [replica];
  expect(told(1200)).toEqual([[9, 2]]);
  replica.membership.index = 8;
  known.current = { ...current, index: 8 };
  expect(told(20_000)).toEqual([]);
  // After a new term, a node that almost became a member must learn that it never did.
  replica.term = 3;
  expect(told(30_000)).toEqual([]);
  expect(told(39_999)).toEqual([]);
  expect(told(40_000)).toEqual([[8, 3]]);
  expect(told(40_500)).toEqual([]);
  known.current = { ...current, index: 8, term: 3 };
  expect(told(60_000)).toEqual([]);
  // An old leader knows less than the metadata.
  replica.membership.index = 7;
  replica.term = 4;
  expect([told(70_000), told(90_000)]).toEqual([[], []]);
});
