/** A cluster of real nodes on this machine, which count their work. */
import { join } from "node:path";
import { bunTransport } from "../../src/env/bun-transport.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import type { Address } from "../../src/lib/address.ts";
import { eventually } from "../../test/support/eventually.ts";
import type { NodeProcess } from "../../test/support/node-process.ts";
import { type FlotillaServers, startFlotilla } from "../compare/servers.ts";
import type { ClientEnv } from "./loads.ts";
import type { Testbed, Work } from "./testbed.ts";

export class RealNodes implements Testbed, AsyncDisposable {
  readonly clusters: readonly (readonly Address[])[];
  readonly #servers: FlotillaServers;
  readonly #clients: ClientEnv = { clock: systemClock(), transport: bunTransport(), random: systemRandom() };

  /** `wrapper`: a command that replaces itself with that of each node. */
  static async start(
    nodes: number,
    flags: readonly string[] = [],
    wrapper: readonly string[] = [],
  ): Promise<RealNodes> {
    return new RealNodes(
      await startFlotilla(nodes, { main: join(import.meta.dir, "counting-node.ts"), flags, wrapper }),
    );
  }

  private constructor(servers: FlotillaServers) {
    this.#servers = servers;
    this.clusters = [servers.ports.map((port) => ({ host: "127.0.0.1", port }))];
  }

  /** Holds the data of the nodes. */
  get directory(): string {
    return this.#servers.directory;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#servers[Symbol.asyncDispose]();
  }

  clientEnv(): ClientEnv {
    return this.#clients;
  }

  nowMs(): number {
    return performance.now();
  }

  wait(delayMs: number): Promise<void> {
    return Bun.sleep(delayMs);
  }

  run<Result>(work: Promise<Result>): Promise<Result> {
    return work;
  }

  work(): Promise<readonly Work[]> {
    return Promise.all(this.#servers.processes.map(workOf));
  }
}

async function workOf(node: NodeProcess): Promise<Work> {
  const lastReport = (): string | undefined => node.lines.findLast((line) => line.startsWith('{"events"'));
  const before = lastReport();
  process.kill(node.pid, "SIGUSR2");
  await eventually(`${node.id} reports its work`, () => lastReport() !== before);
  return JSON.parse(lastReport()!) as Work;
}
