import { RedisClient } from "bun";

const VALUE = "x".repeat(100);
const KEY = "collection";

/**
 * The loads that need a collection. It is replaced before each run, so that every run starts from the same
 * state.
 */
const ON_COLLECTIONS = {
  LPUSH: ["lpush", KEY, VALUE],
  LPOP: ["lpop", KEY],
  SADD: ["sadd", KEY, "member:__rand_int__"],
  HSET: ["hset", KEY, "field:__rand_int__", VALUE],
  ZADD: ["zadd", KEY, "__rand_int__", "member:__rand_int__"],
  XADD: ["xadd", KEY, "*", "field", VALUE],
  "LRANGE 100": ["lrange", KEY, "0", "99"],
} as const;
export const COLLECTION_COMMANDS = Object.keys(ON_COLLECTIONS) as (keyof typeof ON_COLLECTIONS)[];

const COMMANDS: Partial<Record<RedisLoad["command"], readonly string[]>> = {
  "SET EX": ["set", "expiring:__rand_int__", VALUE, "ex", "3600"],
  BRPOP: ["brpop", KEY, "1"],
  ...ON_COLLECTIONS,
};

/**
 * A load in the text protocol, by the program that comes with Redis. `rate limit`: a script that counts
 * requests.
 */
export interface RedisLoad {
  readonly command: "GET" | "SET" | "SET EX" | "rate limit" | "BRPOP" | keyof typeof ON_COLLECTIONS;
  readonly clients: number;
  readonly pipeline: number;
  readonly requests: number;
}

/** Counts ARGV[1] requests of a client in a window of ARGV[2] milliseconds, as rate limiters do. */
const RATE_LIMIT = `
redis.call('set', KEYS[1], 0, 'PX', ARGV[2], 'NX')
local used = redis.call('incrby', KEYS[1], ARGV[1])
return {used, redis.call('pttl', KEYS[1])}`;

/** Creates the data that `load` needs. */
export async function prepareLoad(port: number, { command, requests }: RedisLoad): Promise<void> {
  const pops = command === "LPOP" || command === "BRPOP";
  if (!pops && !(command in ON_COLLECTIONS)) return;
  const client = new RedisClient(`redis://127.0.0.1:${port}`);
  try {
    await client.del(KEY);
    const elements = pops ? requests + 1000 : command === "LRANGE 100" ? 1000 : 0;
    for (let length = 0; length < elements; length += 1000)
      await client.send("RPUSH", [KEY, ...Array<string>(1000).fill(VALUE)]);
  } finally {
    client.close();
  }
}

/** Loads what listens at `port`. Resolves to operations per second. Rejects if the program fails. */
export async function redisBenchmark(port: number, load: RedisLoad): Promise<number> {
  const { command } = load;
  const words = command === "rate limit" ? await rateLimit(port) : COMMANDS[command];
  // An SADD of an existing member writes nothing, so members must rarely repeat.
  const range = command in ON_COLLECTIONS ? 1_000_000_000 : 100_000;
  return await benchmarkCommand(port, words ?? command, range, load);
}

/**
 * Resolves to the rate of `command`: either its words, or the name of a test that redis-benchmark has built
 * in. Each `__rand_int__` becomes a random number below `range`.
 */
export async function benchmarkCommand(
  port: number,
  command: readonly string[] | string,
  range: number,
  { clients, pipeline, requests }: Omit<RedisLoad, "command">,
): Promise<number> {
  const isBuiltIn = typeof command === "string";
  const child = Bun.spawn(
    [
      "redis-benchmark",
      ...["-p", String(port), "-c", String(clients), "-P", String(pipeline), "-n", String(requests)],
      ...["-d", "100", "-r", String(range), "--csv"],
      ...(isBuiltIn ? ["-t", command.toLowerCase()] : command),
    ],
    { stdin: "ignore", stdout: "pipe", stderr: "pipe" },
  );
  const [output, complaints, code] = await Promise.all([
    child.stdout.text(),
    child.stderr.text(),
    child.exited,
  ]);
  const rate = rateIn(output, isBuiltIn ? command : command.join(" "));
  if (code !== 0 || rate === undefined)
    throw new Error(`redis-benchmark ended with ${code}: ${complaints}${output}`);
  return rate;
}

/** Loads the script, and returns a command that runs it for one of many clients. */
async function rateLimit(port: number): Promise<readonly string[]> {
  const client = new RedisClient(`redis://127.0.0.1:${port}`);
  const sha = String(await client.send("SCRIPT", ["LOAD", RATE_LIMIT]));
  client.close();
  return ["evalsha", sha, "1", "client:__rand_int__", "1", "60000"];
}

/** Finds the operations per second in lines such as `"SET","52631.58","0.789",...`. */
export function rateIn(csv: string, command: string): number | undefined {
  // redis-benchmark does not escape the commas and quotes in a command.
  const [, rest = ""] = csv.split(`"${command}","`);
  const rate = Number.parseFloat(rest);
  return rate > 0 ? rate : undefined;
}
