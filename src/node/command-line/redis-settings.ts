/**
 * What takes the place of the settings of `redis-server`. No message repeats a value, which may be a
 * password.
 */
import { FIXED_SETTINGS } from "../../server/redis/diagnostics/fixed-settings.ts";
import { IGNORED_SETTINGS } from "../../server/redis/diagnostics/ignored-settings.ts";

const NONE = "Flotilla has no counterpart";

/** Each pattern must match a whole name. */
const COUNTERPARTS: readonly (readonly [pattern: string, advice: string])[] = [
  ["port", "use --port"],
  ["bind", "use --host"],
  ["dir", "use --data"],
  ["loglevel", "use --log-level"],
  [
    "requirepass",
    "passwords belong to users, so run flotilla user set default --new-password, and see docs/security.md",
  ],
  ["user|aclfile|rename-command", "set permissions with flotilla user set, and see docs/security.md"],
  ["protected-mode", "clients from other machines need a login, unless you pass --allow-anonymous"],
  ["(master|primary)(auth|user)", "nodes authenticate each other with --tls-cert or --cluster-secret-file"],
  [
    "tls-(port|(cert|key|ca-cert)-file|auth-clients|cluster|replication)",
    "use --tls-cert, --tls-key and --tls-ca",
  ],
  [
    "maxmemory(-policy|-samples)?",
    "the data is on disk; to limit a database, run flotilla keyspace change <database> --max-size <size> --when-full <policy>",
  ],
  ["append\\w+|(auto-)?aof-.+", "every write is on disk before it is acknowledged, so no setting is needed"],
  [
    "save|dbfilename",
    "every write is on disk already; flotilla backup takes a snapshot, and flotilla import loads an RDB file",
  ],
  [
    "replicaof|slaveof",
    "a node joins a cluster with --join, and flotilla import --follow copies from a Redis server",
  ],
  [
    "cluster-(enabled|config-file)",
    "--peers or --join forms a cluster, and --redirect moved serves the clients of Redis Cluster",
  ],
  ["cluster-node-timeout", "use --election-timeout-ms"],
  ["(cluster|replica|slave)-announce-.+", "use --advertise"],
  ["sentinel", "every node also answers as a Sentinel, for the names in --sentinel-names"],
  ["lua-time-limit|busy-reply-threshold", "use --script-cpu-ms"],
  [
    "notify-keyspace-events|slowlog-.+|latency-monitor-threshold|tracking-table-max-keys",
    "use CONFIG SET on the running node",
  ],
  [
    "daemonize|supervised|pidfile|logfile|syslog-.+",
    "a node runs in the foreground and logs to standard error; see docs/deployment.md#systemd",
  ],
  ["databases", "the databases 0 to 15 always exist, and flotilla keyspace create adds named ones"],
  ["loadmodule", "JSON documents and Bloom filters are built in, and other modules cannot be loaded"],
  ["include|maxclients|unixsocket(perm)?|io-threads|tcp-backlog", NONE],
];

/** Completes a message that calls `name` unknown; `undefined` if it is not a known setting of Redis. */
export function redisSettingAdvice(name: string): string | undefined {
  const advice = counterpartOf(name);
  return advice && `it is a setting of redis-server: ${advice}`;
}

/** The message for a file with this text; `undefined` if it is not a configuration file of Redis. */
export function redisFileAdvice(path: string, text: string): string | undefined {
  if (/^[ \t]*[\w-]+[ \t]*=/m.test(text)) return undefined;
  const lines = text.toLowerCase().matchAll(/^[ \t]*([a-z][\w-]*)[ \t]+\S/gm);
  const names = new Set(lines.map(([, name]) => name!));
  if (!names.values().some(counterpartOf)) return undefined;
  const groups = Map.groupBy(names, (name) => counterpartOf(name) ?? NONE);
  return [
    `${path} is a configuration file of Redis; replace it with flags, or with a TOML file for --config:`,
    ...groups.entries().map(([advice, group]) => `  ${group.join(", ")}: ${advice}`),
  ].join("\n");
}

function counterpartOf(name: string): string | undefined {
  const row = COUNTERPARTS.find(([pattern]) => new RegExp(`^(${pattern})$`).test(name));
  const isKnown = FIXED_SETTINGS.has(name) || IGNORED_SETTINGS.some(([ignored]) => ignored === name);
  return row?.[1] ?? (isKnown ? NONE : undefined);
}
