/** A cluster of real nodes on this machine, which count their work. */
import { join } from "node:path";
import { bunTransport } from "../../src/env/bun-transport.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { eventually } from "../../test/support/eventually.ts";
import type { NodeProcess } from "../../test/support/node-process.ts";
import { type NodeOptions, startFlotilla } from "../harness/nodes.ts";
import type { Servers } from "../harness/servers.ts";
import type { ClientEnv } from "./loads.ts";
import type { Testbed, Work } from "./testbed.ts";

export async function startRealNodes(
  count: number,
  options: NodeOptions,
): Promise<Testbed & AsyncDisposable & Pick<Servers, "directory">> {
  const nodes = await startFlotilla(count, { ...options, main: join(import.meta.dir, "counting-node.ts") });
  const clients: ClientEnv = { clock: systemClock(), transport: bunTransport(), random: systemRandom() };
  return {
    directory: nodes.directory,
    clusters: [nodes.ports.map((port) => ({ host: "127.0.0.1", port }))],
    clientEnv: () => clients,
    nowMs: () => performance.now(),
    wait: Bun.sleep,
    run: (work) => work,
    work: () => Promise.all(nodes.processes.map(workOf)),
    [Symbol.asyncDispose]: () => nodes[Symbol.asyncDispose](),
  };
}

async function workOf(node: NodeProcess): Promise<Work> {
  const lastReport = (): string | undefined => node.lines.findLast((line) => line.startsWith('{"events"'));
  const before = lastReport();
  process.kill(node.pid, "SIGUSR2");
  await eventually(`${node.id} reports its work`, () => lastReport() !== before);
  return JSON.parse(lastReport()!) as Work;
}
