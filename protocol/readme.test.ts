/** Compares every example, type, error, limit and slot of README.md with the code. */

import { describe, expect, test } from "bun:test";
import { utf8 } from "../src/lib/bytes.ts";
import { frameOf, written } from "../test/support/protocol/frames.ts";
import { ByteWriter } from "./cbor.ts";
import { encodePipeline } from "./client/call-codec.ts";
import { coordinated } from "./client/coordinated.ts";
import { decodeRequest, encodeRequest } from "./client/request-codec.ts";
import { REQUEST_TYPES } from "./client/request-kinds.ts";
import { decodeResponse, encodeResponse, RESPONSE_TYPES } from "./client/response-codec.ts";
import { REASONS } from "./error-reasons.ts";
import { ERRORS, errorWithReason } from "./errors.ts";
import { FLAG_FORWARDED, type Frame } from "./frame.ts";
import { groupId, keyspaceId, logIndex, nodeId, shardId, term } from "./ids.ts";
import * as limits from "./limits.ts";
import {
  ANY_DEADLINE,
  ASK_TOPOLOGY,
  type ClientRequest,
  type ClientResponse,
  NO_SESSION,
} from "./messages.ts";
import { decodeGossip, encodeGossip } from "./peer/gossip-codec.ts";
import type { GossipMessage } from "./peer/gossip-messages.ts";
import {
  appendMessage,
  beginBundle,
  decodeBundle,
  decodeHello,
  decodeReports,
  encodeChallenge,
  encodeHello,
  encodePeerPing,
  encodePeerPong,
  encodeReports,
  endBundle,
  PEER_TYPES,
} from "./peer/peer-codec.ts";
import type { GroupMessage } from "./peer/peer-messages.ts";
import { encodeProbe, encodeTerms } from "./peer/probe-codec.ts";
import { encodePreamble, encodePreambleReply, parsePreamble, parsePreambleReply } from "./preamble.ts";
import { shardRange } from "./shard-range.ts";
import { slotOf } from "./slots.ts";

const README = await Bun.file(new URL("README.md", import.meta.url)).text();

/** Title and bytes of each example. Two spaces on a line begin a comment. */
const examples = new Map(
  [...README.matchAll(/^```hex\n# (.*)\n([^`]*)```$/gm)].map(([, title, lines]) => [
    title!,
    lines!
      .split("\n")
      .map((line) => line.split("  ")[0])
      .join("")
      .replaceAll(" ", ""),
  ]),
);

/** The rows of the table whose header begins with these cells. */
function table(...header: string[]): string[][] {
  const rows = README.split("\n").map((line) => (line.startsWith("|") ? cells(line) : []));
  const start = rows.findIndex((row) => header.every((cell, i) => row[i] === cell));
  expect(start).toBeGreaterThan(0);
  // The line below the header has only dashes. The table ends with the first line that is not a row.
  const end = rows.findIndex((row, i) => i > start && row.length === 0);
  return rows.slice(start + 2, end);
}

const cells = (line: string) =>
  line
    .split("|")
    .slice(1, -1)
    .map((cell) => cell.trim());

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");

const frameOfHex = (text: string): Frame => frameOf(new Uint8Array(Buffer.from(text, "hex")));

const N1 = nodeId("n1");
const N2 = nodeId("n2");
const ID = 7;

function pipelineOf(...command: readonly string[]): Uint8Array {
  const pipeline = { database: "0", scripts: [], ticket: undefined, cursor: undefined };
  return encodePipeline(new ByteWriter(), { ...pipeline, steps: [command.map(utf8)] });
}

const requests: Record<string, ClientRequest> = {
  'put "color" = "blue"': {
    kind: "put",
    stamp: NO_SESSION,
    key: utf8("color"),
    value: utf8("blue"),
    condition: "always",
  },
  'put "k" = "v" if absent, as write 300 of session 7, with answers below 298 received': {
    kind: "put",
    stamp: { session: 7, sequence: 300, acknowledgedBelow: 298 },
    key: utf8("k"),
    value: utf8("v"),
    condition: "ifAbsent",
  },
  'putWith "k" = "v" if absent, gone in 10 seconds, answering with what was there': {
    kind: "putWith",
    stamp: NO_SESSION,
    key: utf8("k"),
    value: utf8("v"),
    condition: "ifAbsent",
    expiry: "after",
    expiryMs: 10_000,
    answersOld: true,
  },
  'expire "k" at the end of 2026, if that is earlier': {
    kind: "expire",
    stamp: NO_SESSION,
    key: utf8("k"),
    expiry: "at",
    expiryMs: Date.UTC(2027, 0),
    condition: { ...ANY_DEADLINE, ifEarlier: true },
    answersOld: false,
  },
  'delete "color"': { kind: "delete", stamp: NO_SESSION, key: utf8("color") },
  'increment "hits" by -1': { kind: "increment", stamp: NO_SESSION, key: utf8("hits"), delta: -1n },
  'compareAndSet "k" from "a" to none': {
    kind: "compareAndSet",
    stamp: NO_SESSION,
    key: utf8("k"),
    expected: utf8("a"),
    value: undefined,
  },
  "batch of a=1, b=2": {
    kind: "batch",
    stamp: NO_SESSION,
    entries: [
      { key: utf8("a"), value: utf8("1") },
      { key: utf8("b"), value: utf8("2") },
    ],
  },
  "clear shard 3 of keyspace 3": {
    kind: "clear",
    stamp: NO_SESSION,
    shard: shardId(3),
    keyspace: keyspaceId(3),
  },
  "call of APPEND k v": {
    kind: "call",
    stamp: NO_SESSION,
    key: utf8("k"),
    commands: pipelineOf("APPEND", "k", "v"),
    protocolVersion: 2,
  },
  "query of GETBIT k 0": {
    kind: "query",
    key: utf8("k"),
    commands: pipelineOf("GETBIT", "k", "0"),
    protocolVersion: 3,
    consistency: "linearizable",
  },
  "openSession on shard 3": { kind: "openSession", shard: shardId(3) },
  'get "color", linearizable': { kind: "get", key: utf8("color"), consistency: "linearizable" },
  'get "color" of keyspace 3': {
    kind: "get",
    key: utf8("color"),
    consistency: "linearizable",
    keyspace: keyspaceId(3),
  },
  "createKeyspace jobs, colocated": {
    kind: "createKeyspace",
    name: "jobs",
    mode: "raft",
    colocated: true,
    token: 5,
    forwarded: false,
  },
  "createKeyspace orders": {
    kind: "createKeyspace",
    name: "orders",
    mode: "raft",
    token: 5,
    forwarded: false,
  },
  "createKeyspace sessions, leaderless": {
    kind: "createKeyspace",
    name: "sessions",
    mode: "quorum",
    quorum: { read: "one", write: "quorum", conflicts: "lww" },
    token: 5,
    forwarded: false,
  },
  'put "color" = "blue" in the leaderless keyspace 3, acknowledged by all replicas': {
    kind: "put",
    stamp: NO_SESSION,
    key: utf8("color"),
    value: utf8("blue"),
    condition: "always",
    keyspace: keyspaceId(3),
    quorum: { level: "all", context: undefined },
  },
  "limitKeyspace: the default keyspace evicts above 1 GiB": {
    kind: "limitKeyspace",
    id: undefined,
    bytes: 2 ** 30,
    whenFull: "evict",
    forwarded: false,
  },
  "setRedelivery: keyspace 3 redelivers": {
    kind: "setRedelivery",
    id: keyspaceId(3),
    isOn: true,
    forwarded: false,
  },
  "changeKeyspace 3: reads ask one replica": {
    kind: "changeKeyspace",
    id: keyspaceId(3),
    read: "one",
    write: "quorum",
    forwarded: false,
  },
  'get "color" of the leaderless keyspace 3, with a clock': {
    kind: "get",
    key: utf8("color"),
    consistency: "quorum",
    keyspace: keyspaceId(3),
    clock: 1_700_000_000_000 * 2048,
  } as ClientRequest,
  'put "color" = "blue" to the leaderless keyspace 3, with a clock and a limit': {
    kind: "put",
    stamp: NO_SESSION,
    key: utf8("color"),
    value: utf8("blue"),
    condition: "always",
    keyspace: keyspaceId(3),
    clock: 1_700_000_000_000 * 2048,
    timestampLimit: 1_700_000_001_000 * 2048,
  },
  "repair shard 3": { kind: "repair", shard: shardId(3), sinceMs: undefined },
  "dropKeyspace 3": { kind: "dropKeyspace", id: keyspaceId(3), forwarded: false },
  listKeyspaces: { kind: "listKeyspaces", consistency: "linearizable", forwarded: false },
  'explain "color", linearizable': { kind: "explain", key: utf8("color"), consistency: "linearizable" },
  'exists "color", stale': { kind: "exists", key: utf8("color"), consistency: "stale" },
  'getWithRevision "k"': { kind: "getWithRevision", key: utf8("k"), consistency: "linearizable" },
  'transaction: delete "k" at revision 5, or else get it': {
    kind: "transaction",
    stamp: NO_SESSION,
    key: utf8("k"),
    compare: [{ kind: "revision", key: utf8("k"), revisions: [5] }],
    success: [{ kind: "delete", key: utf8("k") }],
    failure: [{ kind: "get", key: utf8("k") }],
  },
  'ttl of "color": how long is left': {
    kind: "ttl",
    key: utf8("color"),
    form: "left",
    consistency: "linearizable",
  },
  'scan from "user:" to "user;", 100 entries': {
    kind: "scan",
    start: utf8("user:"),
    end: utf8("user;"),
    limit: 100,
    keysOnly: false,
    consistency: "linearizable",
    shard: undefined,
  },
  "openSnapshot of shard 3 for 30 s": {
    kind: "openSnapshot",
    shard: shardId(3),
    leaseMs: 30_000,
    consistency: "linearizable",
  },
  "count of the shards 0 to 3, exact": {
    kind: "count",
    shard: shardId(0),
    shardEnd: shardId(4),
    isExact: true,
    consistency: "linearizable",
  },
  "closeSnapshot 9": { kind: "closeSnapshot", snapshot: 9 },
  ping: { kind: "ping" },
  topology: ASK_TOPOLOGY,
  "topology, if it is not the one of view 7, and its changes from now on": {
    kind: "topology",
    known: 7,
    subscribe: true,
  },
  "status of the cluster": { kind: "status", scope: "cluster" },
  "changeMember: replace n2 with n4": {
    kind: "changeMember",
    action: "replace",
    node: N2,
    successor: nodeId("n4"),
    forwarded: false,
  },
  "changeReplica: n4 gets a vote in shard 3": {
    kind: "changeReplica",
    action: "promote",
    node: nodeId("n4"),
    shard: shardId(3),
    forwarded: false,
  },
  "join of n4, in zone a": {
    kind: "join",
    node: nodeId("n4"),
    incarnation: "5eed",
    address: "10.0.0.4:7001",
    labels: { zone: "a" },
    forwarded: false,
    program: { version: "0.10.0", featureLevel: 10 },
  },
  "rebalance: what would be done": { kind: "rebalance", dryRun: true, forwarded: false },
  "transferLeader of shard 3 to n2": {
    kind: "transferLeader",
    to: N2,
    shard: shardId(3),
    forwarded: false,
  },
  "redisClients of n2: the message hi to the channel news": {
    kind: "redisClients",
    node: N2,
    subject: "publish",
    name: utf8("news"),
    content: utf8("hi"),
  },
  "authenticate as app": { kind: "authenticate", user: "app", password: utf8("pw") },
  "changeUser app: on, and may run GET": {
    kind: "changeUser",
    user: "app",
    rules: ["on", "+get"],
    forwarded: false,
  },
  listUsers: { kind: "listUsers" },
  createToken: { kind: "createToken", forwarded: false },
  splitGroup: { kind: "splitGroup", at: shardId(32), isForced: false, forwarded: false },
  previewSplit: { kind: "previewSplit", at: shardId(32), isLocal: false },
  "lockAndRun without pieces": {
    kind: "lockAndRun",
    shard: shardId(0),
    end: 8,
    id: { generation: 9, number: 1 },
    nowMs: 5,
    wallMs: 5,
    revision: 2,
    seed: 7,
    bytesMax: 1000,
    pieces: [],
  },
  activity: { kind: "activity", subject: "busiest", user: "ada" },
  "maintainDisk: scrub n2": { kind: "maintainDisk", node: N2, action: "scrub" },
  "compareShard: read shard 3": {
    kind: "compareShard",
    action: "read",
    shard: shardId(3),
    token: 9,
    index: 20,
  },
  setReplicas: { kind: "setReplicas", replicas: 5, dryRun: false, forwarded: false },
  setAutoSplit: { kind: "setAutoSplit", isOn: false, forwarded: false },
  changeRestore: { kind: "changeRestore", action: "abandon", token: 0, catalog: undefined, forwarded: false },
  restoreData: {
    kind: "restoreData",
    stamp: NO_SESSION,
    shard: shardId(3),
    epoch: 1,
    step: "replay",
    position: 9,
    data: Uint8Array.of(5, 3, 0),
  },
  changeIndexes: {
    kind: "changeIndexes",
    change: { token: "t", action: "drop", index: "i", args: [] },
    forwarded: false,
  },
  search: {
    kind: "search",
    shard: shardId(0),
    shardEnd: shardId(4),
    index: "i",
    prefixes: [Uint8Array.of(0x6b)],
    token: "t",
    sequence: 1,
    task: new Uint8Array(),
    from: 0,
    count: 10,
    withContent: true,
    consistency: "linearizable",
  },
  changeFunctions: {
    kind: "changeFunctions",
    change: { token: "t", action: "flush", libraries: [] },
    forwarded: false,
  },
  readFunctions: { kind: "readFunctions", node: nodeId("n1"), version: "t", forwarded: false },
  openBackup: { kind: "openBackup", shard: shardId(0), stream: 9, forwarded: false },
  readBackup: { kind: "readBackup", node: N1, stream: 9, part: 0 },
  readRecords: {
    kind: "readRecords",
    shard: shardId(3),
    id: keyspaceId(2),
    after: undefined,
    forwarded: false,
  },
  openMoment: { kind: "openMoment", isBackup: false, forwarded: false },
  holdGroup: { kind: "holdGroup", shard: shardId(0), end: 4, moment: 9, user: "u", forwarded: true },
  keepMoment: { kind: "keepMoment", node: N1, moment: 9, action: "renew" },
  readMoment: {
    kind: "readMoment",
    node: N1,
    moment: 9,
    id: undefined,
    prefix: utf8("k"),
    from: { shard: shardId(3), key: utf8("k"), page: undefined },
  },
  streamMoment: { kind: "streamMoment", node: N1, moment: 9, shard: shardId(0), stream: 5 },
  readCatalog: { kind: "readCatalog", known: 5, forwarded: false },
  'watchStart of the prefix "k"': {
    kind: "watchStart",
    shard: shardId(0),
    key: utf8("k"),
    isPrefix: true,
    cursor: undefined,
  },
  'changes of the prefix "k"': {
    kind: "changes",
    history: "0-a",
    from: { shards: shardRange(0, 4), index: 9, offset: 0 },
    filters: [{ key: utf8("k"), isPrefix: true }],
    waitMs: 1000,
    isFallback: false,
  },
  "coordinated batch of a=1, b=2": coordinated({
    kind: "batch",
    stamp: NO_SESSION,
    entries: [
      { key: utf8("a"), value: utf8("1") },
      { key: utf8("b"), value: utf8("2") },
    ],
  } as const),
  'lockKeys: "k" in shard 3': {
    kind: "lockKeys",
    shard: shardId(3),
    id: { generation: 9, number: 1 },
    needs: [{ kind: "key", shard: shardId(3), keyspace: undefined, key: utf8("k"), tokens: [] }],
  },
  "readKeys: all keys of shard 3": {
    kind: "readKeys",
    shard: shardId(3),
    needs: [{ kind: "shard", shard: shardId(3), keyspace: undefined }],
  },
  "finishBatch: abort in shard 3": {
    kind: "finishBatch",
    shard: shardId(3),
    id: { generation: 9, number: 1 },
    shards: [shardId(3)],
    commitMs: 0,
    isStrict: true,
    mutations: new Uint8Array(),
    waits: [],
  },
  recordBackup: { kind: "recordBackup", timeMs: 1000, forwarded: false },
  changeRequirement: { kind: "changeRequirement", name: "tls", isRequired: false, forwarded: false },
  "recover shard 3 without n2": { kind: "recover", lost: [N2], groups: [groupId(4)] },
  "groupLog of the system group, 10 entries": { kind: "groupLog", shard: undefined, limit: 10 },
};

const responses: Record<string, ClientResponse> = {
  'value "blue"': { kind: "value", value: utf8("blue"), ageMs: 0 },
  "value: no such key, from a replica that was current 12 ms ago": {
    kind: "value",
    value: undefined,
    ageMs: 12,
  },
  "boolean true": { kind: "boolean", value: true },
  "integer -1": { kind: "integer", value: -1n },
  "entries a=1, and more": { kind: "entries", entries: [{ key: utf8("a"), value: utf8("1") }], more: true },
  pong: { kind: "pong" },
  "topology of one node and one shard": {
    kind: "topology",
    topology: {
      version: 4,
      view: 7,
      clusterId: "c1",
      nodes: [{ id: N1, address: "10.0.0.1:7001", labels: { zone: "x" }, standing: "member", isUp: true }],
      shards: [{ leader: N1, term: 2, replicas: [N1], copies: [] }],
    },
  },
  unchanged: { kind: "unchanged" },
  "counted 9 keys in the shards below 2, and paused": {
    kind: "counted",
    next: shardId(2),
    state: "paused",
    keys: 9,
    expiring: 1,
    bytes: 200,
  },
  "snapshot 9 at n1": { kind: "snapshot", snapshot: 9, node: N1, address: "10.0.0.1:7001" },
  'siblings: "red" and "blue"': {
    kind: "siblings",
    values: [utf8("red"), utf8("blue")],
    context: utf8("abc"),
  },
  'changes: "k" was set to "v"': {
    kind: "changes",
    history: "0-a",
    next: { shards: shardRange(0, 4), index: 10, offset: 0 },
    completeMs: 1000,
    isCut: false,
    cursor: undefined,
    body: Uint8Array.fromHex("8900090105416b6373657400417600"),
  },
  "keyspaces: orders": {
    kind: "keyspaces",
    keyspaces: [{ id: keyspaceId(3), name: "orders", mode: "raft" }],
  },
  "error NOT_LEADER, with a hint": {
    kind: "error",
    error: "NOT_LEADER",
    message: "n2 leads shard 3",
    leader: { node: N2, address: "10.0.0.2:7001" },
  },
};

const settings = { shards: 4, replicas: 3, virtualNodes: 150 };
const hello = {
  node: N1,
  clusterId: "",
  incarnation: "5eed",
  members: [N1, N2],
  settings,
  address: "10.0.0.1:7001",
  labels: {},
  leaseMs: 0,
  promiseMs: 0,
  program: { version: "0.10.0", featureLevel: 10, stepMib: 17 },
};
const reports = [{ shard: 2, term: 5, index: 40, voters: [N1, N2], outgoing: [], learners: [] }];
const bundle: [number, GroupMessage][] = [
  [
    0,
    { kind: "heartbeat", from: N1, to: N2, term: term(2), commit: logIndex(9), readRound: 1, quiesce: false },
  ],
  [
    3,
    {
      kind: "append",
      from: N1,
      to: N2,
      term: term(2),
      prevIndex: logIndex(41),
      prevTerm: term(1),
      commit: logIndex(41),
      entries: [{ index: logIndex(42), term: term(2), kind: "noop", data: new Uint8Array(0) }],
    },
  ],
];

const between = { from: N1, to: N2 };
const N3 = nodeId("n3");
const gossip: Record<string, GossipMessage> = {
  "gossip: ping 7, n3 is suspected": {
    kind: "ping",
    ...between,
    incarnation: 0,
    sequence: 7,
    members: [{ node: N3, state: "suspect", incarnation: 2, suspectedBy: [N1, N2] }],
    loads: [],
    leaders: [],
  },
  "gossip: pingRequest 300 about n3": {
    kind: "pingRequest",
    ...between,
    incarnation: 2,
    sequence: 300,
    target: N3,
    members: [],
    loads: [],
    leaders: [],
  },
  "gossip: sync with a load and a leader": {
    kind: "sync",
    ...between,
    incarnation: 1,
    ask: true,
    members: [],
    loads: [
      {
        node: N1,
        incarnation: 1,
        version: 9,
        load: {
          shards: 8,
          leaders: 3,
          dataBytes: 1_048_576,
          requestsPerSecond: 100,
          disk: "ok",
          startedAtMs: 1_700_000_000_000,
          version: "0.1.0",
        },
      },
    ],
    leaders: [{ shard: shardId(5), term: term(12), leader: N2 }],
  },
};

const others: Record<string, Uint8Array> = {
  "error UNAVAILABLE with the reason blocked": written((writer) =>
    encodeResponse(writer, errorWithReason("blocked", "busy"), ID),
  ),
  "client preamble": encodePreamble("client"),
  "peer preamble": encodePreamble("peer"),
  "preamble accepted": encodePreambleReply(undefined, 4),
  "preamble refused": encodePreambleReply("UNSUPPORTED_VERSION", 0, "this node speaks only version 4."),
  "hello of n1": written((writer) => encodeHello(writer, hello)),
  "raft: group 0 heartbeat, and group 3 append of one entry": written((writer) => {
    const mark = beginBundle(writer);
    for (const [group, message] of bundle) appendMessage(writer, groupId(group), message);
    endBundle(writer, mark);
  }),
  "report: shard 2 has n1 and n2": written((writer) => encodeReports(writer, reports)),
  'get "k" for the user app, forwarded': written((writer) => {
    const get = { kind: "get", key: utf8("k"), consistency: "linearizable" } as const;
    encodeRequest(writer, { ...get, caller: { user: "app", isCommand: true } }, ID, FLAG_FORWARDED);
  }),
  "peer ping": written((writer) => encodePeerPing(writer, 0)),
  "challenge, with the proof for another one": written((writer) =>
    encodeChallenge(writer, { challenge: "5eed", proof: "c0de" }),
  ),
  "probe 7 for the groups 1 and 33": written((writer) => encodeProbe(writer, 7, [1, 33].map(groupId))),
  "terms: 5 in the first group, and no replica of the second": written((writer) =>
    encodeTerms(writer, 7, [5, 0].map(term)),
  ),
  "peer pong": written((writer) => encodePeerPong(writer, 0, 1_700_000_000_000)),
};

describe("examples", () => {
  for (const [title, request] of Object.entries(requests)) {
    test(title, () => {
      expect(hex(written((writer) => encodeRequest(writer, request, ID)))).toBe(examples.get(title)!);
      expect(decodeRequest(frameOfHex(examples.get(title)!))).toEqual(request);
    });
  }
  for (const [title, response] of Object.entries(responses)) {
    test(title, () => {
      expect(hex(written((writer) => encodeResponse(writer, response, ID)))).toBe(examples.get(title)!);
      expect(decodeResponse(frameOfHex(examples.get(title)!))).toEqual(response);
    });
  }
  for (const [title, message] of Object.entries(gossip)) {
    test(title, () => {
      expect(hex(written((writer) => encodeGossip(writer, message)))).toBe(examples.get(title)!);
      expect(decodeGossip(frameOfHex(examples.get(title)!), N1, N2)).toEqual(message);
    });
  }
  for (const [title, bytes] of Object.entries(others)) {
    test(title, () => expect(hex(bytes)).toBe(examples.get(title)!));
  }

  test("of preambles, the hello and the bundle can be decoded", () => {
    const bytes = (title: string) => new Uint8Array(Buffer.from(examples.get(title)!, "hex"));
    expect(parsePreamble(bytes("client preamble"), 0)).toMatchObject({ role: "client", low: 4, high: 4 });
    expect(parsePreamble(bytes("peer preamble"), 0)).toMatchObject({ role: "peer" });
    expect(parsePreambleReply(bytes("preamble accepted"), 0)).toMatchObject({ error: undefined, version: 4 });
    expect(parsePreambleReply(bytes("preamble refused"), 0)).toMatchObject({ error: "UNSUPPORTED_VERSION" });
    expect(decodeHello(frameOfHex(examples.get("hello of n1")!))).toEqual(hello);
    expect(decodeReports(frameOfHex(examples.get("report: shard 2 has n1 and n2")!))).toEqual(reports);
    const read: [number, GroupMessage][] = [];
    const frame = frameOfHex(examples.get("raft: group 0 heartbeat, and group 3 append of one entry")!);
    decodeBundle(frame, N1, N2, (group, message) => read.push([group, message]));
    expect(read).toEqual(bundle);
  });

  test("are all checked here, and every array body has one", () => {
    expect([...examples.keys()].sort()).toEqual(
      [requests, responses, gossip, others].flatMap((known) => Object.keys(known)).sort(),
    );
    const shown = new Set([...Object.values(requests), ...Object.values(responses)].map(({ kind }) => kind));
    const maps = ["nodeStatus", "clusterStatus", "groupLog", "explanation", "joined", "placement"];
    const all = [...Object.keys(REQUEST_TYPES), ...Object.keys(RESPONSE_TYPES)];
    expect(all.filter((kind) => !shown.has(kind as never) && !maps.includes(kind))).toEqual([]);
  });
});

describe("tables", () => {
  const numbered = (rows: string[][]) =>
    Object.fromEntries(rows.map(([number, name]) => [name!, Number(number)]));

  test("types", () => {
    expect(numbered(table("type", "request"))).toEqual({ ...REQUEST_TYPES });
    expect(numbered(table("type", "response"))).toEqual({ ...RESPONSE_TYPES });
    expect(numbered(table("type", "frame"))).toEqual({ ...PEER_TYPES });
    // A forwarded request shares its connection with the other frames.
    const types = [REQUEST_TYPES, RESPONSE_TYPES, PEER_TYPES].flatMap((each) => Object.values(each));
    expect(new Set(types).size).toBe(types.length);
  });

  test("reasons of errors", () => {
    expect(table("number", "reason").map((row) => row.slice(0, 5))).toEqual(
      Object.entries(REASONS).map(([name, row]) => [
        `${row.number}`,
        name,
        row.error,
        ...("place" in row ? [row.place, `\`"${row.text}"\``] : ["", ""]),
      ]),
    );
  });

  test("kinds of Raft messages", () => {
    const anyMessage = {
      from: N1,
      to: N2,
      term: term(1),
      preVote: false,
      lastIndex: logIndex(0),
      lastTerm: term(0),
      transfer: false,
      granted: false,
      prevIndex: logIndex(0),
      prevTerm: term(0),
      commit: logIndex(0),
      entries: [],
      accepted: false,
      index: logIndex(0),
      hintIndex: logIndex(0),
      hintTerm: term(0),
      readRound: 0,
      quiesce: false,
      stream: 0,
      part: 0,
      last: false,
      digest: 0,
      data: new Uint8Array(0),
      next: 0,
      refused: false,
    };
    for (const [number, kind] of table("kind", "message")) {
      const bytes = written((writer) =>
        appendMessage(writer, groupId(0), { ...anyMessage, kind } as GroupMessage),
      );
      expect(`${kind} ${bytes[2]}`).toBe(`${kind} ${number}`);
    }
    expect(table("kind", "message")).toHaveLength(10);
  });

  test("kinds of gossip messages", () => {
    const anyMessage = {
      ...between,
      incarnation: 0,
      sequence: 0,
      target: N3,
      ask: false,
      members: [],
      loads: [],
      leaders: [],
    };
    for (const [number, kind] of table("kind", "gossip")) {
      const bytes = written((writer) => encodeGossip(writer, { ...anyMessage, kind } as GossipMessage));
      expect(`${kind} ${frameOf(bytes).body[1]}`).toBe(`${kind} ${number}`);
    }
    expect(table("kind", "gossip")).toHaveLength(5);
  });

  test("errors", () => {
    const stated = table("number", "name").map(([code, name, retryable, outcome]) => [
      name,
      { code: Number(code), retryable: retryable === "yes", outcome },
    ]);
    expect(Object.fromEntries(stated)).toEqual(ERRORS);
  });

  test("limits", () => {
    const stated = table("limit", "value").map(([name, value]) => [name, Number(value)]);
    expect(Object.fromEntries(stated)).toEqual({ ...limits });
  });

  test("slots", () => {
    const rows = table("key", "slot");
    expect(rows.length).toBeGreaterThan(3);
    for (const [key, slot] of rows) expect(slotOf(utf8(key!.slice(1, -1)))).toBe(Number(slot));
  });
});
