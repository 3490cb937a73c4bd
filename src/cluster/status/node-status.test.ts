import { expect, test } from "bun:test";
import { groupId, logIndex, nodeId, term } from "../../../protocol/ids.ts";
import type { ShardStatus } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { IDLE_DISK } from "../../../test/support/idle-disk.ts";
import { IDLE_NODE } from "../../../test/support/idle-node.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import type { LogStore } from "../../replica/log/log-store.ts";
import type { Replica } from "../../replica/replica.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import { RequestStats } from "../../replica/request-stats.ts";
import { nodeStatus } from "./node-status.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];

function shard(group: number, leader: typeof n1 | undefined): Replica {
  const status: ShardStatus = {
    shard: group - 1,
    ...(group === 2 && { group: shardRange(1, 4) }),
    role: leader === n1 ? "leader" : "follower",
    leader: leader ?? null,
    term: term(3),
    lastIndex: logIndex(9),
    commitIndex: logIndex(8),
    appliedIndex: logIndex(7),
    lastTerm: 1,
    logTimeMs: 0,
    voters: [],
    outgoing: [],
    learners: [],
    replicas: [],
  };
  return { group: groupId(group), leader, status: () => status } as unknown as Replica;
}

const host = (readOnlyReason?: string) =>
  ({
    replicas: [shard(0, n1), shard(1, n2), shard(2, undefined)],
    history: { spanMs: 1500.5 },
    disk: {
      readOnlyReason,
      isReadOnly: readOnlyReason !== undefined,
      syncs: { isSlow: true, spells: 3, syncMs: null },
    },
  }) as unknown as ReplicaHost;

class CountingEngine extends MemoryEngine {
  override stats() {
    return { ...super.stats(), memtableBytes: 11, tables: 2, tableBytes: 22, ...this.cache, compactions: 5 };
  }
  cache = { blockCacheHits: 3, blockCacheMisses: 1 };
}

function sources(engine: CountingEngine, readOnlyReason?: string) {
  const stats = new RequestStats();
  stats.read(2);
  stats.write(4);
  stats.write(4);
  stats.errors = 6;
  return {
    ...IDLE_NODE,
    self: { id: n1, address: "127.0.0.1:7001" },
    version: "1.2.3",
    featureLevel: () => 1,
    clusterId: () => "aa",
    uptimeMs: () => 1234,
    peers: () => [],
    connections: () => 5,
    queues: () => [],
    host: host(readOnlyReason),
    stats,
    engine,
    logStore: { byteLength: 77 } as unknown as LogStore,
    certificate: () => undefined,
    requiresTls: false,
    access: () => IDLE_NODE.access,
    clock: { status: { aheadMs: 4, isWrong: false, jumps: 0 } },
    leaderless: () => undefined,
    isRestoring: false,
    disk: undefined,
    diskLoad: IDLE_DISK,
    memoryUse: () => IDLE_NODE.memory,
  };
}

test("the status of a node combines those of its parts", () => {
  const status = nodeStatus(sources(new CountingEngine()));
  expect(status).toMatchObject({
    id: n1,
    address: "127.0.0.1:7001",
    version: "1.2.3",
    clusterId: "aa",
    uptimeMs: 1234,
    readOnly: false,
    clock: { aheadMs: 4, isWrong: false, jumps: 0 },
    requests: { reads: 1, writes: 2, errors: 6, connections: 5 },
    storage: {
      memtableBytes: 11,
      tables: 2,
      tableBytes: 22,
      cacheHitRate: 0.75,
      logBytes: 77,
      historyMs: 1500,
      compactions: 5,
      syncMs: null,
      slowDisk: true,
      slowDiskSpells: 3,
      diskLoad: IDLE_DISK,
    },
  });
  expect(status.shards.map((row) => row.shard)).toEqual([-1, 0, 1, 2, 3]);
  expect(status.requests.writeMs?.p50).toBeCloseTo(4, 0);
  expect(status.memory.residentBytes).toBeGreaterThan(0);
});

test("the status shows a read-only node, and no hit rate for an unused cache", () => {
  const engine = new CountingEngine();
  engine.cache = { blockCacheHits: 0, blockCacheMisses: 0 };
  const status = nodeStatus(sources(engine, "the disk is full"));
  expect(status.readOnly).toBe(true);
  expect(status.storage.cacheHitRate).toBeNull();
});
