/**
 * `bun run bench backup` measures the commands that move data: backup beside `tar` with zstd, and restore and
 * import beside `redis-cli --pipe`. Each load goes into a new cluster on loopback. Needs tar, zstd and
 * redis-cli. Linux only.
 */

import { randomInt } from "node:crypto";
import { rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { Option } from "commander";
import { temporaryDirectory } from "./harness/cleanup.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { type Nodes, startFlotilla } from "./harness/nodes.ts";
import { whole } from "./harness/options.ts";
import { formatNumber, report, tableOf, tell } from "./harness/output.ts";
import { type Finished, measureProgram, requirePrograms } from "./harness/programs.ts";
import { percentile } from "./harness/statistics.ts";
import { concurrently, latenciesUntil } from "./harness/timing.ts";
import { directoryBytes, MIB } from "./harness/usage.ts";
import { numbered } from "./load/redis-load.ts";

const KEY_BYTES = 16;
const PROBES = 8;
const USUAL_MS = 3000;

const { mib, nodes, valueBytes, prefix } = workloadCommand("backup")
  .option("--mib <n>", "size of all keys and values", whole(1), 200)
  .option("--nodes <n>", "nodes of each cluster", whole(1), 1)
  .option("--value-bytes <n>", "length of a value", whole(1), 200)
  .addOption(
    new Option("--prefix <data>", "measure only restore --prefix, of all strings or of one hash").choices([
      "strings",
      "hash",
    ]),
  )
  .parse()
  .opts<{ mib: number; nodes: number; valueBytes: number; prefix?: "strings" | "hash" }>();
const keys = Math.ceil((mib * MIB) / (KEY_BYTES + valueBytes));
using directory = temporaryDirectory();
const [commands, backups, archive, rdb] = ["commands", "backups", "data.tar.zst", "dump.rdb"].map((name) =>
  join(directory.path, name),
) as [string, string, string, string];
requirePrograms("redis-cli", ...(prefix === undefined ? ["tar", "zstd"] : []));
tell("writing the commands");
await writeCommands();
report(await (prefix === undefined ? measure() : measurePrefix()));

async function measure(): Promise<string> {
  const [pipe, saved] = await load(pipeCommands, measureSaving);
  const [restore] = await load((servers) => servers.measureCommand("restore", backups));
  const [imported] = await load((servers) => servers.measureCommand("import", rdb));
  const { tar, backup, exported, usualMs, duringMs } = saved!;
  const row = (name: string, { seconds, peakMib }: Finished, beside: Finished): [string, ...number[]] => [
    name,
    seconds,
    mib / seconds,
    seconds / beside.seconds,
    peakMib,
  ];
  return [
    tableOf(
      ["command", "seconds", "MiB/s", "ratio of time", "peak memory, MiB"],
      [
        row("tar with zstd", tar, tar),
        row("backup", backup, tar),
        row("export dump.rdb", exported, tar),
        row("redis-cli --pipe", pipe, pipe),
        row("restore", restore, pipe),
        row("import dump.rdb", imported, pipe),
      ],
    ),
    `${formatNumber(keys)} keys, ${mib} MiB, nodes: ${nodes}. The backup has ${formatNumber(directoryBytes(backups) / MIB)} MiB, tar's archive of one node ${formatNumber(statSync(archive).size / MIB)} MiB.`,
    `p99 of ${PROBES} clients that read and write: usually ${formatNumber(usualMs)} ms, during a backup ${formatNumber(duringMs)} ms (${formatNumber(duringMs / usualMs)} times).`,
  ].join("\n");
}

async function measurePrefix(): Promise<string> {
  await load(pipeCommands, (servers) => servers.measureCommand("backup", backups));
  rmSync(commands);
  const [{ seconds, peakMib }] = await load((servers) =>
    servers.measureCommand("restore", backups, "--prefix", "key:", "--yes"),
  );
  return tableOf(
    ["command", "MiB", "seconds", "peak memory, MiB"],
    [[`restore --prefix, ${prefix}`, mib, seconds, peakMib]],
  );
}

function pipeCommands({ ports }: Nodes): Promise<Finished> {
  return measureProgram(["redis-cli", "-p", String(ports[0]), "--pipe"], commands);
}

/** Fills a new cluster, checks its number of keys, and passes it on. */
async function load<T>(
  fill: (servers: Nodes) => Promise<Finished>,
  use?: (servers: Nodes) => Promise<T>,
): Promise<[Finished, T | undefined]> {
  await using servers = await startFlotilla(nodes);
  const measured = await fill(servers);
  using client = await servers.connect({ requestTimeoutMs: 600_000 });
  const found = Number(await client.command(prefix === "hash" ? ["HLEN", "key:hash"] : ["DBSIZE"]));
  if (found !== keys) throw new Error(`the cluster has ${found} keys instead of ${keys}`);
  return [measured, await use?.(servers)];
}

async function measureSaving(servers: Nodes) {
  // The first run warms the node up, and lets the compactions of the load end.
  await p99Ms(servers, Bun.sleep(USUAL_MS));
  const usualMs = await p99Ms(servers, Bun.sleep(USUAL_MS));
  const duringMs = await p99Ms(servers, servers.measureCommand("backup", backups));
  const backup = await servers.measureCommand("backup", backups, "--keep", "1");
  const exported = await servers.measureCommand("export", rdb);
  await Promise.all(servers.processes.map((node) => node.kill("SIGTERM")));
  const tar = await measureProgram([
    "tar",
    "--zstd",
    "-cf",
    archive,
    "-C",
    servers.processes[0]!.dataDirectory,
    ".",
  ]);
  return { tar, backup, exported, usualMs, duringMs };
}

async function p99Ms(servers: Nodes, end: Promise<unknown>): Promise<number> {
  using client = await servers.connect();
  const request = (): Promise<unknown> => {
    const key = numbered("key:", randomInt(keys));
    return randomInt(2) === 0 ? client.get(key) : client.put(key, newValue());
  };
  return percentile((await concurrently(PROBES, () => latenciesUntil(end, request, 1))).flat(), 99);
}

async function writeCommands(): Promise<void> {
  const file = Bun.file(commands).writer();
  const head = prefix === "hash" ? "*4\r\n$4\r\nHSET\r\n$8\r\nkey:hash" : "*3\r\n$3\r\nSET";
  for (let index = 0; index < keys; index++) {
    void file.write(
      `${head}\r\n$${KEY_BYTES}\r\n${numbered("key:", index)}\r\n$${valueBytes}\r\n${newValue()}\r\n`,
    );
    if (index % 4096 === 0) await file.flush();
  }
  await file.end();
}

/** Random hexadecimal digits, which compress to half their length. */
function newValue(): string {
  return crypto
    .getRandomValues(Buffer.allocUnsafe(Math.ceil(valueBytes / 2)))
    .toString("hex")
    .slice(0, valueBytes);
}
