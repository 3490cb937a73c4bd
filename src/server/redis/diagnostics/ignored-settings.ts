/**
 * Settings that only tune the internals of Redis. CONFIG accepts them because programs and tools set them.
 */

/**
 * What a value must look like. A `count` is an integer that is not negative, and a list has the allowed
 * words.
 */
export type Form = "text" | "integer" | "count" | "memory" | "events" | readonly string[];

export const YES_NO = ["yes", "no"];

export const IGNORED_SETTINGS: readonly (readonly [name: string, form: Form, value: string])[] = [
  ["active-defrag-cycle-max", "count", "25"],
  ["active-defrag-cycle-min", "count", "1"],
  ["active-defrag-ignore-bytes", "memory", "104857600"],
  ["active-defrag-max-scan-fields", "count", "1000"],
  ["active-defrag-threshold-lower", "count", "10"],
  ["active-defrag-threshold-upper", "count", "100"],
  ["active-expire-effort", "count", "1"],
  ["activedefrag", YES_NO, "no"],
  ["activerehashing", YES_NO, "yes"],
  ["aof-use-rdb-preamble", YES_NO, "yes"],
  ["auto-aof-rewrite-min-size", "memory", "67108864"],
  ["auto-aof-rewrite-percentage", "integer", "100"],
  ["busy-reply-threshold", "count", "5000"],
  ["dynamic-hz", YES_NO, "yes"],
  ["hash-max-listpack-entries", "count", "512"],
  ["hash-max-listpack-value", "memory", "64"],
  ["hll-sparse-max-bytes", "memory", "3000"],
  ["hz", "integer", "10"],
  ["lazyfree-lazy-eviction", YES_NO, "no"],
  ["lazyfree-lazy-expire", YES_NO, "no"],
  ["lazyfree-lazy-server-del", YES_NO, "no"],
  ["lazyfree-lazy-user-del", YES_NO, "no"],
  ["lazyfree-lazy-user-flush", YES_NO, "no"],
  ["lfu-decay-time", "count", "1"],
  ["lfu-log-factor", "count", "10"],
  ["list-compress-depth", "count", "0"],
  ["list-max-listpack-size", "integer", "-2"],
  ["maxmemory-eviction-tenacity", "count", "10"],
  ["maxmemory-samples", "integer", "5"],
  ["min-replicas-max-lag", "integer", "10"],
  ["no-appendfsync-on-rewrite", YES_NO, "no"],
  ["rdbchecksum", YES_NO, "yes"],
  ["rdbcompression", YES_NO, "yes"],
  ["repl-backlog-size", "memory", "1048576"],
  ["repl-ping-replica-period", "count", "10"],
  ["repl-timeout", "integer", "60"],
  ["replica-lazy-flush", YES_NO, "no"],
  ["replica-read-only", YES_NO, "yes"],
  ["sanitize-dump-payload", ["no", "yes", "clients"], "yes"],
  ["set-max-intset-entries", "count", "512"],
  ["set-max-listpack-entries", "count", "128"],
  ["set-max-listpack-value", "memory", "64"],
  ["stop-writes-on-bgsave-error", YES_NO, "yes"],
  ["stream-node-max-bytes", "memory", "4096"],
  ["stream-node-max-entries", "count", "100"],
  ["zset-max-listpack-entries", "count", "128"],
  ["zset-max-listpack-value", "memory", "64"],
];

/** Older names, and the settings that they stand for. */
export const ALIASES: Readonly<Record<string, string>> = {
  "hash-max-ziplist-entries": "hash-max-listpack-entries",
  "hash-max-ziplist-value": "hash-max-listpack-value",
  "list-max-ziplist-size": "list-max-listpack-size",
  "lua-time-limit": "busy-reply-threshold",
  "min-slaves-max-lag": "min-replicas-max-lag",
  "min-slaves-to-write": "min-replicas-to-write",
  "slave-read-only": "replica-read-only",
  "zset-max-ziplist-entries": "zset-max-listpack-entries",
  "zset-max-ziplist-value": "zset-max-listpack-value",
};
