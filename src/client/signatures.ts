/**
 * The parameters of each method of `Client`, in order. The type checker demands a row for each method that
 * sends requests.
 */
import { WHEN_FULL } from "../../protocol/client/keyspaces.ts";
import { REPLICAS_MAX, SHARDS_MAX, SNAPSHOT_LEASE_MS_MAX } from "../../protocol/limits.ts";
import {
  ArgumentError,
  callback,
  flag,
  ignoringIndex,
  integer,
  listOf,
  nullable,
  oneOf,
  optional,
  optionsOf,
  type Parser,
  record,
  type Synonyms,
  text,
  typeName,
} from "../lib/arguments.ts";
import {
  address,
  bytes,
  commandArgument,
  consistency,
  entry,
  identifier,
  int64,
  key,
  node,
  quorumLevel,
  signal,
  value,
} from "./argument-types.ts";
import type { ExpiryOptions, PutOptions } from "./expiry.ts";
import type { LockOptions, TryLockOptions } from "./locks/lock.ts";
import type { BatchOptions, CommandOptions, KeyspaceOptions, ReadOptions, WriteOptions } from "./options.ts";
import type { ScanOptions, SnapshotOptions } from "./scan.ts";
import { comparison, conditionalOperations } from "./transactions/compare-and-run.ts";
import type { TransactionOptions } from "./transactions/transaction.ts";

const SYNONYMS: Synonyms = {
  ttlMs: ["ex", "px", "expire", "expires", "expiry", "expiration", "expiresin", "expirein", "ttlseconds"],
  expiresAtMs: ["exat", "pxat", "expireat", "deadline"],
  condition: ["nx", "xx", "ifabsent", "ifpresent", "ifnotexists"],
  consistency: ["level", "quorum", "stale"],
  prefix: ["match", "pattern"],
  start: ["gte", "from"],
  after: ["gt", "cursor"],
  end: ["lt", "lte", "to"],
  limit: ["count"],
};

const LOCK_TTL_MS_MIN = 100;
const LOCK_TTL_MS_MAX = 24 * 60 * 60 * 1000;

const shard = integer(0, SHARDS_MAX - 1);
const expiry = { ttlMs: integer(1), expiresAtMs: integer(0), keepTtl: flag };
const quorumWrite = { consistency: quorumLevel, context: bytes };
const limitFields = optionsOf({ bytes: (value) => value, whenFull: oneOf(...WHEN_FULL) });
/** Only `null` removes a limit. */
const sizeLimit: Parser = (value, name, method) => {
  if (value === null) return null;
  integer(1)(record(value, name, method).bytes, `${name}.bytes`, method);
  return limitFields(value, name, method);
};
const levels = { read: quorumLevel, write: quorumLevel };
const isOn: Parser = (given, name, method) => flag(given ?? undefined, name, method);

const read = { key, options: ignoringIndex(optionsOf<ReadOptions>({ consistency }, SYNONYMS)) };
const command = { args: listOf(commandArgument), options: optionsOf<CommandOptions>({ signal }) };
const replicaChange = { node, options: optionsOf({ shard }) };
const writeOptions = withoutFence(optionsOf<WriteOptions>(quorumWrite, SYNONYMS));
const expiryOptions = optionsOf<ExpiryOptions>(expiry, SYNONYMS);
const putOptions = withoutFence(
  optionsOf<PutOptions & WriteOptions>(
    { condition: nullable(oneOf("always", "ifAbsent", "ifPresent")), ...expiry, ...quorumWrite },
    SYNONYMS,
  ),
);
const snapshotOptions = optionsOf<SnapshotOptions>({
  leaseMs: nullable(integer(1, SNAPSHOT_LEASE_MS_MAX)),
  fallback: nullable(callback),
});

const snapshot: Parser = (given, name, method) =>
  (typeof given === "object" ? snapshotOptions : flag)(given, name, method);

const ttlOrOptions: Parser = (given, name, method) => {
  if (typeof given === "number") return expiry.ttlMs(given, name, method);
  if (typeName(given) === "object") return expiryOptions(given, name, method);
  throw new ArgumentError(name, "a number of milliseconds or { expiresAtMs }", typeName(given));
};

const joiningNode: Parser = (given, name, method) => {
  const fields = record(given, name, method);
  node(fields.node, `${name}.node`, method);
  text(fields.incarnation, `${name}.incarnation`, method);
  address(fields.address, `${name}.address`, method);
  record(fields.labels, `${name}.labels`, method);
  return fields;
};

export const SIGNATURES = {
  get: read,
  getText: read,
  getSiblings: read,
  exists: read,
  ttl: read,
  expiresAt: read,
  explain: read,
  // `ttlMs && { ttlMs }` passes 0 for no options.
  put: {
    key,
    value,
    options: (given, name, method) => (given ? putOptions(given, name, method) : undefined),
  },
  expire: { key, ttlMs: ttlOrOptions },
  persist: { key },
  delete: { key, options: ignoringIndex(writeOptions) },
  increment: { key, delta: optional(int64), options: writeOptions },
  compareAndSet: { key, expected: optional(value), value: optional(value) },
  compareAndRun: { request: conditionalOperations },
  transaction: {
    body: callback,
    options: optionsOf<TransactionOptions>({ attemptsMax: integer(1), fence: comparison }),
  },
  lock: {
    name: text,
    options: optionsOf<LockOptions>({ ttlMs: integer(LOCK_TTL_MS_MIN, LOCK_TTL_MS_MAX), signal }, SYNONYMS),
  },
  tryLock: {
    name: text,
    options: optionsOf<TryLockOptions>({ ttlMs: integer(LOCK_TTL_MS_MIN, LOCK_TTL_MS_MAX) }, SYNONYMS),
  },
  batch: { entries: listOf(entry), options: optionsOf<BatchOptions>({ atomic: flag }) },
  getMany: { keys: listOf(key), options: read.options },
  putMany: { entries: listOf(entry) },
  deleteMany: { keys: listOf(key) },
  scan: {
    options: optionsOf<ScanOptions>(
      {
        prefix: bytes,
        start: nullable(bytes),
        end: bytes,
        after: bytes,
        limit: integer(0),
        keysOnly: flag,
        withTypes: flag,
        consistency,
        snapshot,
      },
      SYNONYMS,
    ),
  },
  // `Watcher` checks the options, so that it can report the error.
  watch: { options: (given) => given },
  command,
  commandBytes: command,

  keyspace: { name: identifier },
  createKeyspace: {
    name: identifier,
    options: optionsOf<KeyspaceOptions>({
      mode: oneOf("raft", "quorum"),
      ...levels,
      conflicts: nullable(oneOf("lww", "siblings", "counter")),
      sloppy: flag,
      colocated: flag,
      redeliver: flag,
    }),
  },
  listKeyspaces: {},
  changeKeyspace: { name: identifier, levels: optionsOf(levels) },
  limitKeyspace: {
    name: identifier,
    limit: sizeLimit,
  },
  setRedelivery: { name: identifier, isOn },
  keyspaceUsage: {},
  dropKeyspace: { name: identifier },

  setUser: { name: identifier, rules: listOf(text) },
  deleteUser: { name: identifier },
  listUsers: {},
  createToken: {},
  setRequirement: {
    name: oneOf("auth", "tls"),
    // Stricter than `flag`: an unset variable must not lift the requirement.
    isRequired: (given, name) => {
      if (typeof given === "boolean") return given;
      throw new ArgumentError(name, "a boolean", typeName(given));
    },
  },

  ping: { address: optional(address) },
  topology: {},
  status: { options: optionsOf({ scope: nullable(oneOf("cluster", "node")), address }) },
  groupLog: { options: optionsOf({ shard, address, limit: nullable(integer(0)) }) },
  drainNode: { node },
  undrainNode: { node },
  removeNode: { node },
  replaceNode: { node, successor: node },
  addReplica: replicaChange,
  promoteReplica: replicaChange,
  demoteReplica: replicaChange,
  removeReplica: replicaChange,
  splitGroup: { shard },
  previewSplit: { shard },
  setAutoSplit: { isOn },
  setReplicas: { replicas: integer(1, REPLICAS_MAX), options: optionsOf({ dryRun: flag }) },
  rebalance: { options: optionsOf({ dryRun: flag }) },
  repair: { options: optionsOf({ shard, onProgress: nullable(callback) }) },
  join: { node: joiningNode },
  transferLeader: { to: node, options: optionsOf({ shard, address }) },
  recover: { address, lost: listOf(node), groups: listOf(integer(0, SHARDS_MAX)) },
} satisfies Record<string, Record<string, Parser>>;

/** Names the methods that take a fence, which the error about an unknown option would not. */
function withoutFence<T>(parse: Parser<T>): Parser<T> {
  return (given, name, method) => {
    const fence = (given as { readonly fence?: { readonly key?: unknown } } | undefined)?.fence;
    if (fence?.key === undefined) return parse(given, name, method);
    throw new ArgumentError(name, "without a fence, which only transaction and compareAndRun check", "one");
  };
}
