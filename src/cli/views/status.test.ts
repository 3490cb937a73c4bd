import { describe, expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import type { ClusterStatus, NodeStatus, Topology } from "../../../protocol/messages.ts";
import { EMPTY_STATUS } from "../../../test/support/empty-status.ts";
import { IDLE_DISK } from "../../../test/support/idle-disk.ts";
import { IDLE_NODE } from "../../../test/support/idle-node.ts";
import { SATURATED_LOAD } from "../../../test/support/saturated-load.ts";
import { topologyNode } from "../../../test/support/topology-node.ts";
import { nodeStatusReply } from "./node-status.ts";
import { statusReply } from "./status.ts";
import { topologyReply } from "./topology.ts";

const PLAIN = { tables: true, colors: false };
const [n1, n2, n3] = [nodeId("n1"), nodeId("n2"), nodeId("n3")] as const;

const TRAFFIC = { sentBytes: 0, receivedBytes: 0 };

const nodeStatus: NodeStatus = {
  ...IDLE_NODE,
  id: n1,
  address: "127.0.0.1:7001",
  version: "0.1.0",
  featureLevel: 10,
  clusterId: "c0ffee",
  uptimeMs: 3_725_000,
  readOnly: false,
  peers: [
    { id: n2, address: "127.0.0.1:7002", state: "alive", connected: true, lastHeardMs: 12.4, ...TRAFFIC },
    { id: n3, address: "127.0.0.1:7003", state: "dead", connected: false, lastHeardMs: null, ...TRAFFIC },
  ],
  shards: [
    {
      shard: -1,
      role: "follower",
      leader: null,
      term: 3,
      lastIndex: 9,
      commitIndex: 9,
      appliedIndex: 9,
      lastTerm: 2,
      logTimeMs: 0,
      voters: [],
      outgoing: [],
      learners: [],
      replicas: [],
    },
    {
      shard: 0,
      role: "leader",
      leader: n1,
      term: 2,
      lastIndex: 120,
      commitIndex: 118,
      appliedIndex: 117,
      lastTerm: 2,
      logTimeMs: 0,
      voters: [],
      outgoing: [],
      learners: [],
      replicas: [
        { node: n2, matchIndex: 118, active: true },
        { node: n3, matchIndex: 4, active: false },
      ],
    },
  ],
  requests: {
    reads: 10,
    writes: 20,
    errors: 1,
    clientErrors: 1,
    redirected: 2,
    connections: 3,
    perSecond: 1234.4,
    readMs: { p50: 0.21, p99: 1.5, max: 4 },
    writeMs: null,
  },
  storage: {
    memtableBytes: 1536,
    tables: 4,
    tableBytes: 3 * 1024 * 1024,
    cacheHitRate: 0.9876,
    logBytes: 500,
    historyMs: 60_000,
    compactions: 2,
    syncMs: { p50: 0.8, p99: 12, max: 30 },
    slowDisk: true,
    slowDiskSpells: 2,
    diskLoad: { ...IDLE_DISK, readsInFlight: 3, readMs: 1.5, heldShare: 0.25 },
  },
  memory: { ...IDLE_NODE.memory, residentBytes: 120 * 1024 * 1024, heapBytes: 30 * 1024 * 1024 },
  queues: [
    { name: "unsyncedLog", unit: "bytes", used: 3 * 1024 * 1024, max: 64 * 1024 * 1024 },
    { name: "waitingReads", unit: "requests", used: 0, max: 65_536 },
    { name: "waitingWrites", unit: "requests", used: 12, max: 65_536 },
  ],
};

const clusterStatus: ClusterStatus = {
  ...EMPTY_STATUS,
  clusterId: "c0ffee",
  nodes: [
    {
      id: n1,
      address: "127.0.0.1:7001",
      state: "alive",
      standing: "draining",
      lastSeenMs: 0,
      load: null,
      status: nodeStatus,
      error: null,
    },
    {
      id: n3,
      address: "127.0.0.1:7003",
      state: "dead",
      standing: "member",
      lastSeenMs: null,
      load: {
        shards: 2,
        leaders: 1,
        dataBytes: 1000,
        requestsPerSecond: 10,
        disk: "ok",
        startedAtMs: 1_700_000_000_000,
        version: "0.0.9",
      },
      status: null,
      error: "no answer in 1000 ms",
    },
  ],
  shards: [
    {
      shard: 0,
      leader: n1,
      term: 2,
      commitIndex: 118,
      appliedIndex: 117,
      lag: [
        { node: n1, entries: 0 },
        { node: n3, entries: null },
      ],
      copies: [n3],
    },
    { shard: 1, leader: null, term: 7, commitIndex: 0, appliedIndex: 0, lag: [], copies: [] },
  ],
  moves: [
    { shard: 1, joining: [n3], leaving: [n1], entriesBehind: 1200, bytes: 4096 },
    { shard: 0, joining: [], leaving: [n2], entriesBehind: null, bytes: 0 },
  ],
  outlook: { underWay: 2, toCome: 5, bytes: 24_576, seconds: 6.2 },
  redundancy: { replicas: 3, missing: 4, toleratedFailures: 0, toleratedLosses: 0 },
  available: 0.99996,
};

describe("status", () => {
  test.each([
    [[80.4, 0.42, undefined], /n1 +2 +3.0 KiB +30 B +n2 80 ms, n3 0.4 ms\n/],
    [[3, 80, 1, 2, 4], /50 B +nearest n4 1.0 ms, farthest n3 80 ms\n/],
  ])("shows the priority, the traffic and the round trips %j", (times, row) => {
    const peers = times.map((roundTripMs, at) => ({
      ...nodeStatus.peers[0]!,
      id: nodeId(`n${at + 2}`),
      sentBytes: 1024,
      receivedBytes: 10,
      ...(roundTripMs && { roundTripMs }),
    }));
    const nodes = [{ ...clusterStatus.nodes[0]!, status: { ...nodeStatus, leaderPriority: 2, peers } }];
    expect(statusReply({ ...clusterStatus, nodes }).text(PLAIN)).toMatch(row);
  });

  test("shows how busy a node is, with what, and how long requests wait", () => {
    const status = { ...nodeStatus, eventLoop: SATURATED_LOAD };
    const nodes = [{ ...clusterStatus.nodes[0]!, status }, clusterStatus.nodes[1]!];
    expect(statusReply({ ...clusterStatus, nodes }).text(PLAIN)).toMatch(
      /node +busy +saturated +wait p99 +backlog +main work\nn1 +95% +80% +4.2 s +380 +writes 70%, other 20%\n\n/,
    );
    expect(nodeStatusReply(status).text(PLAIN)).toContain(
      [
        "busy      95% of the last minute, saturated 80%",
        "work      writes 70%, other 20%, peers 5%",
        "waits     p50 300 ms, p99 4.2 s; 380 batches in the backlog, the oldest for 5.1 s",
      ].join("\n"),
    );
  });

  test("shows nodes, shards and what is available, rounded down", () => {
    expect(`\n${statusReply(clusterStatus).text(PLAIN)}\n`).toMatchInlineSnapshot(`
      "
      cluster c0ffee (feature level 10): 1 of 2 nodes alive, 1 of 2 shards led, 99.9% available, 2 moving
      redundancy: 4 of 6 replicas missing; start n3 again, or see recover --help if the disks are lost

      node  address         state     seen   up for     replicas  leads  version
      n1    127.0.0.1:7001  draining  now    1 h 2 min   1 (50%)      1  0.1.0
      n3    127.0.0.1:7003  dead      never  -          2 (100%)      0  0.0.9
      n1: slow disk, gives up its leaderships
      n3: no answer in 1000 ms
      upgrade incomplete: waits for n3 (0.0.9) to run 0.1.0

      node  req/s  read p50/p99  write p50/p99  cache     data    log   memory
      n1     1234  0.21/1.50 ms              -  98.7%  3.0 MiB  500 B  120 MiB

      node  busy  saturated  wait p99  backlog  main work
      n1      0%         0%         -        0  -

      node  priority  to peers  from peers  round trips
      n1           0       0 B         0 B  -

      moving shard  to  from  entries behind     size
                 1  n3  n1              1200  4.0 KiB
                 0      n2                 -      0 B
      moves: 2 in flight, 5 planned; 1 waits for n3, which does not respond

      shard  leader  term  commit  applied  lag
          0  n1         2     118      117  n1 0, n3 ? (learner)
          1  none       7       0        0
      "
    `);
  });

  test("names the nodes that build search indexes", () => {
    const search = { indexes: 1, bytes: 0, bytesMax: 1, building: 1, missingBytes: 0 };
    const nodes = clusterStatus.nodes.map((node) => ({
      ...node,
      status: node.status && { ...node.status, search },
    }));
    expect(statusReply({ ...clusterStatus, nodes }).text(PLAIN)).toContain(
      "available, n1 building search indexes,",
    );
  });

  test("is not ok while a shard has no leader", () => {
    expect(statusReply(clusterStatus).ok).toBe(false);
    const outlook = { underWay: 0, toCome: 0, bytes: 0, seconds: 0 };
    const shards = clusterStatus.shards.slice(0, 1);
    const led = { ...clusterStatus, shards, moves: [], outlook, available: 1 };
    expect(statusReply(led).ok).toBe(true);
    expect(statusReply(led).text(PLAIN)).toContain("1 of 2 nodes alive, 1 of 1 shards led, 100% available\n");
    expect(statusReply(led).text(PLAIN)).not.toContain("moves:");
  });

  test("a dead node can also be draining, and a removed one is not missing", () => {
    const [first, second] = clusterStatus.nodes;
    const nodes = [
      { ...first!, standing: "removed" as const },
      { ...second!, standing: "draining" as const },
    ];
    const text = statusReply({ ...clusterStatus, nodes }).text(PLAIN);
    expect(text).toContain("0 of 1 nodes alive");
    expect(text).toContain("  removed  ");
    expect(text).toContain("  dead, draining  ");
    expect(text).not.toContain("holds no shards");
    const shards = nodeStatus.shards.filter(({ shard }) => shard < 0);
    const storage = { ...nodeStatus.storage, slowDisk: false };
    const empty = { ...first!, standing: "draining" as const, status: { ...nodeStatus, shards, storage } };
    const drained = statusReply({ ...clusterStatus, nodes: [empty] }).text(PLAIN);
    expect(drained).toContain("n1: drained, holds no shards");
  });

  test.each([
    [{ missing: 0, toleratedFailures: 1, toleratedLosses: 1 }, "all 6 replicas work; 1 more node may fail"],
    [
      { missing: 0, toleratedFailures: 0, toleratedLosses: 1 },
      "all 6 replicas work; if one more node fails, the system group may lose its majority, and members, keyspaces and users cannot change",
    ],
    [
      { missing: 2, toleratedFailures: 0, toleratedLosses: 1 },
      "2 of 6 replicas missing; if one more node fails, shards are not served",
    ],
    [
      { missing: 4, toleratedFailures: 0, toleratedLosses: 0 },
      "4 of 6 replicas missing; if one more node fails, data may be lost",
    ],
  ])("says what may still fail: %p", (redundancy, expected) => {
    const shards = clusterStatus.shards.map((shard) => ({ ...shard, leader: n1 }));
    const leading = {
      ...nodeStatus,
      shards: nodeStatus.shards.map((row) => ({ ...row, role: "leader" as const })),
    };
    const nodes = clusterStatus.nodes.map((node) => ({ ...node, status: node.status && leading }));
    const status = { ...clusterStatus, nodes, shards, moves: [], redundancy: { replicas: 3, ...redundancy } };
    expect(statusReply(status).text(PLAIN).split("\n")[1]).toBe(`redundancy: ${expected}`);
  });

  test("names a system group without a leader while all shards are served", () => {
    const redundancy = { replicas: 3, missing: 2, toleratedFailures: 0, toleratedLosses: 1 };
    const shards = clusterStatus.shards.map((shard) => ({ ...shard, leader: n1 }));
    const text = statusReply({ ...clusterStatus, shards, redundancy }).text(PLAIN);
    expect(text.split("\n")[1]).toContain("2 of 6 replicas missing; no leader for the system group");
  });

  test("does not say that all replicas work during an election", () => {
    const redundancy = { replicas: 3, missing: 0, toleratedFailures: 0, toleratedLosses: 1 };
    const nodes = clusterStatus.nodes.filter(({ status }) => status !== null);
    const shards = clusterStatus.shards.map((shard) => ({ ...shard, leader: null }));
    const text = statusReply({ ...clusterStatus, nodes, shards, redundancy, available: 0 }).text(PLAIN);
    expect(text.split("\n")[1]).toBe("redundancy: all 6 replicas respond; no leader for 2 shards yet");
  });

  test("says what to do if nodes are down and a shard has no leader", () => {
    const redundancy = { replicas: 3, missing: 4, toleratedFailures: 0, toleratedLosses: 0 };
    expect(
      statusReply({ ...clusterStatus, redundancy })
        .text(PLAIN)
        .split("\n")[1],
    ).toBe(
      "redundancy: 4 of 6 replicas missing; start n3 again, or see recover --help if the disks are lost",
    );
  });

  test("does not call a node dead that was silent for a moment", () => {
    const redundancy = { replicas: 3, missing: 4, toleratedFailures: 0, toleratedLosses: 0 };
    const nodes = clusterStatus.nodes.map((node) => ({
      ...node,
      state: node.state === "dead" ? ("suspect" as const) : node.state,
    }));
    const text = statusReply({ ...clusterStatus, nodes, redundancy }).text(PLAIN);
    expect(text.split("\n")[1]).toBe("redundancy: 4 of 6 replicas missing; no response from n3");
  });

  test("is complete as JSON", () => {
    expect(JSON.parse(JSON.stringify(statusReply(clusterStatus).json()))).toEqual(clusterStatus as never);
  });
});

test("info shows the round trip and the traffic of a peer", () => {
  const peers = [{ ...nodeStatus.peers[0]!, roundTripMs: 80.4, sentBytes: 1024, receivedBytes: 10 }];
  expect(nodeStatusReply({ ...nodeStatus, peers }).text(PLAIN)).toMatch(/12 ms ago +80 ms +1.0 KiB +10 B\n/);
});

test("info shows one node in full", () => {
  expect(`\n${nodeStatusReply(nodeStatus).text(PLAIN)}\n`).toMatchInlineSnapshot(`
    "
    node      n1 at 127.0.0.1:7001, version 0.1.0
    cluster   c0ffee, feature level 10
    up for    1 h 2 min
    serves    reads and writes
    requests  10 reads, 20 writes, 1 error, 2 redirected
    load      1234 requests a second on 3 connections
    busy      0% of the last minute, saturated 0%
    work      -
    waits     none; 0 batches in the backlog
    reads     p50 0.21, p99 1.50, max 4.00 ms
    writes    -
    storage   4 tables of 3.0 MiB, memtable 1.5 KiB, log 500 B, 2 compactions
    history   1 min 0 s of changes, for watchers
    cache     98.7% hits
    syncs     p50 0.80, p99 12.00, max 30.00 ms
    disk      slow: the node gives up its leaderships; slow 2 times since the start
    disk load 3 reads in flight, mean 1.50 ms; reads blocked 0% and writes were held back 25% of the last minute
    scrub     none completed yet; runs only on request
    memory    120 MiB resident, 30.0 MiB heap
    clock     0 ms ahead of the other nodes' clocks; jumped 0 times since the start
    clients   must log in (1 user)
    queues    unsynced log 3.0 MiB of 64.0 MiB, waiting writes 12 of 65536

    peer  address         state  connected  last heard  round trip  sent  received
    n2    127.0.0.1:7002  alive  yes        12 ms ago            -   0 B       0 B
    n3    127.0.0.1:7003  dead   no         never                -   0 B       0 B

     shard  role      leader  term  last  commit  applied  replicas
    system  follower  none       3     9       9        9
         0  leader    n1         2   120     118      117  n2 118, n3 4 (silent)
    "
  `);
});

test("status and info show a clock that is wrong", () => {
  const [first] = clusterStatus.nodes;
  const textWith = (clock: NodeStatus["clock"]) => {
    const status = { ...nodeStatus, clock };
    const rows = statusReply({ ...clusterStatus, nodes: [{ ...first!, status }] }).text(PLAIN);
    return `${rows}\n${nodeStatusReply(status).text(PLAIN)}`;
  };
  const wrong = textWith({ aheadMs: -7_200_000, isWrong: true, jumps: 1 });
  expect(wrong).toContain("n1: slow disk, gives up its leaderships; its clock is 2 h 0 min behind the other");
  expect(wrong).toContain(
    "clock     2 h 0 min behind the other nodes' clocks; jumped 1 time since the start",
  );
  const right = textWith({ aheadMs: 3, isWrong: false, jumps: 0 });
  expect(right).not.toContain("its clock");
  expect(right).toContain("clock     3 ms ahead of the other nodes' clocks; jumped 0 times since the start");
  const alone = textWith({ aheadMs: null, isWrong: false, jumps: 2 });
  expect(alone).toContain("clock     not compared with another node's; jumped 2 times since the start");
});

test("topology shows the shards that each node leads, as ranges, and those without a leader", () => {
  const topology: Topology = {
    version: 3,
    view: 7,
    clusterId: "c0ffee",
    nodes: [
      topologyNode(n1, "127.0.0.1:7001"),
      { ...topologyNode(n2, "127.0.0.1:7002"), standing: "draining", isUp: false },
    ],
    shards: [n1, n1, n1, n2, null, n1].map((leader, i) => ({
      leader,
      term: 1,
      replicas: i === 0 ? [n1] : [n1, n2],
      copies: i === 2 ? [n2] : [],
    })),
  };
  expect(`\n${topologyReply(topology).text(PLAIN)}\n`).toMatchInlineSnapshot(`
    "
    cluster c0ffee, 6 shards

    node  address         state           replicas  learner of  leads  shards it leads
    n1    127.0.0.1:7001  alive                  6           0      4  0-2, 5
    n2    127.0.0.1:7002  dead, draining         5           1      1  3
    without a leader: 4
    "
  `);
});

test("the first line of status says that a disk is full", () => {
  const [first, ...others] = clusterStatus.nodes;
  const full = { ...first!, status: { ...nodeStatus, readOnly: true } };
  const text = statusReply({ ...clusterStatus, moves: [], nodes: [full, ...others] }).text(PLAIN);
  expect(text.split("\n")[0]).toEndWith("99.9% available, 1 read-only (disk full)");
  const moves = [0, 1].map((shard) => ({ ...clusterStatus.moves[0]!, shard, joining: [first!.id] }));
  const stuck = statusReply({ ...clusterStatus, moves, nodes: [full, ...others] }).text(PLAIN);
  expect(stuck).toContain("moves: 2 in flight, 5 planned; 2 wait for n1, whose disk is full");
});
