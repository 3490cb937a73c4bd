import { closeSync, openSync } from "node:fs";
import { devNull } from "node:os";
import { type Background, FileError } from "./env.ts";
import { fileError } from "./file-errors.ts";

/** A request to the worker. */
export interface JobRequest {
  readonly id: number;
  readonly job: string;
  readonly argument: unknown;
}

/** A message of the worker: `ready` once, then the result of each job. */
export type WorkerMessage =
  | { readonly kind: "ready" }
  | { readonly kind: "done"; readonly id: number; readonly result: unknown }
  | {
      readonly kind: "failed";
      readonly id: number;
      readonly name: string;
      readonly code: string;
      readonly message: string;
      readonly damage?: unknown;
    };

interface WaitingJob {
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: Error) => void;
}

/**
 * The program of the thread, which `scripts/package.ts` puts here. So it is also there when a program is
 * bundled into one file.
 */
declare const WORKER_SOURCE: string;

/**
 * Runs jobs in one long-lived Worker, which starts with the first job. It keeps the process alive only while
 * a job runs. A job that fails with a `FileError` rejects with one, any other with an `Error` that has its
 * `code`. `script` is for tests of failing workers.
 */
export function bunBackground(script = workerScript()): Background {
  return new WorkerBackground(script);
}

function workerScript(): string {
  if (typeof WORKER_SOURCE === "undefined") {
    return new URL("../bin/background-worker.ts", import.meta.url).href;
  }
  workerUrl ??= URL.createObjectURL(new Blob([WORKER_SOURCE], { type: "text/javascript" }));
  return workerUrl;
}

let workerUrl: string | undefined;

class WorkerBackground implements Background {
  readonly #script: string;
  #worker: Worker | undefined;
  #ready: Promise<void> = Promise.resolve();
  readonly #jobs = new Map<number, WaitingJob>();
  #nextId = 1;
  #closed = false;
  #idle: (() => void) | undefined;

  constructor(script: string) {
    this.#script = script;
  }

  run(job: string, argument: unknown): Promise<unknown> {
    if (this.#closed) return Promise.reject(new Error(`cannot run ${job}: the background thread is closed`));
    if (this.#worker === undefined) {
      try {
        checkDescriptors();
      } catch (error) {
        return Promise.reject(fileError("cannot start the background thread", error));
      }
    }
    const worker = this.#worker ?? this.#start();
    const id = this.#nextId++;
    return new Promise((resolve, reject) => {
      this.#jobs.set(id, { resolve, reject });
      worker.ref();
      const request: JobRequest = { id, job, argument };
      this.#ready.then(() => worker.postMessage(request));
    });
  }

  /** Waits for the jobs in progress, then ends the thread. */
  async close(): Promise<void> {
    this.#closed = true;
    const worker = this.#worker;
    if (worker === undefined) return;
    this.#worker = undefined;
    // Bun can crash if a worker is terminated while it loads.
    await this.#ready;
    if (this.#jobs.size > 0) {
      await new Promise<void>((resolve) => {
        this.#idle = resolve;
      });
    }
    worker.terminate();
  }

  #start(): Worker {
    const worker = new Worker(this.#script);
    this.#worker = worker;
    let ready = (): void => {};
    this.#ready = new Promise((resolve) => {
      ready = resolve;
    });
    worker.onmessage = (event: MessageEvent<WorkerMessage>) => {
      if (event.data.kind === "ready") ready();
      else this.#ended(worker, event.data);
    };
    worker.onerror = (event) => {
      if (this.#worker === worker) this.#worker = undefined;
      const error = new Error(`the background thread failed: ${event.message}`);
      for (const { reject } of this.#jobs.values()) reject(error);
      this.#jobs.clear();
      // It may have failed before it was ready.
      ready();
      this.#becameIdle(worker);
      worker.terminate();
    };
    return worker;
  }

  #ended(worker: Worker, message: Exclude<WorkerMessage, { kind: "ready" }>): void {
    const job = this.#jobs.get(message.id);
    this.#jobs.delete(message.id);
    if (message.kind === "done") job?.resolve(message.result);
    else job?.reject(errorOf(message));
    if (this.#jobs.size === 0) this.#becameIdle(worker);
  }

  #becameIdle(worker: Worker): void {
    worker.unref();
    this.#idle?.();
  }
}

/** A thread needs three when it starts, and its jobs need some. */
const DESCRIPTORS_MIN = 8;

/** Throws `EMFILE` if a thread can't be started now. Bun would end the process. */
function checkDescriptors(): void {
  const taken: number[] = [];
  try {
    while (taken.length < DESCRIPTORS_MIN) taken.push(openSync(devNull, "r"));
  } finally {
    for (const descriptor of taken) closeSync(descriptor);
  }
}

function errorOf({ name, code, message, damage }: Extract<WorkerMessage, { kind: "failed" }>): Error {
  if (name === "FileError") return Object.assign(new FileError(code, message), { damage });
  return Object.assign(new Error(message), { name, code, damage });
}
