/**
 * What a user needs for each kind of request. Redis commands were checked as commands before they became
 * requests, so only their keys and keyspaces are looked at here. For a new kind of request, TypeScript asks
 * for a row.
 */

import type { KeyFilter } from "../../protocol/client/feed-messages.ts";
import { REQUEST_KINDS } from "../../protocol/client/request-kinds.ts";
import { itemsOf, type TransactionLists, writesOf } from "../../protocol/client/transaction-messages.ts";
import { isDatabase } from "../../protocol/databases.ts";
import { DEFAULT_KEYSPACE, type KeyspaceId } from "../../protocol/ids.ts";
import type { ClientRequest, InKeyspace } from "../../protocol/messages.ts";
import { fromUtf8, nameOfBytes, prefixEnd, utf8 } from "../lib/bytes.ts";
import type { KeyUse, NamedCommand, Permissions } from "./permissions.ts";

interface RequestRule<Request> {
  /** The command that the user must be allowed; `undefined`: none, any user may do this. */
  readonly command: string | undefined | ((request: Request) => string);
  /** Whether the response has the values of strings, which need the permission for GET as well. */
  readonly readsValues?: (request: Request) => boolean;
  /** What happens to the keys of the request. Without it, it has none. */
  readonly keys?: KeyUse | ((request: Request) => KeyUse);
  /** The keyspace that an administrative request concerns: its name or id. */
  readonly manages?: (request: Request) => string | KeyspaceId;
  /** The user must be allowed to read all keys in all keyspaces. */
  readonly needsAllData?: true;
  /** Only nodes send it to each other. */
  readonly isInternal?: true;
  /** It can write any key or create any user, so it needs a user without limits. */
  readonly needsAll?: true;
}

/**
 * What can be done to a cluster and has no command of Redis. Rules name these like commands:
 * `+manage|keyspaces`, `+@admin`.
 */
export const OPERATIONS: readonly NamedCommand[] = [
  "manage",
  "manage|keyspaces",
  "manage|members",
  "manage|replicas",
  "manage|recovery",
  "manage|join",
  "manage|backup",
].map((name) => ({ name, categories: ["admin", "slow", "dangerous"] }));

const FIRST_KEY = new Uint8Array(0);
const ANYONE = { command: undefined } as const;
const BACKUP = { command: "manage|backup", needsAllData: true } as const;

export const REQUEST_RULES: {
  readonly [Kind in ClientRequest["kind"]]: RequestRule<Extract<ClientRequest, { readonly kind: Kind }>>;
} = {
  put: { command: "set", keys: "write" },
  putWith: { command: "set", keys: ({ answersOld }) => (answersOld ? "both" : "write") },
  expire: {
    command: ({ answersOld }) => (answersOld ? "getex" : "pexpire"),
    keys: ({ answersOld }) => (answersOld ? "both" : "write"),
  },
  delete: { command: "del", keys: "write" },
  increment: { command: "incrby", keys: "both" },
  compareAndSet: { command: "cas", keys: "both" },
  // `refusalOfTransaction` checks each of its items.
  transaction: ANYONE,
  batch: { command: "mset", keys: "write" },
  clear: { command: "flushdb" },
  // The leader checks each of their commands when it runs it.
  call: { command: undefined, isInternal: true },
  query: { command: undefined, isInternal: true },
  openSession: ANYONE,

  get: { command: "get", keys: "read" },
  getWithRevision: { command: "get", keys: "read" },
  exists: { command: "exists", keys: "some" },
  ttl: { command: "pttl", keys: "read" },
  explain: { command: "get", keys: "read" },
  scan: { command: "scan", readsValues: ({ keysOnly }) => !keysOnly },
  openSnapshot: { command: "scan" },
  watchStart: { command: ({ isPrefix }) => (isPrefix ? "scan" : "get"), readsValues: () => true },
  changes: {
    command: ({ filters }) => {
      if (filters === undefined) return "manage|backup";
      return filters.some(({ isPrefix }) => isPrefix) ? "scan" : "get";
    },
    readsValues: ({ filters }) => filters !== undefined,
  },

  closeSnapshot: ANYONE,
  ping: ANYONE,
  topology: ANYONE,
  listKeyspaces: ANYONE,
  status: { command: "info" },
  createKeyspace: { command: "manage|keyspaces", manages: ({ name }) => name },
  dropKeyspace: { command: "manage|keyspaces", manages: ({ id }) => id },
  changeKeyspace: { command: "manage|keyspaces", manages: ({ id }) => id },
  limitKeyspace: { command: "manage|keyspaces", manages: ({ id }) => id ?? DEFAULT_KEYSPACE },
  setRedelivery: { command: "manage|keyspaces", manages: ({ id }) => id ?? DEFAULT_KEYSPACE },
  repair: { command: "manage|replicas" },
  maintainDisk: { command: "manage|replicas" },
  changeMember: { command: "manage|members" },
  join: { command: "manage|join" },
  changeReplica: { command: "manage|replicas" },
  previewSplit: { command: "manage|replicas" },
  splitGroup: { command: "manage|replicas" },
  setAutoSplit: { command: "manage|replicas" },
  setReplicas: { command: "manage|replicas" },
  rebalance: { command: "manage|replicas" },
  transferLeader: { command: "manage|replicas" },
  groupLog: { command: "manage|replicas" },
  recover: { command: "manage|recovery" },
  changeRestore: { command: "manage|recovery", needsAll: true },
  restoreData: { command: "manage|recovery", needsAll: true },
  redisClients: { command: undefined, isInternal: true },
  activity: { command: undefined, isInternal: true },
  compareShard: { command: undefined, isInternal: true },
  count: { command: undefined, isInternal: true },
  search: { command: undefined, isInternal: true },
  changeIndexes: { command: undefined, isInternal: true },
  readKeys: { command: undefined, isInternal: true },
  lockAndRun: { command: undefined, isInternal: true },
  lockKeys: { command: undefined, isInternal: true },
  finishBatch: { command: undefined, isInternal: true },
  changeFunctions: { command: undefined, isInternal: true },
  readFunctions: { command: undefined, isInternal: true },
  authenticate: ANYONE,
  changeUser: { command: ({ rules }) => (rules === undefined ? "acl|deluser" : "acl|setuser") },
  listUsers: { command: "acl|list" },
  changeRequirement: { command: "acl|setuser" },
  createToken: { command: "manage|members" },
  openBackup: BACKUP,
  readBackup: BACKUP,
  readRecords: BACKUP,
  readCatalog: BACKUP,
  recordBackup: BACKUP,
  streamMoment: BACKUP,
  // The user's other permissions select the libraries, indexes and keys in the responses to these two.
  openMoment: { command: ({ isBackup }) => (isBackup ? "manage|backup" : "scan") },
  readMoment: { command: "scan", readsValues: () => true, manages: ({ id }) => id ?? DEFAULT_KEYSPACE },
  // Only the client that has opened a moment knows its random id.
  keepMoment: ANYONE,
  holdGroup: { command: undefined, isInternal: true },
};

/** Why a user may not do what a request asks for. */
export interface RequestRefusal {
  readonly reason: "command" | "key" | "keyspace";
  /** The command, the key or the keyspace. */
  readonly object: string;
  readonly message: string;
}

/** `undefined`: the user may do it. */
export function refusalOf(
  permissions: Permissions,
  request: ClientRequest,
  wasCommand: boolean,
  nameOf: (keyspace: KeyspaceId) => string,
): RequestRefusal | undefined {
  if (permissions.isUnlimited) return undefined;
  const rule = REQUEST_RULES[request.kind] as RequestRule<ClientRequest>;
  const command = typeof rule.command === "function" ? rule.command(request) : rule.command;
  if (
    !wasCommand &&
    command !== undefined &&
    !permissions.mayRun(command) &&
    !isAllowedBySelect(permissions, request)
  ) {
    return refusalOfCommand(command);
  }
  if (!wasCommand && rule.readsValues?.(request) && !permissions.mayRun("get"))
    return refusalOfCommand("get");
  if (rule.needsAll) {
    const message = "the user must have permission for all commands, keys, channels and keyspaces";
    return { reason: "command", object: command!, message };
  }
  if (
    rule.needsAllData &&
    !(permissions.hasAllKeyspaces && permissions.mayUseRange(FIRST_KEY, undefined, "read"))
  ) {
    return { reason: "key", object: "*", message: "the user needs read access to all keys in all keyspaces" };
  }
  const usesKeys = REQUEST_KINDS[request.kind].access !== "admin" && request.kind !== "openSession";
  const keyspace = usesKeys
    ? ((request as InKeyspace).keyspace ?? DEFAULT_KEYSPACE)
    : rule.manages?.(request);
  if (keyspace !== undefined && !permissions.hasAllKeyspaces) {
    const name = typeof keyspace === "string" ? keyspace : nameOf(keyspace);
    if (!permissions.mayUseKeyspace(name)) return refusalOfKeyspace(name || `#${keyspace}`);
  }
  if (request.kind === "transaction") return refusalOfTransaction(permissions, request);
  return authorizeKeys(permissions, request, wasCommand);
}

/**
 * SELECT creates a database at first use, and the client library does the same for a URL with a database
 * number.
 */
function isAllowedBySelect(permissions: Permissions, request: ClientRequest): boolean {
  if (request.kind !== "createKeyspace" || request.mode !== "raft" || !request.colocated) return false;
  return (
    request.redeliver === undefined &&
    isDatabase(request.name) &&
    permissions.mayRun("select", utf8(request.name))
  );
}

/** Checks the keys and key ranges of a request. `undefined`: the user may use them. */
export function authorizeKeys(
  permissions: Permissions,
  request: ClientRequest,
  wasCommand: boolean,
): RequestRefusal | undefined {
  const { keys } = REQUEST_RULES[request.kind] as RequestRule<ClientRequest>;
  if (request.kind === "scan") return refusalOfScan(permissions, request, wasCommand);
  if (request.kind === "search") return authorizePrefixes(permissions, request.prefixes, "read");
  if (request.kind === "watchStart") return authorizeFilters(permissions, [request]);
  if (request.kind === "changes") return authorizeFilters(permissions, request.filters);
  if (request.kind === "clear" && !wasCommand && !permissions.mayUseRange(FIRST_KEY, undefined, "write")) {
    return { reason: "key", object: "*", message: "the user has no access to all keys" };
  }
  if (keys === undefined) return undefined;
  const use = wasCommand ? "some" : typeof keys === "function" ? keys(request) : keys;
  const denied =
    request.kind === "batch"
      ? request.entries.find(({ key }) => !permissions.mayUseKey(key, use))
      : permissions.mayUseKey((request as WithKey).key, use)
        ? undefined
        : (request as WithKey);
  return denied && refusalOfKey(denied.key);
}

/**
 * Each operation of both lists needs what it needs alone, and a comparison is a get. A conditional write, as
 * with If-Match, needs no more than the write unless it compares the value.
 */
function refusalOfTransaction(
  permissions: Permissions,
  request: TransactionLists,
): RequestRefusal | undefined {
  const written = new Set(writesOf(request).map(({ key }) => nameOfBytes(key)));
  for (const { kind, key } of itemsOf(request)) {
    if ((kind === "revision" || kind === "exists") && written.has(nameOfBytes(key))) continue;
    const command = kind === "put" ? "set" : kind === "delete" ? "del" : "get";
    if (!permissions.mayRun(command)) return refusalOfCommand(command);
    if (!permissions.mayUseKey(key, command === "get" ? "read" : "write")) return refusalOfKey(key);
  }
  return undefined;
}

/** A user needs access to all keys that a search index can have, or its totals would reveal the others. */
export function authorizePrefixes(
  permissions: Permissions,
  prefixes: readonly Uint8Array[],
  use: KeyUse,
): RequestRefusal | undefined {
  const denied = prefixes.find((prefix) => !permissions.mayUseRange(prefix, prefixEnd(prefix), use));
  const message = `the user needs ${use} access to all keys with the prefixes of the index`;
  return denied && { reason: "key", object: `${fromUtf8(denied)}*`, message };
}

export function refusalOfCommand(command: string): RequestRefusal {
  return { reason: "command", object: command, message: `the user has no permission for ${command}` };
}

function refusalOfKey(key: Uint8Array): RequestRefusal {
  return { reason: "key", object: fromUtf8(key), message: "the user has no access to a key of the request" };
}

interface WithKey {
  readonly key: Uint8Array;
}

export function refusalOfKeyspace(name: string): RequestRefusal {
  return { reason: "keyspace", object: name, message: `the user has no access to keyspace ${name}` };
}

/**
 * Redis' SCAN and KEYS show the names of all keys, whatever patterns the user has. Values are another matter.
 */
function refusalOfScan(
  permissions: Permissions,
  { start, end, keysOnly }: Extract<ClientRequest, { kind: "scan" }>,
  wasCommand: boolean,
): RequestRefusal | undefined {
  if ((wasCommand && keysOnly) || permissions.mayUseRange(start, end, keysOnly ? "some" : "read")) {
    return undefined;
  }
  const message = "the user may scan only keys with a prefix that it has access to";
  return { reason: "key", object: fromUtf8(start), message };
}

/**
 * A watcher must be allowed to read every key that it selects. Without filters it selects all keys of all
 * keyspaces.
 */
function authorizeFilters(
  permissions: Permissions,
  filters: readonly KeyFilter[] | undefined,
): RequestRefusal | undefined {
  if (filters === undefined && !permissions.hasAllKeyspaces) return refusalOfKeyspace("*");
  const denied = (filters ?? [{ key: FIRST_KEY, isPrefix: true }]).find(({ key, isPrefix }) =>
    isPrefix ? !permissions.mayUseRange(key, prefixEnd(key), "read") : !permissions.mayUseKey(key, "read"),
  );
  if (denied === undefined) return undefined;
  const message = "the user may watch only a key or a prefix that it may read";
  return { reason: "key", object: fromUtf8(denied.key), message };
}
