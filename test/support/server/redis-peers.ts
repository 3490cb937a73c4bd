/** Real servers of several versions, and data for them that uses every type and encoding. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { seededRandom } from "../../../src/lib/prng.ts";
import { startRedisServer } from "./redis-server.ts";
import { RespClient, type Word } from "./resp-client.ts";

export interface PeerProgram {
  /** Such as `Redis 7.2`. */
  readonly name: string;
  readonly path: string;
  /** Such as 7.2. */
  readonly version: number;
}

export function programAt(path: string): PeerProgram {
  const [, name, version] = /^(\w+) server v=(\d+\.\d+)/.exec(
    Bun.spawnSync([path, "--version"]).stdout.toString(),
  )!;
  return { name: `${name} ${version}`, path, version: Number(version) };
}

const onPath = Bun.which("redis-server");
/** The redis-server on the PATH, if it has functions. */
export const usualPeer = [onPath ?? []]
  .flat()
  .map(programAt)
  .find(({ version }) => version >= 7);

/** The programs `$FLOTILLA_TEST_PEERS/<any>/bin/redis-server`, and that of the operating system. */
export function furtherPeers(): PeerProgram[] {
  const folder = process.env.FLOTILLA_TEST_PEERS ?? "";
  const installed = existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name, "bin")) : [];
  const programs = [...installed, ...(process.env.PATH ?? "").split(":")]
    .map((directory) => join(directory, "redis-server"))
    .filter((path) => existsSync(path))
    .map(programAt);
  return [...new Map(programs.map((program) => [program.name, program])).values()];
}

/** `name`: as in `PeerProgram`. Says so if the program is not installed. */
export function peerNamed(name: string): PeerProgram | undefined {
  const program = furtherPeers().find((found) => found.name === name);
  if (program === undefined)
    console.log(`${name} is not in FLOTILLA_TEST_PEERS: nothing is compared with it`);
  return program;
}

export interface Peer extends AsyncDisposable {
  readonly port: number;
  readonly url: string;
  readonly client: RespClient;
  /** Returns the path of the RDB file. */
  save(): Promise<string>;
}

/** Returns once the server has loaded its file. */
export async function startPeer({ path, version }: PeerProgram, ...options: string[]): Promise<Peer> {
  const server = await startRedisServer(
    path,
    ...(version >= 7 ? ["--enable-debug-command", "yes"] : []),
    ...options,
  );
  const client = await RespClient.connect(server.port);
  while ((await client.call("DBSIZE")).startsWith("-LOADING"));
  return {
    port: server.port,
    url: `redis://127.0.0.1:${server.port}`,
    client,
    save: async () => {
      await run(client, [["SAVE"]]);
      return join(server.directory, "dump.rdb");
    },
    [Symbol.asyncDispose]: () => {
      client[Symbol.dispose]();
      return server.stop();
    },
  };
}

/** Throws if a command fails. */
export async function run(client: RespClient, commands: readonly (readonly Word[])[]): Promise<string[]> {
  const replies = await client.pipeline(commands);
  const failed = replies.findIndex((reply) => reply.startsWith("-"));
  if (failed >= 0) throw new Error(`${commands[failed]![0]} failed: ${replies[failed]}`);
  return replies;
}

export const LIBRARY =
  "#!lua name=greetings\nredis.register_function('greet', function() return 'hello' end)";
/** In the year 2100. */
export const DEADLINE_MS = 4_102_444_800_123;

/** `large`: the number of elements of the collections that Redis does not pack. */
export function everyEncoding(seed: number, large: number): Word[][] {
  const random = seededRandom(seed);
  const noise = (length: number): Uint8Array => Uint8Array.from({ length }, () => random.below(256));
  const times = (count: number, make: (i: number) => Word[]): Word[] =>
    Array.from({ length: count }, (_, i) => make(i)).flat();
  const integers = [
    "0",
    "12",
    "13",
    "-1",
    "127",
    "128",
    "4095",
    "-4096",
    "32768",
    "8388608",
    "2147483648",
    "-9223372036854775808",
  ];
  const items = [...integers, "", "007", "+1", "9223372036854775808", "text", noise(63)];
  const scores = ["-inf", "inf", "0", "1.5", "-3", "1e-300", "0.1", "7365267536584703", "1e21"];
  const commands: Word[][] = [
    ...items.map((item, i) => ["SET", `string:${i}`, item]),
    ["SET", "", "the empty key"],
    ["SET", "12345", "a key of digits"],
    ["SET", Uint8Array.of(0, 255, 13, 10, 128), noise(300)],
    ["SET", "compressed key ".repeat(20), "compressed value ".repeat(100)],
    ["SET", "string:long", noise(30 * large)],
    ["PFADD", "hyperloglog", "a", "b"],
    ["GEOADD", "places", "13.361389", "38.115556", "Palermo"],
    ["RPUSH", "list:packed", ...items, noise(300)],
    ["RPUSH", "list:large", ...times(large, (i) => [`element ${i % 100}`, noise(i % 40)]), noise(10 * large)],
    ["SADD", "set:16", "1", "-2"],
    ["SADD", "set:32", "1", "-70000"],
    ["SADD", "set:64", ...integers],
    ["SADD", "set:packed", ...items],
    ["SADD", "set:large", noise(100), ...times(large, (i) => [`${i}`, noise(20)])],
    ["HSET", "hash:packed", ...items.flatMap((item, i) => [item, items.at(-i)!])],
    ["HSET", "hash:large", "long", noise(100), ...times(large, (i) => [`field ${i}`, noise(i % 40)])],
    ["ZADD", "zset:packed", ...scores.flatMap((score, i) => [score, items[i]!])],
    [
      "ZADD",
      "zset:large",
      "0",
      noise(100),
      ...times(large, (i) => [scores[i] ?? `${random.float()}`, `member ${i}`]),
    ],
    ["XGROUP", "CREATE", "stream:empty", "group", "$", "MKSTREAM"],
  ];
  for (const [key, length] of [
    ["stream:small", 5],
    ["stream:large", large],
  ] as const) {
    for (let i = 1; i <= length; i++) {
      commands.push([
        "XADD",
        key,
        `${i}-${i % 3}`,
        ...(i % 4 === 0 ? ["other", noise(40)] : ["n", `${i}`, "m", "x"]),
      ]);
    }
    commands.push(
      ["XGROUP", "CREATE", key, "workers", "0"],
      ["XREADGROUP", "GROUP", "workers", "first", "COUNT", "3", "STREAMS", key, ">"],
      ["XCLAIM", key, "workers", "second", "0", "1-1"],
      ["XGROUP", "CREATECONSUMER", key, "workers", "idle"],
      ["XDEL", key, "2-2"],
    );
  }
  return [
    ...commands,
    ...["string:1", "hash:packed", "list:large", "stream:small"].map((key) => [
      "PEXPIREAT",
      key,
      `${DEADLINE_MS}`,
    ]),
    ["SELECT", "1"],
    ["SET", "string:1", "of database 1"],
    ["SELECT", "15"],
    ["HSET", "hash", "database", "15"],
    ["SELECT", "0"],
  ];
}
