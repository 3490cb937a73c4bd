import { isDatabase } from "../../../protocol/databases.ts";
import { DEFAULT_KEYSPACE, isKeyspaceName } from "../../../protocol/ids.ts";
import type { QuorumSettings } from "../../../protocol/messages.ts";
import type { Client } from "../../client/cluster-client.ts";
import type { KeyRunner } from "../../client/keyspace-runner.ts";
import type { KeyspaceOptions } from "../../client/options.ts";
import { type Job, JobError } from "../job.ts";
import { keyRunnerOf } from "../key-runner.ts";
import { isRejection, retrying } from "../retries.ts";

/** A keyspace that receives keys. */
export interface Destination {
  readonly name: string;
  /** `undefined` in a dry run, if the keyspace would be created. */
  readonly client: Client | undefined;
  /** The same keyspace, for batches. */
  readonly keys?: KeyRunner;
  /** Only of a leaderless keyspace. */
  readonly conflicts: QuorumSettings["conflicts"] | undefined;
}

/** Finds keyspaces, and creates the missing databases and those that the source describes. */
export class Destinations {
  readonly #job: Job;
  readonly #client: Client;
  readonly #isDryRun: boolean;
  /** A text is the reason why the keyspace takes no keys. */
  readonly #known = new Map<string, Destination | string>();

  constructor(job: Job, client: Client, isDryRun: boolean) {
    this.#job = job;
    this.#client = client;
    this.#isDryRun = isDryRun;
    this.#known.set(DEFAULT_KEYSPACE, {
      name: DEFAULT_KEYSPACE,
      client,
      keys: keyRunnerOf(client, undefined),
      conflicts: undefined,
    });
  }

  known(name: string): Destination | string | undefined {
    return this.#known.get(name);
  }

  /** Like `open`, for the keyspace that the user chose. */
  async require(name: string): Promise<void> {
    const found = await this.open(name);
    if (typeof found === "string") throw new JobError("NO_KEYSPACE", found);
  }

  async open(name: string, options?: KeyspaceOptions): Promise<Destination | string> {
    const known = this.#known.get(name);
    if (typeof known === "object") return known;
    const wanted = options ?? (isDatabase(name) ? { colocated: true } : undefined);
    const found = await retrying(this.#job, () => this.#open(name, wanted)).catch((error) => {
      if (!isRejection(error)) throw error;
      return error.message;
    });
    this.#known.set(name, found);
    return found;
  }

  async #open(name: string, options: KeyspaceOptions | undefined): Promise<Destination | string> {
    if (!isKeyspaceName(name)) return `${JSON.stringify(name)} is not a valid name for a keyspace`;
    const find = async () => (await this.#client.listKeyspaces()).find((other) => other.name === name);
    let keyspace = await find();
    if (keyspace === undefined) {
      if (options === undefined)
        return `there is no keyspace ${JSON.stringify(name)}; create it with keyspace create`;
      const conflicts = options.mode === "quorum" ? (options.conflicts ?? "lww") : undefined;
      if (this.#isDryRun) return { name, client: undefined, conflicts };
      try {
        keyspace = await this.#client.createKeyspace(name, options);
      } catch (error) {
        // Another task or process may have created it meanwhile.
        keyspace = isRejection(error) ? await find() : undefined;
        if (keyspace === undefined) throw error;
      }
    }
    const client = await this.#client.keyspace(name);
    return { name, client, keys: keyRunnerOf(client, keyspace), conflicts: keyspace.quorum?.conflicts };
  }
}
