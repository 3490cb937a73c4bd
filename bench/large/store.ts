/**
 * The processes of a subject, sized for a small machine, with their data in the directory of the benchmark.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { RedisClient } from "bun";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { cpuSecondsOf, NodeProcess } from "../../test/support/node-process.ts";
import { withMemory } from "../../test/support/programs.ts";
import { RespClient } from "../../test/support/server/resp-client.ts";
import { MIB, SMALL_MACHINE_MIB } from "../collections/bench-node.ts";

export const SUBJECTS = ["ours", "baseline", "kvrocks"] as const;
export type Subject = (typeof SUBJECTS)[number];

/** One part for one subject. The first five fields are the options of the same names. */
export interface Run {
  readonly dir: string;
  readonly keys: number;
  readonly seconds: number;
  readonly keep: boolean;
  readonly baseline?: string;
  readonly subject: Subject;
  readonly tell: (progress: string) => void;
}

/** The results of a run, by the names of their rows. */
export type Figures = Readonly<Record<string, number>>;

type Server = Pick<NodeProcess, "port" | "pid"> & { kill(): Promise<unknown> };

export const WAIT_MS_MAX = 1_800_000;
const SMALL_MACHINE = withMemory(SMALL_MACHINE_MIB * MIB);
/** The default of 4 GiB would hold all the data. */
const KVROCKS_CACHE_MIB = SMALL_MACHINE_MIB / 4;

export class Store implements AsyncDisposable {
  readonly directory: string;
  readonly #run: Run;
  readonly #isKept: boolean;
  #servers: Server[] = [];

  /** A store that is kept finds the data of an earlier run with the same subject and number of keys. */
  constructor(run: Run, isKept = false) {
    this.#run = run;
    this.#isKept = isKept;
    const prefix = join(run.dir, `large-${run.subject}-`);
    this.directory = isKept ? `${prefix}${run.keys}` : mkdtempSync(prefix);
    mkdirSync(this.directory, { recursive: true });
  }

  get ports(): number[] {
    return this.#servers.map(({ port }) => port);
  }

  /** Starts one server or a new cluster, and waits until it answers reads. */
  async start(count = 1): Promise<void> {
    const ports = freePorts(count);
    const peers = ports.map((port, i) => `n${i + 1}=127.0.0.1:${port}`).join();
    if (this.#run.subject === "kvrocks") this.#startKvrocks(ports[0]!);
    else await Promise.all(ports.map((port) => this.startNode(port, count === 1 ? [] : ["--peers", peers])));
    await eventually(`${this.#run.subject} answers reads`, async () => {
      using client = await RespClient.connect(ports[0]!);
      return (await client.call("EXISTS", "ready")) === ":0";
    });
  }

  async startNode(port: number, flags: readonly string[]): Promise<void> {
    const { subject, baseline } = this.#run;
    const id = `n${this.#servers.length + 1}`;
    const node = new NodeProcess(id, port, ["--data", join(this.directory, id), ...flags], SMALL_MACHINE);
    this.#servers.push(node);
    await node.start(subject === "baseline" ? join(baseline!, "src/bin/node.ts") : undefined);
    if (!node.lines.join().includes(`memoryMiB=${SMALL_MACHINE_MIB} `))
      throw new Error(`${id} did not size itself for ${SMALL_MACHINE_MIB} MiB`);
  }

  #startKvrocks(port: number): void {
    const settings = { port, dir: this.directory, "rocksdb.block_cache_size": KVROCKS_CACHE_MIB };
    const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
    const child = Bun.spawn(["kvrocks", "--bind", "127.0.0.1", ...flags], { stdout: "ignore" });
    const kill = (): Promise<number> => {
      child.kill();
      return child.exited;
    };
    this.#servers.push({ port, pid: child.pid, kill });
  }

  /** Successive indexes connect to the servers in turn. */
  connect(index = 0): RedisClient & Disposable {
    const port = this.ports[index % this.ports.length];
    const client = new RedisClient(`redis://127.0.0.1:${port}`, { autoReconnect: false });
    return Object.assign(client, { [Symbol.dispose]: () => client.close() });
  }

  /** The CPU time that all servers use during the next `seconds`, as a share of one core. */
  async cpuShare(seconds: number): Promise<number> {
    const used = (): number => this.#servers.reduce((sum, { pid }) => sum + cpuSecondsOf(pid), 0);
    const before = used();
    await Bun.sleep(seconds * 1000);
    return (used() - before) / seconds;
  }

  /** Waits until the compactions have ended. */
  async settle(): Promise<void> {
    this.#run.tell("waiting for compactions");
    await eventually("the servers are idle", async () => (await this.cpuShare(2)) < 0.05, {
      deadlineMs: WAIT_MS_MAX,
    });
  }

  peakMemory(): Figures {
    return { "peak resident memory, MiB": Math.max(...this.#servers.map(({ pid }) => peakMibOf(pid))) };
  }

  async stop(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.kill()));
    this.#servers = [];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    if (!this.#isKept) rmSync(this.directory, { recursive: true });
  }
}

export function peakMibOf(pid: number): number {
  return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]) / 1024;
}
