import { type Job, JobError } from "../job.ts";

const COUNT_MAX = 10_000;

/** The keys, or the function libraries, that a mirror cannot copy at present. Each is named once. */
export class Omissions {
  readonly #job: Job;
  readonly #names = new Set<string>();

  constructor(job: Job) {
    this.#job = job;
  }

  get count(): number {
    return this.#names.size;
  }

  get names(): readonly string[] {
    return [...this.#names];
  }

  /** Records the result of a copy. `problem` is `undefined` after a success. */
  note(name: string, problem: string | undefined, describe: () => string): void {
    if (problem === undefined) {
      if (this.#names.size > 0 && this.#names.delete(name)) this.#job.warn(`${describe()} no longer differs`);
      return;
    }
    if (this.#names.has(name)) return;
    this.#names.add(name);
    this.#job.warn(`cannot copy ${describe()}: ${problem}`);
    if (this.#names.size > COUNT_MAX)
      throw new JobError(
        "BAD_INPUT",
        `more than ${COUNT_MAX} keys cannot be copied; remove them from the source, and run the command again`,
      );
  }
}
