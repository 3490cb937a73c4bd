/**
 * `bun run bench import-follow` measures `import --follow` with a real redis-server on loopback: the first
 * copy, the lag under writes, the cut-over, and the peak memory. With `--mirror`, it also measures `export
 * --follow`. Linux only.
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
import { median, percentile } from "./harness/statistics.ts";
import { MIB, peakMibOf } from "./harness/usage.ts";

const KEY_BYTES = 16;
const FILL_KEYS = 20_000;
const TICK_MS = 10;
const PROBE_EVERY_MS = 50;
const READ_EVERY_MS = 2;
const HOUR_MS = 3_600_000;
/** Each key has a deadline, and a value that compresses little. */
const FILL = `local parts = {}
for i = 1, 4096 do parts[i] = redis.sha1hex(ARGV[1] .. i) end
local noise = table.concat(parts)
for i = ARGV[1] + 0, ARGV[2] - 1 do
  local from = math.random(#noise - ARGV[3])
  redis.call('SET', string.format('key:%012d', i), noise:sub(from, from + ARGV[3] - 1), 'EX', 86400)
end`;

const FILL_LIST = "for i = 1, ARGV[1] + 0 do redis.call('RPUSH', 'list', 'element:' .. math.random(1e9)) end";

const options = workloadCommand("import-follow")
  .option("--mib <n>", "size of the source's keys and values", positive, 200)
  .option("--value-bytes <n>", "length of a value", positive, 200)
  .option("--rate <n>", "writes per second to the source", whole(0), 10_000)
  .option("--seconds <n>", "duration of the writes after the copy has caught up", positive, 20)
  .option("--nodes <n>", "nodes of the cluster", positive, 1)
  .option("--groups <n>", "Raft groups of the cluster", positive, 1)
  .option("--transactions", "put each two writes into a transaction")
  .option(
    "--mirror",
    "let Redis refuse replication, write during the copy too, and then export to another Redis",
  )
  .option("--list <n>", "elements of a list that changes in every batch of writes", whole(0), 0)
  .parse()
  .opts<
    Record<"mib" | "valueBytes" | "rate" | "seconds" | "nodes" | "groups" | "list", number> &
      Partial<Record<"transactions" | "mirror", true>>
  >();
const { mib, valueBytes, rate, seconds, nodes, groups, transactions, mirror, list } = options;
const keys = Math.ceil((mib * MIB) / (KEY_BYTES + valueBytes));

await using redis = await startRedis({ isDiskless: true, isManaged: mirror === true });
await using back = mirror && (await startRedis({ isDiskless: true }));
await using servers = await startFlotilla(nodes, { shards: 64, groups });
using filler = await RespClient.connect(redis.ports[0]!);
for (let from = 0; from < keys; from += FILL_KEYS)
  await run(filler, [["EVAL", FILL, "0", `${from}`, `${Math.min(keys, from + FILL_KEYS)}`, `${valueBytes}`]]);
await run(filler, [["EVAL", FILL_LIST, "0", `${list}`]]);

const { port } = await servers.leader();
const moves = [await move("import", redis.ports[0]!, port)];
if (back !== undefined) moves.push(await move("export", port, back.ports[0]!));
report(
  tableOf(
    ["figure", ...(mirror ? ["import", "export"] : ["value"])],
    Object.keys(moves[0]!).map((figure) => [figure, ...moves.map((figures) => figures[figure]!)]),
  ),
);

/** Follows the server at `from` into that at `to`, completes the copy, and compares the two. */
async function move(command: "import" | "export", from: number, to: number): Promise<Record<string, number>> {
  const url = `redis://127.0.0.1:${command === "import" ? from : to}`;
  const start = (...args: string[]) =>
    new CommandProcess([process.execPath, CLI, "--addr", servers.addresses[0]!, ...args], ".");
  const readsDuring = async (end: Promise<unknown>, writes: boolean): Promise<number[]> =>
    (await Promise.all([readUntil(from, end), writes && writeUntil(from, end)]))[0];
  const readsBefore = await readsDuring(Bun.sleep((1000 * seconds) / 4), true);
  const startMs = performance.now();
  const follow = start(command, url, "--follow");
  const caughtUp = patiently(
    "the end of the load",
    async () => follow.out.includes("caught up") || follow.process.exitCode !== null,
  );
  const readsInCopy = await readsDuring(caughtUp, mirror === true);
  if (follow.process.exitCode !== null) throw new Error(follow.err);
  const loadSeconds = (performance.now() - startMs) / 1000;
  const end = Bun.sleep(1000 * seconds);
  const [writes, lagsMs, readsAfter] = await Promise.all([
    writeUntil(from, end),
    probeUntil(from, to, end),
    readUntil(from, end),
  ]);
  const peakMib = peakMibOf(follow.process);
  const stopMs = performance.now();
  follow.process.kill("SIGINT");
  if ((await follow.process.exited) !== 0) throw new Error(follow.err);
  const comparedMs = performance.now();
  const comparison = start("compare", url);
  if ((await comparison.process.exited) !== 0) throw new Error(comparison.out + comparison.err);
  const half = lagsMs.length >> 1;
  return {
    keys,
    "load, seconds": loadSeconds,
    "writes per second": writes / seconds,
    "median lag in the first half, ms": median(lagsMs.slice(0, half)),
    "median lag in the second half, ms": median(lagsMs.slice(half)),
    "longest lag, ms": Math.max(...lagsMs),
    "cut-over, ms": comparedMs - stopMs,
    "peak memory, MiB": peakMib,
    "the source's p99 of GET before, ms": percentile(readsBefore, 99),
    "the source's p99 during the load, ms": percentile(readsInCopy, 99),
    "the source's p99 afterwards, ms": percentile(readsAfter, 99),
    "the source's longest GET, ms": [...readsInCopy, ...readsAfter].reduce((a, b) => Math.max(a, b)),
    "compare, seconds": (performance.now() - comparedMs) / 1000,
  };
}

function isPending(promise: Promise<unknown>): boolean {
  return Bun.peek.status(promise) === "pending";
}

/** The durations of single reads. */
async function readUntil(port: number, end: Promise<unknown>): Promise<number[]> {
  using client = await RespClient.connect(port);
  const timesMs: number[] = [];
  do {
    const startMs = performance.now();
    await client.call("GET", "probe");
    timesMs.push(performance.now() - startMs);
    await Bun.sleep(READ_EVERY_MS);
  } while (isPending(end));
  return timesMs;
}

/** Returns the number of writes. */
async function writeUntil(port: number, end: Promise<unknown>): Promise<number> {
  using client = await RespClient.connect(port);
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
  for (const fromMs = performance.now(); isPending(end); await Bun.sleep(TICK_MS)) {
    const pairs = Array.from({ length: (((performance.now() - fromMs) * rate) / 1000 - writes) >> 1 }, pair);
    await run(
      client,
      pairs.flatMap((commands) => (transactions ? [["MULTI"], ...commands, ["EXEC"]] : commands)),
    );
    if (list > 0) await run(client, [["LMOVE", "list", "list", "LEFT", "RIGHT"]]);
    writes += 2 * pairs.length;
  }
  return writes;
}

/** The times from a write to the source until a read of the copy returns it. */
async function probeUntil(from: number, to: number, end: Promise<unknown>): Promise<number[]> {
  using source = await RespClient.connect(from);
  using copy = await RespClient.connect(to);
  const lagsMs: number[] = [];
  while (isPending(end)) {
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
