/**
 * Well-formed calls of every client method. The type checker demands an entry in one of the two tables for
 * each new method.
 */
import { expect } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import type { AsyncMethodName } from "../../src/client/checked-methods.ts";
import type { Client, Lock, Watcher } from "../../src/client/client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { EXPIRES_AT_MS, isLive, type KeyState, type KeyspaceKind, RAFT_KINDS, VALUE } from "./key-states.ts";

type MethodName = AsyncMethodName<Client>;

/** What `getText` and `expiresAt` return for a key. */
export type Stored = readonly [value: string | undefined, expiresAtMs: number | undefined];

export interface KeySample<Args = readonly unknown[]> {
  readonly args: Args;
  readonly result: unknown;
  /** The key after the call. Default: unchanged. */
  readonly stored?: Stored;
  /** The keyspaces that support the call. The others refuse it. Default: all. */
  readonly kinds?: readonly KeyspaceKind[];
}

const NEVER = Number.POSITIVE_INFINITY;
const LATER_MS = EXPIRES_AT_MS + 1000;
const ABSENT: Stored = [undefined, undefined];
const WITH_EXPIRE = [...RAFT_KINDS, "lww"] as const;
const WITH_PUT = [...WITH_EXPIRE, "siblings"] as const;

export function storedIn(state: KeyState): Stored {
  return isLive(state) ? [VALUE, state === "expiring" ? EXPIRES_AT_MS : NEVER] : ABSENT;
}

/** The calls on `key`, with their results if the key is in `state`. */
export function keySamples(key: string, state: KeyState) {
  const live = isLive(state);
  const before = storedIn(state);
  const [text, expiresAtMs] = before;
  const bytes = live ? utf8(VALUE) : undefined;
  const entries = live ? [{ key: utf8(key), value: bytes }] : [];
  const written: Stored = ["8", NEVER];
  const overwrite = { stored: written, kinds: WITH_PUT };
  const conditional = (holds: boolean, stored = written) => ({
    result: holds,
    stored: holds ? stored : before,
    kinds: RAFT_KINDS,
  });
  return {
    get: [{ args: [key], result: bytes }],
    getText: [
      { args: [key], result: text },
      { args: [key, { consistency: "linearizable" }], result: text, kinds: RAFT_KINDS },
    ],
    getMany: [{ args: [[key, key]], result: [bytes, bytes] }],
    getSiblings: [
      {
        args: [key],
        result: { values: live ? [bytes] : [], context: expect.any(Uint8Array) },
        kinds: ["siblings"],
      },
    ],
    exists: [{ args: [key], result: live }],
    ttl: [
      {
        args: [key],
        result: state === "expiring" ? expect.closeTo(EXPIRES_AT_MS - Date.now(), -7) : expiresAtMs,
      },
    ],
    expiresAt: [{ args: [key], result: expiresAtMs }],
    explain: [{ args: [key], result: expect.objectContaining({ valueBytes: live ? VALUE.length : null }) }],
    watch: [
      {
        args: [{ key, initial: true, signal: new AbortController().signal }],
        result: entries,
        kinds: RAFT_KINDS,
      },
      { args: [{ prefix: key, initial: true }], result: entries, kinds: RAFT_KINDS },
    ],
    scan: [
      { args: [{ prefix: key, limit: 5 }], result: entries },
      {
        args: [{ start: key, end: `${key}~`, keysOnly: true }],
        result: entries.map((entry) => ({ ...entry, value: utf8("") })),
      },
      { args: [{ prefix: key, snapshot: { leaseMs: 60_000 } }], result: entries, kinds: RAFT_KINDS },
    ],
    put: [
      { args: [key, "8"], result: true, ...overwrite },
      { args: [key, "8", { consistency: "all" }], result: true, stored: written, kinds: ["lww", "siblings"] },
      { args: [key, "8", { expiresAtMs: LATER_MS }], result: true, stored: ["8", LATER_MS], kinds: WITH_PUT },
      { args: [key, "8", { keepTtl: true }], ...conditional(true, ["8", expiresAtMs ?? NEVER]) },
      { args: [key, "8", { condition: "ifAbsent" }], ...conditional(!live) },
      { args: [key, "8", { condition: "ifPresent" }], ...conditional(live) },
    ],
    batch: [
      { args: [[[key, "8"]]], result: undefined, ...overwrite },
      {
        args: [
          [
            [key, "8"],
            [`~${key}`, "9"],
          ],
          { atomic: true },
        ],
        result: undefined,
        stored: written,
        kinds: RAFT_KINDS,
      },
    ],
    putMany: [
      {
        args: [
          [
            [key, "9"],
            [key, "8"],
          ],
        ],
        result: undefined,
        ...overwrite,
      },
    ],
    compareAndSet: [
      { args: [key, VALUE, "8"], ...conditional(live) },
      { args: [key, undefined, "8"], ...conditional(!live) },
      { args: [key, VALUE, undefined], ...conditional(live, ABSENT) },
    ],
    compareAndRun: [
      {
        args: [
          {
            compare: [{ key, value: VALUE }],
            success: [{ put: key, value: "8", keepTtl: true }],
            failure: [{ get: key }],
          },
        ],
        ...conditional(live, ["8", expiresAtMs]),
        result: live
          ? { succeeded: true, revision: expect.any(Number), results: [{ kind: "put" }] }
          : { succeeded: false, revision: 0, results: [{ kind: "get", value: undefined, revision: 0 }] },
      },
      {
        args: [
          {
            compare: [
              { key, revision: 0 },
              { key, exists: false },
            ],
            failure: [{ delete: key }],
          },
        ],
        ...conditional(live, ABSENT),
        result: expect.objectContaining({ succeeded: !live }),
      },
    ],
    transaction: [
      {
        args: [
          async (tx) => {
            const old = await tx.getText(key);
            tx.put(key, "8", { expiresAtMs: LATER_MS });
            return old;
          },
          { attemptsMax: 32 },
        ],
        ...conditional(true, ["8", LATER_MS]),
        result: text,
      },
    ],
    increment: [
      {
        args: [key, 2],
        result: live ? 9n : 2n,
        stored: [live ? "9" : "2", expiresAtMs ?? NEVER],
        kinds: [...RAFT_KINDS, "counter"],
      },
    ],
    expire: [
      { args: [key, { expiresAtMs: LATER_MS }], ...conditional(live, [VALUE, LATER_MS]), kinds: WITH_EXPIRE },
      { args: [key, { expiresAtMs: 0 }], ...conditional(live, ABSENT), kinds: WITH_EXPIRE },
    ],
    persist: [{ args: [key], ...conditional(state === "expiring", [VALUE, NEVER]), kinds: WITH_EXPIRE }],
    delete: [{ args: [key], result: live, stored: ABSENT }],
    deleteMany: [{ args: [[key, key]], result: Number(live), stored: ABSENT }],
  } satisfies { [Name in MethodName]?: KeySample<Parameters<Client[Name]>>[] };
}

type ClusterSamples = {
  [Name in Exclude<MethodName, keyof ReturnType<typeof keySamples>>]: Parameters<Client[Name]>;
};

/**
 * The arguments of the methods that take no key. `address` is that of the node n1. No call changes the
 * members of the cluster.
 */
export function clusterSamples(address: string): ClusterSamples {
  const stranger = nodeId("stranger");
  return {
    keyspace: ["sample"],
    createKeyspace: ["sample", { mode: "quorum", read: "one", write: 1, conflicts: "lww", sloppy: false }],
    listKeyspaces: [],
    changeKeyspace: ["sample", { read: "all", write: "quorum" }],
    setRedelivery: ["7", true],
    limitKeyspace: ["7", { bytes: 2 ** 40, whenFull: "evict" }],
    keyspaceUsage: [],
    dropKeyspace: ["sample"],
    setUser: ["sample", ["on", "~sample:*"]],
    deleteUser: ["sample"],
    listUsers: [],
    createToken: [],
    setRequirement: ["tls", false],
    command: [["SADD", "sample", 1], { signal: new AbortController().signal }],
    commandBytes: [["SMEMBERS", "sample"]],
    lock: ["sample", { ttlMs: 60_000, signal: new AbortController().signal }],
    tryLock: ["sample", { ttlMs: 60_000 }],
    ping: [address],
    topology: [],
    status: [{ scope: "node", address }],
    groupLog: [{ shard: 0, address, limit: 5 }],
    drainNode: [stranger],
    undrainNode: ["n1"],
    removeNode: [stranger],
    replaceNode: [stranger, "n1"],
    addReplica: ["n1", { shard: 0 }],
    promoteReplica: ["n1", { shard: 0 }],
    demoteReplica: [stranger, { shard: 0 }],
    removeReplica: [stranger, { shard: 0 }],
    setReplicas: [3, { dryRun: true }],
    setAutoSplit: [true],
    splitGroup: [0],
    previewSplit: [0],
    rebalance: [{ dryRun: true }],
    repair: [{ shard: 0, onProgress: () => undefined }],
    join: [{ node: nodeId("n1"), incarnation: "sample", address, labels: { zone: "a" } }],
    transferLeader: ["n1", { shard: 0, address }],
    recover: [address, [stranger], [1]],
  };
}

/**
 * Calls a method as a program without types does, and collects the entries of a scan or a watch. A
 * synchronous exception stays synchronous.
 */
export function invoke(client: Client, method: string, args: readonly unknown[]): Promise<unknown> {
  const result = Reflect.apply(client[method as MethodName], client, args);
  if (method === "watch") return currentKeysOf(result);
  // Other calls wait for the same lock.
  if (method === "lock" || method === "tryLock") return result.then((lock?: Lock) => lock?.release());
  return Symbol.asyncIterator in result ? Array.fromAsync(result) : result;
}

async function currentKeysOf(watcher: Watcher): Promise<unknown[]> {
  await watcher.ready;
  const entries = [];
  // Only a watch with `initial` begins with keys. Their groups have the index 0 in its first token.
  if (!/\.\d+-0-0\./.test(watcher.token!)) watcher.close();
  for await (const { kind, key, value } of watcher) {
    if (kind === "ready") break;
    entries.push({ key, value });
  }
  return entries;
}
