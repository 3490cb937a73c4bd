/** A list as a queue: whether it slows down over time, and whether the space of finished jobs returns. */
import { formatNumber, MIB, type Part, startNode, tableOf, type Words } from "./bench-node.ts";
import { payloadsOf } from "./payloads.ts";

const JOBS = 10_000_000;
const JOB_BYTES = 100;
const BACKLOG = 10_000;
const JOBS_PER_COMMAND = 50;
const JOBS_PER_PIPELINE = 1000;
const STAGES = 10;
const IDLE_SECONDS = 15;

export const measureQueue: Part = async (share, tell) => {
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
    const [from, startMs, cpuSeconds] = [popped, performance.now(), node.process.cpuSeconds()];
    while (popped < (JOBS * share * stage) / STAGES)
      await Promise.all([node.send(...repeat(JOBS_PER_PIPELINE, push)), popJobs(JOBS_PER_PIPELINE)]);
    rows.push([
      formatNumber(popped),
      ((popped - from) * 1000) / (performance.now() - startMs),
      ((node.process.cpuSeconds() - cpuSeconds) * 1e6) / (popped - from),
      node.diskBytes() / MIB,
    ]);
  }
  await popJobs(BACKLOG);
  tell("waiting for compactions");
  await Bun.sleep(IDLE_SECONDS * 1000);
  return [
    tableOf(["jobs done", "a second", "CPU us per job", "disk, MiB"], rows),
    `Jobs of ${JOB_BYTES} bytes, ${JOBS_PER_COMMAND} per RPUSH and LPOP, with ${formatNumber(BACKLOG)} waiting: ${formatNumber((popped * JOB_BYTES) / MIB)} MiB in all.`,
    `Disk: ${formatNumber(emptyMiB)} MiB at the start, ${formatNumber(node.diskBytes() / MIB)} MiB ${IDLE_SECONDS} s after the last job.`,
  ].join("\n");
};
