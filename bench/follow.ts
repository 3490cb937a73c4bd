/**
 * `bun run bench import-follow` measures `import --follow` with a real redis-server on loopback: the load of
 * the snapshot, the lag under writes, the cut-over, and the peak memory. Linux only.
 */
import { CLI } from "../test/support/cli.ts";
import { CommandProcess } from "../test/support/command-process.ts";
import { eventually } from "../test/support/eventually.ts";
import { run } from "../test/support/server/redis-peers.ts";
import { RespClient } from "../test/support/server/resp-client.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, whole } from "./harness/options.ts";
import { report, tableOf } from "./harness/output.ts";
import { startRedis } from "./harness/peers.ts";
import { patiently } from "./harness/settling.ts";
import { median } from "./harness/statistics.ts";
import { MIB, peakMibOf } from "./harness/usage.ts";

const KEY_BYTES = 16;
const FILL_KEYS = 20_000;
const TICK_MS = 10;
const PROBE_EVERY_MS = 50;
const HOUR_MS = 3_600_000;
/** Each key has a deadline, and a value that compresses little. */
const FILL = `local parts = {}
for i = 1, 4096 do parts[i] = redis.sha1hex(ARGV[1] .. i) end
local noise = table.concat(parts)
for i = ARGV[1] + 0, ARGV[2] - 1 do
  local from = math.random(#noise - ARGV[3])
  redis.call('SET', string.format('key:%012d', i), noise:sub(from, from + ARGV[3] - 1), 'EX', 86400)
end`;

const { mib, valueBytes, rate, seconds, nodes, groups, transactions } = workloadCommand("import-follow")
  .option("--mib <n>", "size of the source's keys and values", positive, 200)
  .option("--value-bytes <n>", "length of a value", positive, 200)
  .option("--rate <n>", "writes per second to the source", whole(0), 10_000)
  .option("--seconds <n>", "duration of the writes", positive, 20)
  .option("--nodes <n>", "nodes of the cluster", positive, 1)
  .option("--groups <n>", "Raft groups of the cluster", positive, 1)
  .option("--transactions", "put each two writes into a transaction")
  .parse()
  .opts<
    Record<"mib" | "valueBytes" | "rate" | "seconds" | "nodes" | "groups", number> & { transactions?: true }
  >();
const keys = Math.ceil((mib * MIB) / (KEY_BYTES + valueBytes));

await using redis = await startRedis({ isDiskless: true });
using source = await RespClient.connect(redis.ports[0]!);
await using servers = await startFlotilla(nodes, { shards: 64, groups });
for (let from = 0; from < keys; from += FILL_KEYS)
  await run(source, [["EVAL", FILL, "0", `${from}`, `${Math.min(keys, from + FILL_KEYS)}`, `${valueBytes}`]]);

const startMs = performance.now();
const args = ["--addr", servers.addresses[0]!, "import", `redis://127.0.0.1:${redis.ports[0]}`, "--follow"];
const follow = new CommandProcess([process.execPath, CLI, ...args], ".");
await patiently(
  "the end of the load",
  async () => follow.out.includes("caught up") || follow.process.exitCode !== null,
);
if (follow.process.exitCode !== null) throw new Error(follow.err);
const loadSeconds = (performance.now() - startMs) / 1000;
const writing = write();
const lagsMs = await probeUntil(writing);
const writes = await writing;
const peakMib = peakMibOf(follow.process);
const stopMs = performance.now();
follow.process.kill("SIGINT");
if ((await follow.exitCode()) !== 0) throw new Error(follow.err);
const half = lagsMs.length >> 1;
report(
  tableOf(
    ["figure", "value"],
    [
      ["keys", keys],
      ["load, seconds", loadSeconds],
      ["writes per second", writes / seconds],
      ["median lag in the first half, ms", median(lagsMs.slice(0, half))],
      ["median lag in the second half, ms", median(lagsMs.slice(half))],
      ["longest lag, ms", Math.max(...lagsMs)],
      ["cut-over, ms", performance.now() - stopMs],
      ["peak memory, MiB", peakMib],
    ],
  ),
);

/** Returns the number of writes. */
async function write(): Promise<number> {
  using client = await RespClient.connect(redis.ports[0]!);
  const value = "v".repeat(valueBytes);
  const any = (count: number): string => `${Math.floor(Math.random() * count)}`;
  const pair = (): string[][] => [
    ["SET", `key:${any(keys).padStart(12, "0")}`, value, "EX", "86400"],
    [
      ["INCR", `counter:${any(10_000)}`],
      ["HSET", `hash:${any(1000)}`, any(100), value],
      ["ZADD", `zset:${any(1000)}`, any(1e6), any(100)],
    ][Number(any(3))]!,
  ];
  let writes = 0;
  for (
    const fromMs = performance.now();
    performance.now() - fromMs < 1000 * seconds;
    await Bun.sleep(TICK_MS)
  ) {
    const pairs = Array.from({ length: (((performance.now() - fromMs) * rate) / 1000 - writes) >> 1 }, pair);
    await run(
      client,
      pairs.flatMap((commands) => (transactions ? [["MULTI"], ...commands, ["EXEC"]] : commands)),
    );
    writes += 2 * pairs.length;
  }
  return writes;
}

/** The times from a write to the source until a read of the cluster returns it. */
async function probeUntil(end: Promise<unknown>): Promise<number[]> {
  using copy = await RespClient.connect(servers.ports[0]!);
  const lagsMs: number[] = [];
  while (Bun.peek.status(end) === "pending") {
    await Bun.sleep(PROBE_EVERY_MS * Math.random());
    const writtenMs = performance.now();
    await run(source, [["SET", "probe", `${writtenMs}`]]);
    await eventually("the probe", async () => (await copy.call("GET", "probe")).endsWith(`${writtenMs}`), {
      deadlineMs: HOUR_MS,
      intervalMs: 5,
    });
    lagsMs.push(performance.now() - writtenMs);
  }
  return lagsMs;
}
