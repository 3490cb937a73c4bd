/**
 * `errors.md`: the error codes of the protocols and of the embedded engine. Numbers, outcomes, HTTP statuses
 * and Redis prefixes come from the code. The compiler demands an explanation of each code here.
 */
import { ERRORS, type ErrorName, errorResponse } from "../../protocol/errors.ts";
import { assert } from "../../src/lib/assert.ts";
import { errorText } from "../../src/redis/errors.ts";
import { type ProblemCode, problemResponse } from "../../src/server/http/problem.ts";
import type { StorageErrorCode } from "../../src/storage/storage-error.ts";
import { blocks, code, table } from "./markdown.ts";

const OF_CLIENTS = {
  BAD_REQUEST: "The request is malformed, or an argument is invalid. The message says which.",
  TOO_LARGE:
    "A key, value, batch or reply exceeds a [limit](../limits.md), or the request needs too much work. " +
    "Divide the request.",
  NOT_LEADER: "Another node leads the key's shard. The client library sends the request there by itself.",
  UNAVAILABLE:
    "The shard has no leader or no majority, a key stays locked, or data did not arrive from the disk in " +
    "time. If the error lasts, run `flotilla doctor`.",
  TIMEOUT: "No result arrived in time, or the leader lost its leadership before it could answer.",
  OVERLOADED: "Too many requests are waiting. Wait, and send fewer requests at a time.",
  NOT_AN_INTEGER:
    "An increment found a value that is not a 64-bit decimal integer, or the sum would overflow.",
  SESSION_EXPIRED:
    "The shard has forgotten the client's session, so it cannot tell whether an earlier attempt of the " +
    "write was applied.",
  CROSS_SHARD:
    "The request uses keys of several shards where that is not allowed, as with `--redirect moved`. Give " +
    "the keys the same `{hash tag}`.",
  SHUTTING_DOWN: "The node is stopping. Use another node.",
  READ_ONLY:
    "The node's disk is full, or the node can open no more files. The node still serves reads, unless the disks of most replicas are full.",
  INTERNAL:
    "The node failed unexpectedly. Its log has the cause. A client also reports an error number that it " +
    "does not know as `INTERNAL`.",
  NO_KEYSPACE: "The keyspace does not exist. It may have been dropped.",
  SNAPSHOT_GONE: "The node no longer has the snapshot that a scan was reading. Start the scan again.",
  UNAUTHENTICATED: "The client must log in or use TLS, or its password is wrong.",
  DENIED: "The user lacks a permission. The message names it.",
  TOO_LATE:
    "A write to a leaderless keyspace reached the node after its time limit. The client library sends the" +
    " write again.",
  WRONG_TYPE: "The key holds another type than the request needs, such as a hash instead of a string.",
  RESTORING:
    "A [restore](../backup.md) is filling the cluster, or was interrupted. Wait until it ends, or run it " +
    "again.",
  COMPACTED:
    "A watch asked for changes that the cluster no longer keeps, or its position belongs to another " +
    "history. Read the keys again, and start a new watch.",
  KEYSPACE_FULL:
    "The write could add data to a keyspace that is at its [size " +
    "limit](../caches.md). Delete keys, or raise the limit.",
  READ_ONLY_COPY:
    "`flotilla import --follow` is copying data into the cluster. Other clients may write " +
    "after the cut-over.",
} as const satisfies Partial<Record<ErrorName, string>>;

/** The errors that neither a Redis client nor an HTTP client receives. */
const OF_BINARY_PROTOCOL: Readonly<Record<Exclude<ErrorName, keyof typeof OF_CLIENTS>, string>> = {
  UNSUPPORTED_VERSION:
    "The two sides of a connection have no version of the protocol in common. Upgrade the older side.",
  WRONG_CLUSTER:
    "Two nodes belong to different clusters. Check the addresses of the peers, and the data directory.",
  WRONG_INCARNATION: "A node's data directory is not the one that the cluster knows under that node's id.",
  BAD_FRAME: "A message has an invalid length or a wrong checksum, or a connection began with invalid bytes.",
  REMOVED: "The node was removed from the cluster.",
  CONFLICT:
    "The client library gave up a transaction, because other writes changed its keys in each attempt.",
  LOCK_LOST:
    "The client library no longer holds a lock, or cannot be sure that it does. Stop the work that the " +
    "lock protects.",
  BLOCKED:
    "A request waits for an eviction, or for a transaction across Raft groups that cannot proceed. Only " +
    "nodes receive this code. Clients get `UNAVAILABLE`, with a message that begins with `blocked:`.",
};

const OF_HTTP: Readonly<Record<Exclude<ProblemCode, ErrorName>, string>> = {
  COMMAND_FAILED: "The Redis command in `/v1/command` replied with an error, which is in `detail`.",
  NO_KEY: "The key does not exist.",
  NO_ROUTE: "The API has no such path.",
  METHOD_NOT_ALLOWED:
    "The path does not accept this method. The header `Allow` lists the methods that it accepts.",
  PRECONDITION_FAILED: "The key does not satisfy `If-Match` or `If-None-Match`.",
  HEADERS_TOO_LARGE: "The URL and the headers exceed 16 KiB. Use `/v1/command` for longer keys.",
};

/** By the first word of the reply. */
const OF_REDIS: Readonly<Record<string, string>> = {
  LOADING:
    "An outage has lasted too long, the node has just started, or a restore is running. No write of the " +
    "pipeline has run, so try again.",
  CLUSTERDOWN:
    "Mainly with `--redis-outage errors`: the key's Raft group has no leader, the node is stopping, a key stays " +
    "locked, or the [disk is too slow](../limits.md#data-larger-than-memory). Nothing was done, so try again.",
  TRYAGAIN:
    "Mainly with `--redis-outage errors`: too many requests are waiting. Nothing was done, so try again after a pause.",
  TIMEOUT:
    "The write, or another write of its pipeline, may have been applied or may still be. Only a command that is [not atomic](../limits.md#commands-that-are-not-atomic) can be applied in part. Repeat the write " +
    "only if running it twice is harmless. Redis has no such error.",
  OOM:
    "The database is at its [size limit](../caches.md), or a transaction does not fit into the [node's " +
    "memory](../memory.md#when-the-account-is-empty). Nothing was done. Delete keys or raise the limit; " +
    "retry the transaction after a pause.",
  MISCONF:
    "A [disk is full](../operations.md#a-disk-is-full), and the write was refused. A single node still serves reads.",
  READONLY: "`flotilla import --follow` is copying data into the cluster, and the write was refused.",
  MOVED:
    "Another node leads the key. Only a node with `--redirect moved` sends this error, and cluster " +
    "clients follow it.",
  CROSSSLOT:
    "The keys belong to several slots, and the node runs with `--redirect moved`. Give the keys the same " +
    "`{hash tag}`.",
  DENIED: "The client is on another machine, and the cluster has no [users](../security.md) yet.",
  NOAUTH: "The connection must log in first.",
  WRONGPASS: "The user name or the password is wrong, or the user is disabled.",
  NOPERM: "The user lacks the permission for the command, or for one of its keys, channels or keyspaces.",
  NOSCRIPT: "The node does not have the script in its cache. Send the text of the script with `EVAL`.",
  NOTBUSY:
    "`SCRIPT KILL` and `FUNCTION KILL` always get this error, because a node ends long scripts by itself.",
  NOQUORUM: "`SENTINEL CKQUORUM` found that the node cannot name a master. Ask another node.",
  WRONGTYPE: "The key holds another type than the command needs.",
  ERR:
    "The command is invalid, exceeds a [limit](../limits.md), or is [refused or " +
    "missing](redis-commands.md). The text says which.",
};

const OF_ENGINE: Readonly<Record<StorageErrorCode, string>> = {
  LOCKED: "The directory is already open, in this process or in another one.",
  CORRUPT: "Bytes on disk are damaged. The message names the file and the offset.",
  NEWER: "A newer version of Flotilla has written the directory. Nothing was changed.",
  READ_ONLY:
    "The disk is full, or the process can open no more files. Writes work again once the cause is gone.",
  FAILED: "A sync to disk has failed, so writes are no longer durable. Exit the process.",
  CLOSED: "The store is closed.",
  INVALID:
    "An argument is invalid, such as a key that is too long or an unknown option of `open`. Nothing was " +
    "changed.",
};

const INTRODUCTION = `# Errors

Find your error by the way in which your program connects:

- A Redis client gets a [reply that begins with a prefix](#errors-of-redis-clients), such as \`CLUSTERDOWN\`.
- The client library, the HTTP API and the binary protocol report an [error code](#error-codes), such as \`UNAVAILABLE\`.
- The embedded engine has [its own codes](#errors-of-the-embedded-engine).

The [glossary](../internals/glossary.md) defines terms such as keyspace, shard and Raft group.`;

const REDIS_START = `## Errors of Redis clients

If a leader fails, the client's node retries the command on the new leader, and a write is applied once. The client gets an error only after a [long outage](../failover.md#errors-during-a-failover).`;

const REDIS_END = `The errors \`BUSYGROUP\`, \`BUSYKEY\`, \`EXECABORT\`, \`INVALIDOBJ\`, \`NOGROUP\`, \`NOPROTO\` and \`UNBLOCKED\` mean the same as in Redis.

- Some libraries assume that nothing happened after any error, as \`incr\` of django-redis does. Such a library can apply a write twice after \`TIMEOUT\`.
- If a command that sets the connection's state, such as \`SELECT\` or \`AUTH\`, fails during an outage, the node closes the connection. That keeps later commands from running in the wrong database or as another user.
- \`--redis-outage\` does not change the errors of scripts, the errors inside the reply of \`EXEC\`, or HTTP responses.`;

const CODES_START = `## Error codes

The client library rejects a call with a \`FlotillaError\`, after it has retried whatever was safe to retry. The HTTP API responds with a JSON object (RFC 9457), whose \`detail\` is a text for people.
Both have these three properties:

- \`code\` is a name from the tables below.
- \`retryable\` says whether the same request may succeed later.
- \`outcome\` says what happened to a write. \`notDone\` means that the write was not applied and never will be. \`unknown\` means that it may have been applied, or may still be.

You can always repeat a read. After the outcome \`unknown\`, repeat a write only if it is idempotent or conditional.
The table shows the usual outcome of each code. Trust the \`outcome\` of the error itself, which is also \`unknown\` in these cases:

- A write or an administrative change was sent, and got no response.
- A script or function replied with an error. Its earlier writes [may stay in effect](../scripts.md#what-a-failed-script-leaves-behind).
- A node failed, or the call was aborted, during a \`command\` of the client library that writes. The library does not repeat such a command.
- The response to an increment in a leaderless keyspace was lost.

Over HTTP, status 504 always has the outcome \`unknown\`. After status 503, nothing was done, and you can retry after the time in \`Retry-After\`.
Where the table has the Redis prefix \`CLUSTERDOWN\` or \`TRYAGAIN\`, a Redis client by default [waits](../failover.md#errors-during-a-failover), and then gets \`LOADING\`.`;

const CODES_END =
  "The client library checks its arguments before it sends anything. A wrong argument rejects only its own call, with " +
  "`BAD_REQUEST` or `TOO_LARGE`. An unknown option and a surplus argument count as wrong.";

const ENGINE_END = `An argument of the wrong type throws a \`TypeError\`. So does an unknown option of a method other than \`open\`.

If the directory cannot be used, \`open\` rejects with a \`FileError\`, whose \`code\` comes from the operating system:

- \`EACCES\` means that the process may not write the files. Correct the owner or the permissions of the directory.
- \`ENOLCK\` means that the file system has no locks. Use a local disk.
- \`EMLINK\` means that another directory shares the files through hard links, as after \`cp -l\`. Copy the directory with \`cp -r\`, and open the copy.`;

export function errorsPage(): string {
  const common = ["code", "number", "retryable", "outcome"];
  return blocks(
    INTRODUCTION,
    REDIS_START,
    table(
      ["prefix", "meaning"],
      rowsOf(OF_REDIS, () => []),
    ),
    REDIS_END,
    CODES_START,
    table(
      [...common, "HTTP status", "Redis prefix", "meaning"],
      rowsOf(OF_CLIENTS, (name) => [...propertiesOf(name), statusOf(name), code(prefixOf(name))]),
    ),
    CODES_END,
    "### Codes of the client library and of connections between nodes",
    "Redis clients and HTTP clients do not receive these codes. [The protocol](../../protocol/README.md#errors) says how your own client should handle each code.",
    table([...common, "meaning"], rowsOf(OF_BINARY_PROTOCOL, propertiesOf)),
    "### Codes of the HTTP API",
    "Only the HTTP API has these codes. None of them is retryable.",
    table(
      ["code", "HTTP status", "meaning"],
      rowsOf(OF_HTTP, (name) => [statusOf(name)]),
    ),
    "## Errors of the embedded engine",
    "The [embedded engine](../engine.md) throws a `StorageError`, which has one of these codes:",
    table(
      ["code", "meaning"],
      rowsOf(OF_ENGINE, () => []),
    ),
    ENGINE_END,
  );
}

/** A row for each code: its name, the cells of `facts`, and its meaning. */
function rowsOf<Name extends string>(
  meanings: Readonly<Record<Name, string>>,
  facts: (name: Name) => string[],
): string[][] {
  return (Object.keys(meanings) as Name[]).map((name) => [code(name), ...facts(name), meanings[name]]);
}

function propertiesOf(name: ErrorName): string[] {
  const { code: number, retryable, outcome } = ERRORS[name];
  return [String(number), retryable ? "yes" : "no", code(outcome)];
}

function statusOf(name: ProblemCode): string {
  return String(problemResponse(name, "").status);
}

function prefixOf(name: ErrorName): string {
  const prefix = errorText(errorResponse(name, "")).split(" ")[0]!;
  assert(prefix in OF_REDIS, `explain the prefix ${prefix} in OF_REDIS`);
  return prefix;
}
