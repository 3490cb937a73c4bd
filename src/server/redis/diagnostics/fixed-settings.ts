/**
 * Settings of Redis that programs can observe, and that CONFIG SET cannot change here. CONFIG GET reports
 * what is in force, and CONFIG SET accepts only that.
 */
import { DEFAULT_USER_NAME } from "../../../security/user.ts";
import { otherReplicas } from "../commands/wait-commands.ts";
import type { CommandContext } from "../context.ts";
import { DATABASES } from "../databases/databases.ts";
import { type DatabaseLimit, limitOfDatabase } from "./database-limit.ts";
import { type Form, YES_NO } from "./ignored-settings.ts";

export interface FixedSetting {
  readonly form: Form;
  /** `undefined`: no value of Redis describes the node, so CONFIG GET omits the setting. */
  readonly valueIn: (context: CommandContext) => string | number | undefined;
  /** Why another value is refused, and what to do instead. */
  readonly refusal: string;
  /** The value is a lower bound, so each lower one is true as well. */
  readonly isMinimum?: true;
}

const POLICIES =
  "volatile-lru, volatile-lfu, volatile-random, volatile-ttl, allkeys-lru, allkeys-lfu, allkeys-random, noeviction";
const IMMUTABLE = "can't set immutable config";
const LIMIT_DATABASE =
  "to limit a database, run flotilla keyspace change <database> --max-size <size> --when-full <policy>";
const ON_DISK = "every write is on disk before it is acknowledged; for a snapshot, run flotilla backup";
const LIMIT_CLIENTS =
  "a node derives the limits of its clients from its memory; change that with --memory-mib";
const ALWAYS_MEASURED = "a node always measures its commands; read LATENCY HISTOGRAM";

const fixed = (form: Form, valueIn: FixedSetting["valueIn"], refusal: string): FixedSetting => ({
  form,
  valueIn,
  refusal,
});

export const FIXED_SETTINGS: ReadonlyMap<string, FixedSetting> = new Map(
  Object.entries<FixedSetting>({
    appendfsync: fixed(["everysec", "always", "no"], () => "always", ON_DISK),
    appendonly: fixed(YES_NO, () => "yes", ON_DISK),
    "availability-zone": fixed("text", ({ server }) => server.info.zone ?? "", IMMUTABLE),
    "client-output-buffer-limit": fixed("text", outputLimits, LIMIT_CLIENTS),
    "client-query-buffer-limit": fixed(
      "memory",
      ({ server }) => server.limits.readAheadBytesMax,
      LIMIT_CLIENTS,
    ),
    "cluster-enabled": fixed("text", ({ server }) => (server.info.isStandalone ? "no" : "yes"), IMMUTABLE),
    "cluster-require-full-coverage": fixed(
      YES_NO,
      () => "no",
      "each Raft group serves its keys while it has a majority; check the others with flotilla status",
    ),
    databases: fixed("text", () => DATABASES, IMMUTABLE),
    "protected-mode": fixed(
      "text",
      () => undefined,
      "to admit other machines without a login, start the node with --allow-anonymous",
    ),
    dbfilename: fixed("text", () => "", "a node writes no RDB file; for such a file, run flotilla export"),
    "latency-tracking": fixed(YES_NO, () => "yes", ALWAYS_MEASURED),
    "latency-tracking-info-percentiles": fixed("text", () => "50 99 99.9", ALWAYS_MEASURED),
    loglevel: fixed("text", () => undefined, "start the node with --log-level"),
    maxclients: fixed(
      "count",
      ({ server }) => server.limits.connectionsMax,
      "a node derives the number of clients from its memory and its limit of open files; change those",
    ),
    maxmemory: fixed("memory", (context) => limitOf(context)?.maxmemory ?? 0, LIMIT_DATABASE),
    "maxmemory-clients": fixed("memory", ({ server }) => server.memory.maxBytes, LIMIT_CLIENTS),
    "maxmemory-policy": fixed(
      POLICIES.split(", "),
      (context) => limitOf(context)?.policy ?? "noeviction",
      LIMIT_DATABASE,
    ),
    "min-replicas-to-write": {
      ...fixed(
        "count",
        otherReplicas,
        "a write needs a majority of its replicas; to add replicas, run flotilla replicas, and to stop writes, send CLIENT PAUSE <ms> WRITE",
      ),
      isMinimum: true,
    },
    port: fixed("text", ({ server }) => server.port, IMMUTABLE),
    "proto-max-bulk-len": fixed(
      "memory",
      ({ server }) => server.stepLimits().bulkBytesMax,
      "start the nodes with --step-mib",
    ),
    "replica-serve-stale-data": fixed(
      YES_NO,
      () => "no",
      "a node without a leader refuses reads; for stale reads, use the client library or HTTP",
    ),
    requirepass: fixed(
      "text",
      ({ server }) =>
        server.access.users.some(({ name, needsPassword }) => name === DEFAULT_USER_NAME && needsPassword)
          ? undefined
          : "",
      "passwords belong to users; use ACL SETUSER, or run flotilla user set default --new-password",
    ),
    save: fixed("text", () => "", ON_DISK),
    "tcp-keepalive": fixed(
      "count",
      () => 60,
      "a node probes each idle connection after 60 seconds; send PING more often",
    ),
    timeout: fixed("count", () => 0, "a node keeps idle connections; close them with CLIENT KILL"),
  }),
);

function limitOf({ server, database }: CommandContext): DatabaseLimit | undefined {
  return limitOfDatabase(server, database?.name);
}

function outputLimits({ server: { limits } }: CommandContext): string {
  const normal = `${limits.replyBytesMax} ${limits.replyBytesPause} ${Math.ceil(limits.unreadReplyMsMax / 1000)}`;
  return `normal ${normal} slave 0 0 0 pubsub ${limits.pushBytesMax} 0 0`;
}
