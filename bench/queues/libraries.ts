/**
 * The job queue libraries, with the settings that the manual shows.
 *
 * Each has a program in `programs`. As a producer, it enqueues one job for each queue name on standard input.
 * After an error it tries again with a new id. Producers and workers append lines to `<name>.events`:
 *
 * - `acknowledged job-7`: the library has told the producer that the job is enqueued.
 * - `received job-7`: the reply of a pop has reached a worker's connection.
 * - `ran job-7`: a worker has run the job.
 */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

export interface Library {
  readonly name: string;
  /** The database in the manual's settings. */
  readonly database: number;
  readonly producer: readonly string[];
  readonly worker: (queue: string) => readonly string[];
  /** The number of processes that work on the queue `jobs`. */
  readonly workers: number;
  /** The keys in which the library keeps a job that has not run. */
  readonly keys: readonly string[];
}

const MANUAL = join(import.meta.dir, "../../docs/job-queues.md");
/** A block of settings starts with a comment that names its file. */
const SETTINGS = /^```\w+\n(# (\w+\.(?:py|rb))\n.*?)^```$/gms;

const pythonOf = (program: string): string => join(dirname(Bun.which(program) ?? ""), "python3");

export const LIBRARIES: readonly Library[] = [
  {
    name: "sidekiq",
    database: 1,
    producer: ["ruby", "jobs.rb"],
    worker: (queue) => ["sidekiq", "--require", "./jobs.rb", "--concurrency", "5", "--queue", queue],
    workers: 1,
    keys: ["queue:jobs", "queue:idle", "retry", "dead"],
  },
  {
    name: "celery",
    database: 2,
    producer: [pythonOf("celery"), "celery_jobs.py"],
    worker: (queue) => ["celery", "--app", "celery_jobs", "worker", "-c", "4", "-Q", queue, "-n", queue],
    workers: 1,
    keys: ["jobs", "idle", "unacked"],
  },
  {
    name: "rq",
    database: 3,
    producer: [pythonOf("rq"), "rq_jobs.py"],
    // The default worker fetches in the same way, but forks and reconnects for each job, which takes too
    // long.
    worker: (queue) => ["rq", "worker", "--config", "rq_jobs", "-w", "rq.SimpleWorker", queue, "spare"],
    workers: 5,
    keys: ["rq:queue:jobs", "rq:queue:idle", "rq:queue:jobs:intermediate", "rq:wip:jobs", "rq:failed:jobs"],
  },
];

/** Writes the programs and the manual's settings. Local ports replace the addresses of the sentinels. */
export function installPrograms(directory: string, sentinelPorts: readonly number[]): void {
  cpSync(join(import.meta.dir, "programs"), directory, { recursive: true });
  for (const [, code, file] of readFileSync(MANUAL, "utf8").matchAll(SETTINGS)) {
    const local = code!.replaceAll(
      /host(\d)(\D+)7001/g,
      (_, host, between) => `127.0.0.1${between}${sentinelPorts[host - 1]}`,
    );
    writeFileSync(join(directory, file!), local);
  }
}
