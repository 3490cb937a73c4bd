/** How a background job shares its thread, and how the engine ends it early. */
import type { Entry } from "../entry.ts";

/** Lets other jobs of the same thread run. */
export type Pause = () => Promise<void>;

/** The fixed cost of an entry, as the number of bytes that take as long to copy and write. */
const ENTRY_BYTES = 64;

/** The work that an entry causes, in bytes. Jobs pause after equal amounts of work, whatever the values. */
export function workOf({ valueStart, valueEnd }: Entry): number {
  return ENTRY_BYTES + valueEnd - valueStart;
}

/** What a job rejects with after it was ended early and has undone its work. */
export class JobStopped extends Error {
  override readonly name = "JobStopped";
  readonly code = "STOPPED";
}

/** Also recognizes an error that came from another thread. */
export function isStopped(error: unknown): boolean {
  return error instanceof Error && "code" in error && error.code === "STOPPED";
}

/** Tells the job that shares the buffer of `stop` to end. */
export function requestStop(stop: Int32Array): void {
  Atomics.store(stop, 0, 1);
}

/** Throws `JobStopped` if the job should end. */
export function checkStop(stop: Int32Array): void {
  if (Atomics.load(stop, 0) !== 0) throw new JobStopped("the job was ended early");
}
