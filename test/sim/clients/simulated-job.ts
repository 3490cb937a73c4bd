import type { BackupStore } from "../../../src/backup/store/store.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { FlotillaError } from "../../../src/client/errors.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { type Job, JobError } from "../../../src/migration/job.ts";
import { Omissions } from "../../../src/migration/omissions.ts";
import { MemoryFileSystem } from "../../support/memory-fs.ts";
import { MemoryStore } from "../world/memory-store.ts";
import { SimulatedProcess } from "../world/process.ts";
import type { NetworkClientOptions } from "./library-client.ts";

/** `killed`: the process has ended at some step. */
export type JobEnd = "done" | "killed" | JobError | FlotillaError;

const STORE_MS_MAX = 10;

/**
 * A process that runs `flotilla backup` or `flotilla restore`. It can be interrupted or killed at any step.
 */
export class SimulatedJob {
  readonly #options: NetworkClientOptions;
  readonly #process: SimulatedProcess;
  readonly #controller = new AbortController();
  readonly #killed = Promise.withResolvers<"killed">();
  readonly #trace: (event: string) => void;

  constructor(options: NetworkClientOptions, trace: (event: string) => void) {
    this.#options = options;
    this.#trace = (event) => trace(`${options.host} ${event}`);
    this.#process = new SimulatedProcess(options.network.clock, (error) => this.#fail(error));
  }

  /** `files`: the content of the backup's target. An unexpected exception fails the run. */
  async run(
    files: Map<string, Uint8Array>,
    work: (job: Job, client: Client, store: BackupStore) => Promise<unknown>,
  ): Promise<JobEnd> {
    const { network, random: seeds, host, nodes, port } = this.#options;
    const random = seededRandom(seeds.below(2 ** 31));
    const transport = network.attach(host, this.#process);
    const ignore = (): void => {};
    const job: Job = {
      env: {
        clock: this.#process,
        random,
        transport,
        fs: new MemoryFileSystem(),
        transportWithTls: () => transport,
      },
      progress: { begin: ignore, advance: ignore, setTotal: ignore, end: ignore },
      signal: this.#controller.signal,
      omissions: new Omissions((text) => this.#trace(`omits: ${text}`)),
      warn: (text) => this.#trace(`warns: ${text}`),
    };
    const store = new MemoryStore(files, () => this.#process.sleep(random.float() * STORE_MS_MAX));
    const addresses = nodes.map((node) => `${node}:${port}`);
    const working = Client.open({ addresses, requestTimeoutMs: 1000 + random.below(2000) }, job.env)
      .then((client) => work(job, client, store))
      .then(
        () => "done" as const,
        (error: Error) => {
          this.#trace(`fails: ${error.message}`);
          if (error instanceof JobError || error instanceof FlotillaError) return error;
          this.#fail(error);
          return "killed" as const;
        },
      );
    const end = await Promise.race([working, this.#killed.promise]);
    this.kill();
    return end;
  }

  /** Like Ctrl-C. */
  interrupt(): void {
    this.#controller.abort(new JobError("INTERRUPTED", "interrupted"));
  }

  kill(): void {
    if (this.#process.isDead) return;
    this.#trace("ends");
    this.#process.die();
    this.#options.network.detach(this.#options.host, "killed");
    this.#killed.resolve("killed");
  }

  #fail(error: unknown): void {
    this.#options.fail(`${this.#options.host}: ${(error as Error).stack ?? error}`);
  }
}
