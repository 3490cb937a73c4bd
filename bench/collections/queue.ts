/** A list as a queue: whether it slows down over time, and whether the space of finished jobs returns. */

import { startMeter } from "../harness/meter.ts";
import { formatNumber, tableOf, tell } from "../harness/output.ts";
import type { Words } from "../harness/servers.ts";
import { MIB } from "../harness/usage.ts";
import { payloadsOf } from "../load/payloads.ts";
import { type Part, startNode } from "./bench-node.ts";

const JOBS = 10_000_000;
const JOB_BYTES = 100;
const BACKLOG = 10_000;
const JOBS_PER_COMMAND = 50;
const JOBS_PER_PIPELINE = 1000;
const STAGES = 10;
const IDLE_SECONDS = 15;

export const measureQueue: Part = async (share) => {
  await using node = await startNode();
  const jobAt = payloadsOf(JOB_BYTES);
  let [pushed, popped] = [0, 0];
  const repeat = (jobs: number, command: () => Words): Words[] =>
    Array.from({ length: jobs / JOBS_PER_COMMAND }, command);
  const push = (): Words => [
    "RPUSH",
    "queue",
    ...Array.from({ length: JOBS_PER_COMMAND }, () => jobAt(pushed++)),
  ];
  const popJobs = async (jobs: number): Promise<void> => {
    const replies = await node.send(...repeat(jobs, () => ["LPOP", "queue", String(JOBS_PER_COMMAND)]));
    for (const job of replies.flat())
      if (job !== jobAt(popped++)) throw new Error(`job ${popped} is missing or out of order`);
  };
  const emptyMiB = node.diskBytes() / MIB;
  await node.send(...repeat(BACKLOG, push));
  const rows: [string, ...number[]][] = [];
  for (let stage = 1; stage <= STAGES; stage++) {
    tell(`stage ${stage} of ${STAGES}`);
    const [from, sampleOf] = [popped, startMeter(node.servers)];
    while (popped < (JOBS * share * stage) / STAGES)
      await Promise.all([node.send(...repeat(JOBS_PER_PIPELINE, push)), popJobs(JOBS_PER_PIPELINE)]);
    const { opsPerSecond, cpuMicros } = sampleOf(popped - from);
    rows.push([formatNumber(popped), opsPerSecond, cpuMicros!, node.diskBytes() / MIB]);
  }
  await popJobs(BACKLOG);
  tell("waiting for compactions");
  const idleSeconds = Math.ceil(IDLE_SECONDS * Math.min(1, 10 * share));
  await Bun.sleep(idleSeconds * 1000);
  return [
    tableOf(["jobs done", "a second", "CPU us per job", "disk, MiB"], rows),
    `Jobs of ${JOB_BYTES} bytes, ${JOBS_PER_COMMAND} per RPUSH and LPOP, with ${formatNumber(BACKLOG)} waiting: ${formatNumber((popped * JOB_BYTES) / MIB)} MiB in all.`,
    `Disk: ${formatNumber(emptyMiB)} MiB at the start, ${formatNumber(node.diskBytes() / MIB)} MiB ${idleSeconds} s after the last job.`,
  ].join("\n");
};
