/**
 * The model: clusters on separate machines, in one process. The nodes run the production code with default
 * flags. Each has a virtual CPU, which pays a fixed price for every event of `events.ts`. Nothing depends on
 * real time, so a run repeats exactly.
 *
 * Clients, flushes and compactions cost nothing, as if they had cores of their own. The model has no garbage
 * collection pauses, and no limit on the bandwidth of disks and the network.
 */
import type { Background, Env, FileHandle, Log, ThreadTimes } from "../../src/env/env.ts";
import { type Address, formatAddress } from "../../src/lib/address.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { parseNodeConfig } from "../../src/node/command-line/node-arguments.ts";
import { createNode } from "../../src/node/node.ts";
import { synchronousWasm } from "../../test/sim/world/synchronous-wasm.ts";
import { inlineBackground } from "../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { type Count, countCalls, countSystemCalls, type PerEvent, perEvent } from "./events.ts";
import type { ClientEnv, LoadName } from "./loads.ts";
import { Machine, Timeline } from "./machine.ts";
import { Network } from "./network.ts";
import { type Measurement, measure, type Testbed, type Work } from "./testbed.ts";

export interface Prices {
  /** The CPU time of the main thread. */
  readonly cpuMicros: PerEvent;
  /** How long the disk takes for a sync. */
  readonly syncMs: number;
}

export interface ModelOptions {
  readonly prices: Prices;
  /** The delay of the network in one direction. */
  readonly networkMs: number;
  readonly nodes: number;
  /** The number of separate clusters, each of `nodes` nodes. Default: 1. */
  readonly clusters?: number;
  /** The part of a core that each node gets. Default: 1. */
  readonly coreShare?: number;
  /** Further flags of each node. */
  readonly flags?: readonly string[];
  readonly seed: number;
}

const PORT = 7001;
/** The time in which a new cluster balances its leaders. */
const SETTLING_MS = 8_000;
const WARM_UP_MS = 100;
const DURATION_MS = 300;
const WORK_MS_MAX = 60_000;
/** Small segments save the memory of this process. */
const LOG_SIZES = { segmentBytes: 4 * 1024 * 1024, cacheBytes: 16 * 1024 * 1024 };

/** Runs a load on a new model. */
export async function measureModel(
  options: ModelOptions,
  load: LoadName,
  clientsPerNode: number,
): Promise<Measurement> {
  using model = await Model.start(options);
  const share = options.coreShare ?? 1;
  return await measure(model, {
    load,
    clientsPerNode,
    warmUpMs: WARM_UP_MS / share,
    durationMs: DURATION_MS / share,
  });
}

export class Model implements Testbed, Disposable {
  readonly clusters: readonly (readonly Address[])[];
  readonly #options: ModelOptions;
  readonly #timeline = new Timeline();
  readonly #network: Network;
  /** The machines of the nodes. */
  readonly #events = new Map<Machine | undefined, PerEvent>();
  readonly #patches = new DisposableStack();

  /** Only one model may exist at a time. */
  static async start(options: ModelOptions): Promise<Model> {
    const model = new Model(options);
    try {
      const starts = model.clusters.flatMap((nodes) =>
        nodes.map((_, index) => model.#startNode(nodes, index)),
      );
      await model.run(Promise.all(starts));
      await model.wait(SETTLING_MS);
      return model;
    } catch (error) {
      model[Symbol.dispose]();
      throw error;
    }
  }

  private constructor(options: ModelOptions) {
    this.#options = options;
    this.#network = new Network(this.#timeline, options.networkMs);
    this.clusters = Array.from({ length: options.clusters ?? 1 }, (_, cluster) =>
      Array.from({ length: options.nodes }, (_, node) => ({
        host: `10.0.${cluster}.${node + 1}`,
        port: PORT,
      })),
    );
    this.#patches.use(countCalls(this.#charge));
    this.#patches.use(synchronousWasm());
  }

  [Symbol.dispose](): void {
    this.#patches.dispose();
  }

  clientEnv(cluster: number, client: number): ClientEnv {
    const { seed } = this.#options;
    const clock = new Machine(this.#timeline);
    // Each seed gives the clients other addresses, and so another division by Sentinel.
    const host = `${11 + (seed % 100)}.${cluster}.${client >> 8}.${client & 255}`;
    const random = seededRandom(Bun.hash.crc32(`${seed} ${host}`));
    return { clock, random, transport: this.#network.transportOf(clock, host) };
  }

  nowMs(): number {
    return this.#timeline.nowMs;
  }

  wait(delayMs: number): Promise<void> {
    return this.#timeline.advance(delayMs);
  }

  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isDone = false;
    const end = (): void => {
      isDone = true;
    };
    work.then(end, end);
    await this.#timeline.advance(WORK_MS_MAX, () => isDone);
    if (!isDone) throw new Error(`the model made no progress in ${WORK_MS_MAX} ms of virtual time`);
    return await work;
  }

  async work(): Promise<readonly Work[]> {
    return [...this.#events].map(([machine, events]) => {
      const { runningMs, waitingMs } = this.#timesOf(machine!);
      return { events: { ...events }, cpuMicros: runningMs * 1000, waitingMicros: waitingMs * 1000 };
    });
  }

  #timesOf({ busyMs }: Machine): ThreadTimes {
    const runningMs = busyMs * (this.#options.coreShare ?? 1);
    return { runningMs, waitingMs: busyMs - runningMs };
  }

  readonly #charge: Count = (event, times = 1) => {
    const machine = this.#timeline.current;
    const events = this.#events.get(machine);
    if (events === undefined) return;
    events[event] += times;
    const { prices, coreShare = 1 } = this.#options;
    machine!.pay((times * prices.cpuMicros[event]) / 1000 / coreShare);
  };

  async #startNode(nodes: readonly Address[], index: number): Promise<void> {
    const { host } = nodes[index]!;
    const peers = nodes.map((address, i) => `n${i + 1}=${formatAddress(address)}`).join();
    const flags = [
      "--id",
      `n${index + 1}`,
      "--data",
      "/data",
      "--peers",
      peers,
      "--allow-anonymous",
      ...(this.#options.flags?.includes("--groups") ? [] : ["--groups", "auto"]),
      ...(this.#options.flags ?? []),
    ];
    const parsed = parseNodeConfig(flags);
    if (parsed.kind !== "run") throw new Error(parsed.text);
    const machine = new Machine(this.#timeline);
    this.#events.set(
      machine,
      perEvent(() => 0),
    );
    const disk = new MemoryFileSystem();
    const env: Env = {
      clock: machine,
      random: seededRandom(Bun.hash.crc32(`${this.#options.seed} ${host}`)),
      fs: disk,
      transport: this.#network.transportOf(machine, host),
      background: this.#backgroundOf(machine, disk),
      log: QUIET,
      memoryUse: () => ({ residentBytes: 0, heapBytes: 0 }),
      usage: {
        cpuSeconds: () => this.#timesOf(machine).runningMs / 1000,
        threadTimes: () => this.#timesOf(machine),
        diskSpace: () => undefined,
      },
    };
    this.#delaySyncs(disk);
    countSystemCalls(env, this.#charge);
    const node = createNode(env, parsed.config, { log: LOG_SIZES, onFatal: fail });
    await new Promise<void>((resolve) => machine.post(resolve));
    await node.start();
    await node.ready();
  }

  #delaySyncs(disk: MemoryFileSystem): void {
    const open = disk.open.bind(disk);
    const sync = (): Promise<void> => {
      const machine = this.#timeline.current!;
      return new Promise((resolve) => machine.after(this.#options.prices.syncMs, machine, resolve));
    };
    disk.open = (path, mode): FileHandle => ({ ...open(path, mode), sync, syncNow: () => {} });
  }

  /** Runs the jobs on a machine that pays nothing. */
  #backgroundOf(machine: Machine, disk: MemoryFileSystem): Background {
    const worker = new Machine(this.#timeline);
    const jobs = inlineBackground(disk, () => new Promise((resolve) => worker.timer(1, resolve)));
    return {
      ...jobs,
      run: (job, argument) =>
        new Promise((resolve) =>
          machine.after(0, worker, () => {
            jobs.run(job, argument).then((result) => worker.after(0, machine, () => resolve(result)), fail);
          }),
        ),
    };
  }
}

const QUIET: Log = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: (message, fields) => console.error(message, fields),
};

function fail(error: unknown): never {
  throw error;
}
