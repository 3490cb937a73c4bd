/**
 * `bun run bench:backup` measures the commands that move data: backup beside `tar` with zstd, and restore and
 * import beside `redis-cli --pipe`. Each load goes into a new cluster on loopback. Needs tar, zstd and
 * redis-cli. Linux only.
 */
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import { connect } from "../src/client/client.ts";
import { createProgress } from "../src/load/progress.ts";
import { CLI } from "../test/support/cli.ts";
import { formatNumber, MIB, tableOf } from "./collections/bench-node.ts";
import { type FlotillaServers, startFlotilla } from "./compare/servers.ts";

interface Measured {
  readonly seconds: number;
  readonly peakMib: number;
}

const KEY_BYTES = 16;
const PROBES = 8;
const USUAL_MS = 3000;

const { mib, nodes, valueBytes, prefix } = new Command("bench:backup")
  .description("Measure backup, restore, export and import.")
  .option("--mib <n>", "size of all keys and values", positive, 200)
  .option("--nodes <n>", "nodes of each cluster", positive, 1)
  .option("--value-bytes <n>", "length of a value", positive, 200)
  .addOption(
    new Option("--prefix <data>", "measure only restore --prefix, of all strings or of one hash").choices([
      "strings",
      "hash",
    ]),
  )
  .parse()
  .opts<{ mib: number; nodes: number; valueBytes: number; prefix?: "strings" | "hash" }>();
const keys = Math.ceil((mib * MIB) / (KEY_BYTES + valueBytes));
const directory = mkdtempSync(join(tmpdir(), "flotilla-bench-backup-"));
const [commands, backups, archive, rdb] = ["commands", "backups", "data.tar.zst", "dump.rdb"].map((name) =>
  join(directory, name),
) as [string, string, string, string];
const progress = createProgress(process.stderr);
try {
  const report = await (prefix === undefined ? measure() : measurePrefix());
  progress.finish();
  console.log(report);
} finally {
  rmSync(directory, { recursive: true });
}

async function measure(): Promise<string> {
  progress.show("writing the commands");
  await writeCommands();
  const [pipe, saved] = await load(pipeCommands, measureSaving);
  const [restore] = await load((servers) => flotilla(servers, "restore", backups));
  const [imported] = await load((servers) => flotilla(servers, "import", rdb));
  const { tar, backup, exported, usualMs, duringMs } = saved!;
  const row = (name: string, { seconds, peakMib }: Measured, beside: Measured): [string, ...number[]] => [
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
    `${formatNumber(keys)} keys, ${mib} MiB, nodes: ${nodes}. The backup has ${formatNumber(mibOf(backups))} MiB, tar's archive of one node ${formatNumber(mibOf(archive))} MiB.`,
    `p99 of ${PROBES} clients that read and write: usually ${formatNumber(usualMs)} ms, during a backup ${formatNumber(duringMs)} ms (${formatNumber(duringMs / usualMs)} times).`,
  ].join("\n");
}

async function measurePrefix(): Promise<string> {
  progress.show("writing the commands");
  await writeCommands();
  await load(pipeCommands, (servers) => flotilla(servers, "backup", backups));
  rmSync(commands);
  const [{ seconds, peakMib }] = await load((servers) =>
    flotilla(servers, "restore", backups, "--prefix", "key:", "--yes"),
  );
  return tableOf(
    ["command", "MiB", "seconds", "peak memory, MiB"],
    [[`restore --prefix, ${prefix}`, mib, seconds, peakMib]],
  );
}

function pipeCommands({ ports }: FlotillaServers): Promise<Measured> {
  return run(["redis-cli", "-p", String(ports[0]), "--pipe"], commands);
}

/** Fills a new cluster, checks its number of keys, and passes it on. */
async function load<T>(
  fill: (servers: FlotillaServers) => Promise<Measured>,
  use?: (servers: FlotillaServers) => Promise<T>,
): Promise<[Measured, T | undefined]> {
  await using servers = await startFlotilla(nodes);
  const measured = await fill(servers);
  const client = await connect({ addresses: [servers.processes[0]!.address], requestTimeoutMs: 600_000 });
  const found = Number(await client.command(prefix === "hash" ? ["HLEN", "key:hash"] : ["DBSIZE"]));
  client.close();
  if (found !== keys) throw new Error(`the cluster has ${found} keys instead of ${keys}`);
  return [measured, await use?.(servers)];
}

async function measureSaving(servers: FlotillaServers) {
  // The first run warms the node up, and lets the compactions of the load end.
  await p99Ms(servers, Bun.sleep(USUAL_MS));
  const usualMs = await p99Ms(servers, Bun.sleep(USUAL_MS));
  const duringMs = await p99Ms(servers, flotilla(servers, "backup", backups));
  const backup = await flotilla(servers, "backup", backups, "--keep", "1");
  const exported = await flotilla(servers, "export", rdb);
  await Promise.all(servers.processes.map((node) => node.kill("SIGTERM")));
  const tar = await run(["tar", "--zstd", "-cf", archive, "-C", servers.processes[0]!.dataDirectory, "."]);
  return { tar, backup, exported, usualMs, duringMs };
}

async function p99Ms({ processes }: FlotillaServers, until: Promise<unknown>): Promise<number> {
  const client = await connect({ addresses: processes.map(({ address }) => address) });
  const latencies: number[] = [];
  const probe = async (): Promise<void> => {
    for (let n = 0; Bun.peek.status(until) === "pending"; n++) {
      const key = keyAt(Math.floor(Math.random() * keys));
      const startMs = performance.now();
      await (n % 2 === 0 ? client.get(key) : client.put(key, newValue()));
      latencies.push(performance.now() - startMs);
      await Bun.sleep(1);
    }
  };
  await Promise.all([until, ...Array.from({ length: PROBES }, probe)]).finally(() => client.close());
  return latencies.sort((a, b) => a - b)[Math.floor(0.99 * latencies.length)]!;
}

function flotilla({ processes }: FlotillaServers, ...args: string[]): Promise<Measured> {
  return run([process.execPath, CLI, "--addr", processes[0]!.address, ...args]);
}

async function run(command: readonly string[], input?: string): Promise<Measured> {
  progress.show(command.slice(command[0] === process.execPath ? 4 : 0)[0]!);
  const startMs = performance.now();
  const child = Bun.spawn([...command], {
    stdin: input === undefined ? "ignore" : Bun.file(input),
    stdout: "ignore",
    stderr: "pipe",
  });
  // The peak that the system reports after the exit includes the memory of this process.
  let peakMib = 0;
  const timer = setInterval(async () => {
    const status = await Bun.file(`/proc/${child.pid}/status`)
      .text()
      .catch(() => "");
    peakMib = Math.max(peakMib, Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? 0) / 1024);
  }, 20);
  const [code, errors] = await Promise.all([child.exited, child.stderr.text()]);
  clearInterval(timer);
  if (code !== 0) throw new Error(`${command.join(" ")} failed: ${errors}`);
  return { seconds: (performance.now() - startMs) / 1000, peakMib };
}

async function writeCommands(): Promise<void> {
  const file = Bun.file(commands).writer();
  const head = prefix === "hash" ? "*4\r\n$4\r\nHSET\r\n$8\r\nkey:hash" : "*3\r\n$3\r\nSET";
  for (let index = 0; index < keys; index++) {
    void file.write(`${head}\r\n$${KEY_BYTES}\r\n${keyAt(index)}\r\n$${valueBytes}\r\n${newValue()}\r\n`);
    if (index % 4096 === 0) await file.flush();
  }
  await file.end();
}

function keyAt(index: number): string {
  return `key:${String(index).padStart(KEY_BYTES - 4, "0")}`;
}

/** Random hexadecimal digits, which compress to half their length. */
function newValue(): string {
  return crypto
    .getRandomValues(Buffer.allocUnsafe(Math.ceil(valueBytes / 2)))
    .toString("hex")
    .slice(0, valueBytes);
}

function mibOf(path: string): number {
  if (statSync(path).isFile()) return statSync(path).size / MIB;
  return readdirSync(path).reduce((sum, name) => sum + mibOf(join(path, name)), 0);
}

function positive(text: string): number {
  const value = Number(text);
  if (Number.isInteger(value) && value > 0) return value;
  throw new InvalidArgumentError("Expected a positive whole number.");
}
