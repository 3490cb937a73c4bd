import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Library } from "./libraries.ts";
import { type Events, eventsIn } from "./outcome.ts";

const RESTART_MS = 1000;

/** The queue `idle` gets a job only before the first fault and after the last. */
export type Queue = "jobs" | "idle";

/** A producer and the workers of one library. Like a supervisor, it restarts a worker that exits. */
export class Application implements AsyncDisposable {
  readonly library: Library;
  /** How often workers have exited, by their queue. */
  readonly exits: Record<Queue, number> = { jobs: 0, idle: 0 };
  readonly #directory: string;
  readonly #processes = new Set<Bun.Subprocess>();
  readonly #producer: Bun.Subprocess<"pipe">;
  #requested = 0;
  #isStopped = false;

  /** `directory` holds the programs, and receives their events and logs. */
  constructor(library: Library, directory: string) {
    this.library = library;
    this.#directory = directory;
    writeFileSync(this.#pathOf("events"), "");
    this.#producer = this.#spawn(library.producer, "producer");
    for (let i = 0; i < library.workers; i++) void this.#supervise("jobs");
    void this.#supervise("idle");
  }

  /** The number of calls of `enqueue`. */
  get requested(): number {
    return this.#requested;
  }

  enqueue(queue: Queue): void {
    this.#requested++;
    this.#producer.stdin.write(`${queue}\n`);
    this.#producer.stdin.flush();
  }

  events(): Events {
    return eventsIn(readFileSync(this.#pathOf("events"), "utf8"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    for (const child of this.#processes) child.kill("SIGKILL");
    await Promise.all([...this.#processes].map(({ exited }) => exited));
  }

  async #supervise(queue: Queue): Promise<void> {
    while (!this.#isStopped) {
      await this.#spawn(this.library.worker(queue), queue).exited;
      if (this.#isStopped) return;
      this.exits[queue]++;
      await Bun.sleep(RESTART_MS);
    }
  }

  #spawn(command: readonly string[], logName: string): Bun.Subprocess<"pipe"> {
    const log = openSync(this.#pathOf(`${logName}.log`), "a");
    // A worker would retry forever after the benchmark was interrupted, so it must end with this process.
    const child = Bun.spawn(["setpriv", "--pdeathsig", "KILL", ...command], {
      cwd: this.#directory,
      env: { ...process.env, LIBRARY: this.library.name, PYTHONPATH: this.#directory },
      stdio: ["pipe", log, log],
    });
    closeSync(log);
    this.#processes.add(child);
    void child.exited.then(() => this.#processes.delete(child));
    return child;
  }

  #pathOf(suffix: string): string {
    return join(this.#directory, `${this.library.name}.${suffix}`);
  }
}
