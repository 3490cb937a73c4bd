import type { FileSystem } from "../env/env.ts";
import { type CompactArgument, compactTables } from "./compaction/compaction-job.ts";
import { type FlushArgument, flushMemtable } from "./compaction/flush-job.ts";
import type { Pause } from "./compaction/job-control.ts";
import { lookUpKeys, sampleTables, type TablesArgument } from "./compaction/sample-jobs.ts";
import { REMOVE_JOB, removeFiles } from "./files/file-removals.ts";
import { ALLOCATE_JOB, type AllocateArgument, allocateFile } from "./log/spare-files.ts";
import { SCRUB_JOB, type ScrubArgument, scrubFile } from "./scrub-job.ts";

export const FLUSH_JOB = "storage.flush";
export const COMPACT_JOB = "storage.compact";
export const SAMPLE_JOB = "storage.sample";
export const LOOK_UP_JOB = "storage.look-up";

/** A job of the background thread. The argument and the result are transferred by structured clone. */
export type Job = (fs: FileSystem, argument: unknown, pause: Pause) => Promise<unknown>;

/** The engine's background jobs by name. */
export const storageJobs: ReadonlyMap<string, Job> = new Map<string, Job>([
  [FLUSH_JOB, (fs, argument, pause) => flushMemtable(fs, argument as FlushArgument, pause)],
  [COMPACT_JOB, (fs, argument, pause) => compactTables(fs, argument as CompactArgument, pause)],
  [SAMPLE_JOB, (fs, argument, pause) => sampleTables(fs, argument as TablesArgument<number>, pause)],
  [LOOK_UP_JOB, (fs, argument, pause) => lookUpKeys(fs, argument as TablesArgument<Uint8Array>, pause)],
  [REMOVE_JOB, (fs, argument, pause) => removeFiles(fs, argument as string[], pause)],
  [ALLOCATE_JOB, (fs, argument, pause) => allocateFile(fs, argument as AllocateArgument, pause)],
  [SCRUB_JOB, (fs, argument, pause) => scrubFile(fs, argument as ScrubArgument, pause)],
]);
