/**
 * Valid requests of the binary protocol, with the permissions that they need. A new kind of request does not
 * compile without a row.
 */

import type { KeyComparison, KeyOperation } from "../../protocol/client/transaction-messages.ts";
import { type KeyspaceId, nodeId, shardId } from "../../protocol/ids.ts";
import { ANY_DEADLINE, ASK_TOPOLOGY, type ClientRequest, NO_SESSION } from "../../protocol/messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import { prefixEnd, utf8 } from "../../src/lib/bytes.ts";
import type { KeyUse } from "../../src/security/permissions.ts";

export interface RequestSample<Request = ClientRequest> {
  readonly request: Request;
  /** The command that a user needs; `undefined`: none. */
  readonly command?: string;
  /** A second command that the user needs. */
  readonly alsoNeeds?: string;
  /** The access that the key needs. `all`: write access to every key. */
  readonly keyUse?: KeyUse | "all";
  readonly needsAllKeyspaces?: true;
  /** Only nodes may send the request. */
  readonly isInternal?: true;
  /** Only a user without limits may send the request. */
  readonly needsAll?: true;
}

type Samples = {
  readonly [Kind in ClientRequest["kind"]]: readonly RequestSample<
    Omit<Extract<ClientRequest, { kind: Kind }>, "kind">
  >[];
};

export interface RequestNames {
  readonly key: Uint8Array;
  readonly keyspace: KeyspaceId | undefined;
  /** The address of the node n1. */
  readonly address: string;
  /** The keyspace to create, change or drop. */
  readonly managed: { readonly id: KeyspaceId; readonly name: string };
}

const BACKUP = { command: "manage|backup", keyUse: "all", needsAllKeyspaces: true } as const;

/** No sample changes the members: each names an unknown node, or joins under an id that is taken. */
export function requestSamples({ key, keyspace, managed, address }: RequestNames): readonly RequestSample[] {
  const [value, shard, node, forwarded] = [utf8("7"), shardId(0), nodeId("absent"), false];
  const consistency = "linearizable";
  const read = { keyspace, key, consistency } as const;
  const write = { keyspace, key, stamp: NO_SESSION };
  const put = { ...write, value, condition: "always" } as const;
  const expiry = { expiry: "after", expiryMs: 1_000_000 } as const;
  const expire = { ...write, ...expiry, condition: ANY_DEADLINE };
  const scan = {
    keyspace,
    start: key,
    end: prefixEnd(key),
    limit: 10,
    consistency,
    shard: undefined,
  } as const;
  const call = { commands: value, protocolVersion: 2 } as const;
  const absent = { kind: "revision", key, revisions: [0] } as const;
  const get = { kind: "get", key } as const;
  const set = { kind: "put", key, value, ...expiry } as const;
  const transaction = (compare: KeyComparison[], success: KeyOperation[], failure: KeyOperation[]) => ({
    ...write,
    compare,
    success,
    failure,
  });
  const from = { shards: shardRange(0), index: 1, offset: 0 };
  const changes = { history: "", from, waitMs: 0, isFallback: false };
  const samples: Samples = {
    put: [{ request: put, command: "set", keyUse: "write" }],
    putWith: [
      { request: { ...put, ...expiry, answersOld: false }, command: "set", keyUse: "write" },
      { request: { ...put, ...expiry, answersOld: true }, command: "set", keyUse: "both" },
    ],
    expire: [
      { request: { ...expire, answersOld: false }, command: "pexpire", keyUse: "write" },
      { request: { ...expire, answersOld: true }, command: "getex", keyUse: "both" },
    ],
    delete: [{ request: write, command: "del", keyUse: "write" }],
    increment: [{ request: { ...write, delta: 1n }, command: "incrby", keyUse: "both" }],
    compareAndSet: [{ request: { ...write, expected: value, value }, command: "cas", keyUse: "both" }],
    transaction: [
      { request: transaction([absent], [get], []), command: "get", keyUse: "read" },
      { request: transaction([absent], [], []), command: "get", keyUse: "read" },
      { request: transaction([{ kind: "value", key, value }], [], []), command: "get", keyUse: "read" },
      { request: transaction([absent], [], [set]), command: "set", keyUse: "write" },
      { request: transaction([], [{ kind: "delete", key }], []), command: "del", keyUse: "write" },
      // A list that does not run needs its permissions too.
      { request: transaction([], [], [set]), command: "set", keyUse: "write" },
    ],
    batch: [{ request: { ...write, entries: [{ key, value }] }, command: "mset", keyUse: "write" }],
    clear: [{ request: { ...write, shard }, command: "flushdb", keyUse: "all" }],
    call: [{ request: { ...write, ...call }, isInternal: true }],
    query: [{ request: { ...read, ...call }, isInternal: true }],
    openSession: [{ request: { shard } }],
    get: [{ request: read, command: "get", keyUse: "read" }],
    getWithRevision: [{ request: read, command: "get", keyUse: "read" }],
    exists: [{ request: read, command: "exists", keyUse: "some" }],
    ttl: [{ request: { ...read, form: "left" }, command: "pttl", keyUse: "read" }],
    explain: [{ request: read, command: "get", keyUse: "read" }],
    scan: [
      { request: { ...scan, keysOnly: false }, command: "scan", alsoNeeds: "get", keyUse: "read" },
      { request: { ...scan, keysOnly: true }, command: "scan", keyUse: "some" },
    ],
    count: [
      {
        request: { keyspace, shard, shardEnd: shardId(shard + 1), isExact: true, consistency },
        isInternal: true,
      },
    ],
    search: [
      {
        request: {
          keyspace,
          shard,
          shardEnd: shardId(shard + 1),
          index: "none",
          prefixes: [key],
          token: "t",
          sequence: 0,
          task: new Uint8Array(),
          from: 0,
          count: 1,
          withContent: true,
          consistency,
        },
        isInternal: true,
      },
    ],
    openSnapshot: [{ request: { keyspace, shard, leaseMs: 1, consistency }, command: "scan" }],
    watchStart: [
      {
        request: { keyspace, shard, key, isPrefix: false, cursor: undefined },
        command: "get",
        keyUse: "read",
      },
      {
        request: { keyspace, shard, key, isPrefix: true, cursor: utf8("") },
        command: "scan",
        alsoNeeds: "get",
        keyUse: "read",
      },
    ],
    changes: [
      {
        request: { ...changes, keyspace, filters: [{ key, isPrefix: false }] },
        command: "get",
        keyUse: "read",
      },
      {
        request: { ...changes, keyspace, filters: [{ key, isPrefix: true }] },
        command: "scan",
        alsoNeeds: "get",
        keyUse: "read",
      },
      { request: { ...changes, filters: undefined }, ...BACKUP },
    ],
    closeSnapshot: [{ request: { snapshot: 1 } }],
    ping: [{ request: {} }],
    topology: [{ request: ASK_TOPOLOGY }],
    listKeyspaces: [{ request: { consistency, forwarded } }],
    status: [{ request: { scope: "cluster" }, command: "info" }],
    createKeyspace: [
      { request: { name: managed.name, mode: "raft", token: 1, forwarded }, command: "manage|keyspaces" },
    ],
    changeKeyspace: [
      { request: { id: managed.id, read: "one", write: "one", forwarded }, command: "manage|keyspaces" },
    ],
    limitKeyspace: [
      { request: { id: keyspace, bytes: 0, whenFull: "refuse", forwarded }, command: "manage|keyspaces" },
    ],
    setRedelivery: [{ request: { id: keyspace, isOn: false, forwarded }, command: "manage|keyspaces" }],
    dropKeyspace: [{ request: { id: managed.id, forwarded }, command: "manage|keyspaces" }],
    repair: [{ request: { shard, sinceMs: undefined }, command: "manage|replicas" }],
    maintainDisk: [{ request: { node, action: "clearFailure" }, command: "manage|replicas" }],
    changeMember: [
      { request: { action: "drain", node, successor: "", forwarded }, command: "manage|members" },
    ],
    join: [
      {
        request: { node: nodeId("n1"), incarnation: "other", address, labels: {}, forwarded },
        command: "manage|join",
      },
    ],
    changeReplica: [{ request: { action: "add", node, shard, forwarded }, command: "manage|replicas" }],
    setReplicas: [{ request: { replicas: 3, dryRun: false, forwarded }, command: "manage|replicas" }],
    setAutoSplit: [{ request: { isOn: true, forwarded }, command: "manage|replicas" }],
    previewSplit: [{ request: { at: shard, isLocal: true }, command: "manage|replicas" }],
    splitGroup: [{ request: { at: shard, isForced: false, forwarded }, command: "manage|replicas" }],
    rebalance: [{ request: { dryRun: true, forwarded }, command: "manage|replicas" }],
    transferLeader: [{ request: { to: node, shard, forwarded }, command: "manage|replicas" }],
    groupLog: [{ request: { shard, limit: 100 }, command: "manage|replicas" }],
    recover: [{ request: { lost: [node], groups: [] }, command: "manage|recovery" }],
    changeRestore: [
      { request: { action: "abandon", token: 0, catalog: undefined, forwarded }, needsAll: true },
    ],
    restoreData: [
      {
        request: { stamp: NO_SESSION, shard, epoch: 0, step: "check", position: 0, data: value },
        needsAll: true,
      },
    ],
    activity: [{ request: { subject: "busiest", user: undefined }, isInternal: true }],
    compareShard: [{ request: { action: "differs", shard, token: 1, index: 0 }, isInternal: true }],
    redisClients: [{ request: { node, subject: "channels", name: key, content: value }, isInternal: true }],
    changeFunctions: [
      { request: { change: { token: "t", action: "flush", libraries: [] }, forwarded }, isInternal: true },
    ],
    changeIndexes: [
      {
        request: { change: { token: "t", action: "flush", index: "", args: [] }, forwarded },
        isInternal: true,
      },
    ],
    readKeys: [{ request: { shard, needs: [] }, isInternal: true }],
    lockAndRun: [
      {
        request: {
          shard,
          end: 1,
          id: { generation: 1, number: 1 },
          nowMs: 0,
          wallMs: 0,
          revision: 0,
          seed: 0,
          bytesMax: 0,
          pieces: [],
        },
        isInternal: true,
      },
    ],
    lockKeys: [{ request: { shard, id: { generation: 1, number: 1 }, needs: [] }, isInternal: true }],
    finishBatch: [
      {
        request: {
          shard,
          id: { generation: 1, number: 1 },
          shards: [],
          commitMs: 0,
          isStrict: false,
          mutations: new Uint8Array(),
          waits: [],
        },
        isInternal: true,
      },
    ],
    readFunctions: [{ request: { node, version: "", forwarded }, isInternal: true }],
    openBackup: [{ request: { shard, stream: 1, forwarded }, ...BACKUP }],
    readBackup: [{ request: { node, stream: 1, part: undefined }, ...BACKUP }],
    readRecords: [{ request: { shard, id: managed.id, after: key, forwarded }, ...BACKUP }],
    readCatalog: [{ request: { known: undefined, forwarded }, ...BACKUP }],
    recordBackup: [{ request: { timeMs: 1, forwarded }, ...BACKUP }],
    openMoment: [
      { request: { isBackup: false, forwarded }, command: "scan" },
      { request: { isBackup: true, forwarded }, ...BACKUP },
    ],
    holdGroup: [{ request: { shard, end: 1, moment: undefined, user: "", forwarded }, isInternal: true }],
    keepMoment: [{ request: { node: nodeId("n1"), moment: 1, action: "release" } }],
    readMoment: [
      {
        request: { node, moment: 1, id: managed.id, prefix: key, from: { shard, key, page: undefined } },
        command: "scan",
        alsoNeeds: "get",
      },
    ],
    streamMoment: [{ request: { node, moment: 1, shard, stream: 1 }, ...BACKUP }],
    authenticate: [{ request: { user: "default", password: value } }],
    changeUser: [
      { request: { user: "sample", rules: ["off"], forwarded }, command: "acl|setuser" },
      { request: { user: "sample", rules: undefined, forwarded }, command: "acl|deluser" },
      { request: { user: "sample", rules: ["off"], forwarded: true }, isInternal: true },
    ],
    listUsers: [{ request: {}, command: "acl|list" }],
    changeRequirement: [{ request: { name: "tls", isRequired: false, forwarded }, command: "acl|setuser" }],
    createToken: [{ request: { forwarded }, command: "manage|members" }],
  };
  return Object.entries(samples).flatMap(([kind, ofKind]) =>
    ofKind.map((sample) => ({ ...sample, request: { ...sample.request, kind } as ClientRequest })),
  );
}
