/** Runs every workload at a tiny size, through the real program. */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../test/support/eventually.ts";
import { hasBenchPrograms } from "../test/support/prerequisites.ts";
import { type TemporaryDirectory, temporaryDirectory } from "./harness/cleanup.ts";
import { startEtcd } from "./harness/peers.ts";
import { descendantsOf, residentMibOf } from "./harness/usage.ts";
import { WORKLOADS } from "./workloads.ts";

const SHORT = "--rounds 1 --scale 0.02 --warmup 0.05";

/** The rates at the end of a comparison. The CPU time of a tiny turn may be below one tick of the kernel. */
const RATES = ".* # # \\S+ \\S+ to \\S+\n";

/** The arguments of each workload, and patterns for its output, in which `#` is a number above zero. */
const TINY: Readonly<Record<string, readonly [args: string, ...prints: string[]]>> = {
  headline: [
    `${SHORT} --rows three.*(SET|put|kill)|on.1.key|JSON.SET|BF|limit|Bull|secured|kvrocks --kills 1 --latency-seconds 0.5 --latency-keys 100 --latency-rate 100`,
    "TLS.*\n. `SET` . #/s . #/s .#",
    "`LPOP` on one key . #/s( . #/s .#.){2}",
    "HTTP put, 64 connections . #/s . #/s .#",
    "`kill -9` of the leader . # ms[ |]+# ms .#",
    "Latency of three nodes[\\s|:\\w-]+`GET` latency, p50 . # ms . # ms",
  ],
  cost: [
    `${SHORT} --keys 100 --redis --rows one.*(HGET,.lone|large|ZADD|Bull)|database.*GET|70%|SET,.pipelines,.through`,
    ...["HGET, lone", "large HSET, pipelines", "ZADD, pipelines", "BullMQ job"].map(
      (row) => `one node: ${row} # \\S+ # # # - # # # - # #`,
    ),
    "in database 1: GET, pipelines # \\S+ # # # - # # # - - -",
    "three nodes: 70% GET of 1 KB, 1,000 a second # \\S+ # # # - # # # - # #",
    "three nodes: SET, pipelines, through a follower # \\S+ # # # - # # # - - -",
  ],
  commands: [
    "--rounds 1 --scale 0.002 --warmup 0.001 --rows ^list.50:|^JSON.1000:|^HTTP.100:|^binary.protocol.100:",
    "list 50: DUMP <a>, single # # #",
    "JSON 1000: JSON.GET <a> \\$.first # # #",
    "HTTP 100: PUT # # #",
    "binary protocol 100: get, single # # #",
    "ours beside Redis # #",
  ],
  compare: [
    `${SHORT} --kills 1 --rows transfers|MSET|absent|GET,.DEL|HTTP.*get`,
    `transfers, 64 clients etcd ${RATES}`,
    "absent key lmdb #",
    `GET, DEL redis ${RATES}`,
    `get, 64 connections etcd ${RATES}`,
    "coordinator SET # #",
  ],
  latency: [
    "--rounds 1 --seconds 1 --warmup 0 --keys 10 --rate 100 --restart --subjects ours,redis",
    "Flotilla 1( #){8}",
    "Redis 1( #){8}",
  ],
  search: ["--documents 200 --seconds 0.02", "exact neighbors #", "100 words # 0 # #"],
  vectors: ["--vectors 1000 --dimensions 64 --queries 2 --rows VSIM,HNSW", "VSIM( #){8}", "HNSW( #){8}"],
  indexes: ["--indexes 3 --turns 1", "outside the indexes( #){4}", "FT.SEARCH -( #){3}"],
  rebuild: ["--mib 40", "rebuilding #", "0 errors"],
  backup: ["--mib 1", "restore( #){4}", "during a backup # ms"],
  cache: ["--percent 0.2", "Flotilla # #\nRedis # #", "full and evicting #", "20 # #"],
  collections: [
    "--percent 1 --parts delay,queue,memory,uncached",
    "XRANGE # # #",
    "100,000 # #",
    "everything # # #",
    "ms: ours #",
  ],
  compaction: ["--flushes 100", "write #; space #"],
  engine: ["--num 500 --ops fillbatch", "ratio to classic-level\nfillbatch # # #"],
  gossip: ["--seconds 2 --deaths 1 --sizes 3", "3( #){8}"],
  groups: ["--mib 1 --rounds 1 --clients 1", '"joinerPeakMib":#', '"split","medianPauseMs":#'],
  "idle-groups": ["--shards 2 --seconds 0.1 --settle-seconds 0.1", '"residentMib":#'],
  "import-follow": [
    "--mib 0.1 --seconds 1 --rate 100 --mirror --list 10",
    "longest lag, ms # #",
    "peak memory, MiB # #",
  ],
  large: [
    "--dir . --keys 1000 --seconds 0.1 --parts reads,join,restart,lagging,restore",
    "HSETs a second # #",
    "voters, s #",
    "restart: time, s #",
    "new replica: bytes that the receiver wrote.* #",
    "lagging replica: time, s #",
    "backup: p99 of the writes, ms #",
    "restore: time, s #",
  ],
  "large-steps": [
    "--memory-mib 512 --rows MSET --places redis single",
    "MSET.* redis # #",
    "MSET.* single # #",
  ],
  leaderless: [
    "--rounds 1 --seconds 0.1 --kills 1 --mib 1",
    `all raft: get ${RATES}`,
    'KillMs":."median":#',
    '"sentMib":#',
  ],
  load: ["--protocol etcd --seconds 0.5 --warmup 0 --clients 2", "# ops/s", " 0 errors"],
  memory: ["--clients 2 --places single --rows large.reads", "large reads, HTTP single # 0 0 #"],
  network: [
    "--scale 0.02 --round-trip-ms 4 --mbit 100 --rows ET|job|join",
    "GET of 100 bytes ours( #){4}\nGET of 100 bytes etcd( #){4}",
    "100 waiting workers ours( #){4}",
    "join, large values ours( #){4}.*\njoin, large values etcd( #){4}",
  ],
  overload: [
    "--scale 0.01 --setups follower --loads scripts,pipeline-surge,tls-connections,expiry,fan-out",
    "scripts rate.*\nredis( #){4} 0 - - 0 0 -\nours, follower( #){4}( \\d+){3} 0 0 -",
    "pipeline-surge rate.*\nredis .*\nours, follower( \\S+){2} # #",
    "tls-connections rate.*\nredis( #){4}.*\nours, follower( #){4}",
    "expiry rate.*\nredis # - .*\nours, follower # - ",
    "fan-out rate.*\nredis( #){4} 0 - - 0 0 -\nours, follower( #){4}",
  ],
  pipelines: ["--keys 1000", '"MSET","keysPerCommand":10,"oneGroupMs":#,"eightGroupsMs":#'],
  placement: ["--nodes 4 --shards 16", "join # copies"],
  queues: [
    "redis pops --faults 0 --rounds 1 --scale 0.02",
    "celery 3 0 0",
    `3 nodes: BRPOP.* without ${RATES}`,
  ],
  scrub: [
    "--keys 4000 --mib-per-second 1 --rate 100 --rounds 1 --seconds 0.1",
    "files # # # # #",
    "replicas # # # # #",
  ],
  security: ["--seconds 0.2 --rounds 1", '"handshakesPerSecond":#', '"get".*"ratio":#'],
  soak: ["--minutes 0.07 --interval-seconds 1 --rate 50", "n3 requests: # succeeded, 0 failed"],
  watch: ["--rounds 1 --scale 0.05", `256 clients etcd ${RATES}`, `no watchers ${RATES}`, "p99 # # #"],
};

describe.if(hasBenchPrograms)("with etcd, Kvrocks and the other programs of the benchmarks", () => {
  test.each(WORKLOADS.filter(({ name }) => name !== "scale"))(
    "$name prints its figures, and leaves no files",
    async ({ name }) => {
      const [args, ...prints] = TINY[name]!;
      using home = temporaryDirectory();
      await using target = name === "load" ? await startEtcd() : undefined;
      const address = target ? ` --addr 127.0.0.1:${target.ports[0]}` : "";
      const { code, output, errors } = await run(`${name} ${args}${address}`, home);
      // The figures of a soak of seconds need not level off.
      expect(code, errors + output).toBe(output.includes("DID NOT LEVEL OFF") ? 1 : 0);
      for (const text of prints) expect(output).toMatch(patternOf(text));
      expect(readdirSync(home.path)).toEqual([]);
    },
  );

  test("scale prints its figures, or none if it cannot reserve CPU time", async () => {
    using home = temporaryDirectory();
    const args = "--loads mixed --clients 1 --rounds 1 --seconds 0.1 --warmup 0.1 --settle-seconds 0.1";
    const { code, output, errors } = await run(`scale ${args}`, home);
    const isRefused = errors.includes("cannot reserve a share of a core");
    expect(code, errors).toBe(isRefused ? 1 : 0);
    expect(output).toMatch(patternOf(isRefused ? "^$" : "mixed 9 nodes # # to # #[^]*error of the control"));
    expect(readdirSync(home.path)).toEqual([]);
  });

  test("SIGINT ends the servers, and removes their data", async () => {
    using home = temporaryDirectory();
    const child = start("watch", home);
    const servers = await eventually("six servers run", () => {
      const pids = descendantsOf(child.pid);
      return pids.length === 6 && pids;
    });
    child.kill("SIGINT");
    expect(await child.exited).toBe(130);
    expect(servers.filter((pid) => residentMibOf({ pid }) > 0)).toEqual([]);
    expect(readdirSync(home.path)).toEqual([]);
  });
});

test("SIGINT ends a run that never returns to the event loop", async () => {
  using home = temporaryDirectory();
  const child = start(".", home);
  await child.stdout.getReader().read();
  child.kill("SIGINT");
  await child.exited;
  expect(child.signalCode).toBe("SIGINT");
});

test("the cleanup spares the children of the shell that the run has replaced", async () => {
  const script = 'exec "$0" bench.ts compare --help > >(sort)';
  const child = Bun.spawn(["bash", "-c", script, process.execPath], { cwd: import.meta.dir });
  expect(await child.stdout.text()).toContain("--baseline");
});

test.each([
  ["--help", 0, "headline the published tables"],
  ["compare --help", 0, "--baseline <version>"],
  ["block:.lookup", 0, "/iter"],
  // As a filter, this also shows that no workload hides a microbenchmark.
  [WORKLOADS.map(({ name }) => name).join("|"), 2, "is not a workload"],
  ["compare --rounds 0", 2, "Expected a whole number"],
  ["compare --baseline 0.0.0", 2, "the baseline 0.0.0 is neither"],
  ["headline --parts single", 1, "needs redis-server and kvrocks on the PATH"],
])("without other programs, bench %s exits with %d", async (args, expectedCode, text) => {
  using home = temporaryDirectory();
  const { code, output, errors } = await run(args, home, { PATH: home.path });
  expect(output + errors).toContain(text);
  expect(code).toBe(expectedCode);
});

test("latency reports its run with earlier ones of that load", async () => {
  using home = temporaryDirectory();
  const args =
    "latency --subjects ours --rounds 1 --seconds 1 --warmup 0 --rate 100 --results runs --chart svg";
  for (const [keys, runs] of [
    [10, 1],
    [20, 1],
    [10, 2],
  ])
    expect((await run(`${args} --keys ${keys}`, home)).output).toContain(`Flotilla ${runs} `);
  expect(readFileSync(join(home.path, "svg"), "utf8").match(/<polyline points="[\d, ]+"/g)).toHaveLength(2);
});

function patternOf(text: string): RegExp {
  return new RegExp(text.replaceAll("#", "[0.]*[1-9][\\d,.]*"));
}

function start(args: string, { path }: TemporaryDirectory, env = {}): Bun.ReadableSubprocess {
  const command = [process.execPath, join(import.meta.dir, "bench.ts"), ...args.split(" ")];
  return Bun.spawn(command, { cwd: path, env: { ...process.env, TMPDIR: path, ...env }, stderr: "pipe" });
}

/** The output has single blanks between its columns. */
async function run(
  ...args: Parameters<typeof start>
): Promise<{ code: number; output: string; errors: string }> {
  const child = start(...args);
  const [code, output, errors] = await Promise.all([child.exited, child.stdout.text(), child.stderr.text()]);
  return { code, output: output.replaceAll(/ +/g, " "), errors };
}
