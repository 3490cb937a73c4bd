/** Advice for users who type a Redis command that the command line does not have. */

const REDIS_CLIENT = "a Redis client, such as redis-cli, on the same port";

/** Pairs of Redis commands and their replacement. */
const EQUIVALENTS: readonly (readonly [string, string])[] = [
  ["keys", "scan [prefix] --keys-only"],
  ["mget", "get <key> for each key, or scan [prefix]"],
  ["dbsize", "keyspace show default --count"],
  ["select", "--keyspace <name>, or in the prompt: use <keyspace>"],
  ["setnx", "put <key> <value> --if-absent"],
  ["setex psetex", "put <key> <value> --ttl <time>"],
  ["incrby", "incr <key> <by>"],
  ["decr decrby", "incr <key> -1"],
  ["unlink", "delete <keys...>"],
  ["flushdb flushall", 'delete --prefix "", or keyspace drop <name>'],
  ["pttl expiretime pexpiretime", "ttl <key>"],
  ["pexpire expireat pexpireat", "expire <key> <time>"],
  ["auth hello", "the options --user and --password-file"],
  ["acl", "user set, user list or user delete"],
  ["cluster role", "status or topology"],
  ["append strlen getset getdel getex getrange setrange incrbyfloat msetnx", REDIS_CLIENT],
  ["type rename renamenx copy randomkey echo config client monitor", REDIS_CLIENT],
  ["multi exec discard watch eval evalsha script publish subscribe psubscribe", REDIS_CLIENT],
];

export function redisEquivalent(command: string): string | undefined {
  return EQUIVALENTS.find(([names]) => names.split(" ").includes(command.toLowerCase()))?.[1];
}
