/** A real node that counts its work. On SIGUSR2 it prints a `Work` as a line of JSON. */
import { bunBackground } from "../../src/env/bun-background.ts";
import { bunFileSystem } from "../../src/env/bun-fs.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Env } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemLimits, systemMemoryUse } from "../../src/env/system-limits.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { systemUsage } from "../../src/env/system-usage.ts";
import { parseNodeConfig } from "../../src/node/command-line/node-arguments.ts";
import { machineSizes } from "../../src/node/machine-sizes.ts";
import { createNode } from "../../src/node/node.ts";
import { type Count, countCalls, countSystemCalls, perEvent } from "./events.ts";
import type { Work } from "./testbed.ts";

const parsed = parseNodeConfig(process.argv.slice(2));
if (parsed.kind !== "run") throw new Error(parsed.text);

const events = perEvent(() => 0);
const count: Count = (event, times = 1) => {
  events[event] += times;
};
const env: Env = {
  clock: systemClock(),
  random: systemRandom(),
  fs: bunFileSystem(),
  transport: bunTransport(),
  background: bunBackground(),
  log: { debug: () => {}, info: () => {}, warn: console.error, error: console.error },
  memoryUse: systemMemoryUse,
  usage: systemUsage,
};
countCalls(count);
countSystemCalls(env, count);
process.on("SIGUSR2", () => {
  const work: Work = {
    events,
    cpuMicros: env.clock.cpuMs!() * 1000,
    waitingMicros: (systemUsage.threadTimes()?.waitingMs ?? 0) * 1000,
  };
  console.log(JSON.stringify(work));
});
process.stdin.on("end", () => process.exit(0)).resume();

const onFatal = (error: Error): never => {
  throw error;
};
await createNode(env, parsed.config, { ...machineSizes(systemLimits()), onFatal }).start();
console.log(`${parsed.config.id} serves on port ${parsed.config.port}`);
