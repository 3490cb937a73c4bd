/** A run starts a store, fills it, sends the load, and measures what the store and the machine use. */
import type { Percentiles } from "../../src/load/recorder.ts";
import type { Effort } from "../harness/harness.ts";
import { startFlotilla } from "../harness/nodes.ts";
import { tell } from "../harness/output.ts";
import { type RedisOptions, startKvrocks, startRedis, WAIT_AND_WAITAOF } from "../harness/peers.ts";
import { isInstalled } from "../harness/programs.ts";
import type { Servers } from "../harness/servers.ts";
import { takeTurns } from "../harness/turns.ts";
import { corePercentDuring, deviceWrittenBytes, MIB, peakMibOf, startStealMeter } from "../harness/usage.ts";
import { prepareClients, type SteadyLoad } from "./steady-load.ts";

interface Subject {
  readonly label: string;
  /** The program that must be on the PATH. */
  readonly program?: string;
  readonly start: (checkout: string | undefined) => Promise<Servers>;
}

export const SINGLE_SUBJECTS = ["ours", "baseline", "kvrocks", "redis", "diskless"] as const;
/** Three servers each, with a user and TLS. */
export const SECURED_SUBJECTS = ["secured", "secured-baseline", "secured-redis"] as const;
export type SubjectName = (typeof SINGLE_SUBJECTS | typeof SECURED_SUBJECTS)[number];

const startSecured = (checkout?: string): Promise<Servers> =>
  startFlotilla(3, { tls: true, users: true, checkout });
const redis = (label: string, options: RedisOptions): Subject => ({
  label,
  program: "redis-server",
  start: () => startRedis(options),
});

export const SUBJECTS: Readonly<Record<SubjectName, Subject>> = {
  secured: { label: "Flotilla, three nodes", start: () => startSecured() },
  "secured-baseline": { label: "baseline, three nodes", start: startSecured },
  "secured-redis": redis("Redis with two replicas", {
    replicas: 2,
    isSecured: true,
    afterWrites: WAIT_AND_WAITAOF,
  }),
  ours: { label: "Flotilla", start: () => startFlotilla(1) },
  baseline: { label: "baseline", start: (checkout) => startFlotilla(1, { checkout }) },
  // The load repeats a few random values. Compression would exploit that, unlike with real random data.
  kvrocks: {
    label: "Kvrocks",
    program: "kvrocks",
    start: () => startKvrocks({ "rocksdb.compression": "no" }),
  },
  redis: redis("Redis", {}),
  // This one shows the pauses of the machine and of the load generator.
  diskless: redis("Redis without a disk", { isDiskless: true }),
};

export interface Run {
  readonly subject: SubjectName;
  readonly load: SteadyLoad;
  readonly get: Percentiles;
  readonly set: Percentiles;
  /** The CPU time of all servers, in percent of one core. */
  readonly cpuPercent: number;
  /** The time that the hypervisor withheld from the machine, in percent of one core. */
  readonly stolenPercent: number;
  /** The peak of resident memory of the largest server, including the time of filling. */
  readonly peakMib: number;
  /** What all processes wrote to the servers' disk. */
  readonly writtenMib: number;
}

/** What the subject needs and does not have, if anything. */
export function lackOf(name: SubjectName, checkout: string | undefined): string | undefined {
  const { program } = SUBJECTS[name];
  if (program !== undefined && !isInstalled(program)) return `${program} on the PATH`;
  return name.endsWith("baseline") && checkout === undefined ? "--baseline" : undefined;
}

/** The subjects take turns, and each run has new servers. */
export async function measureLatency(
  subjects: readonly SubjectName[],
  load: SteadyLoad,
  { rounds, checkout }: Pick<Effort, "rounds" | "checkout">,
  onRun: (run: Run) => void,
): Promise<void> {
  const sides = Object.fromEntries(subjects.map((name) => [name, name]));
  await takeTurns("latency", sides, { rounds }, async (subject) => {
    tell(`latency: ${subject}`);
    await using servers = await SUBJECTS[subject].start(checkout);
    using clients = await prepareClients(servers, load);
    // With the seed of the measurement, the warm-up would cache exactly the keys that are read next.
    if (load.warmup > 0) await clients.send(load.warmup, 3, load.warmupRate);
    const [stolen, writtenBefore] = [startStealMeter(), deviceWrittenBytes(servers.directory)];
    const sending = clients.send(load.seconds, 1);
    const cpuPercent = await corePercentDuring(servers.processes, sending);
    const [get, set] = await sending;
    const writtenMib = (deviceWrittenBytes(servers.directory) - writtenBefore) / MIB;
    const peakMib = peakMibOf(...servers.processes);
    onRun({ subject, load, get, set, cpuPercent, stolenPercent: stolen(), peakMib, writtenMib });
  });
}
