/** Writes a mirror's keys into the cluster, in blocks that the import marks fence. */
import { DATABASES, isDatabase } from "../../../protocol/databases.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import { errorCodeOf } from "../../../protocol/resp/single-command.ts";
import type { Client } from "../../client/cluster-client.ts";
import { inBlocks } from "../import/follow/blocks.ts";
import type { Database, Target } from "../import/follow/target.ts";
import { upper, type Words, weightOf } from "../import/follow/units.ts";
import { type Job, JobError } from "../job.ts";
import { isRejection, retrying, settled } from "../retries.ts";
import type { KeyWrite, Writer } from "./sides.ts";

export class ClusterWriter implements Writer {
  readonly payloadVersion = 11;
  readonly #job: Job;
  readonly #client: Client;
  readonly #target: Target;

  constructor(job: Job, client: Client, target: Target) {
    this.#job = job;
    this.#client = client;
    this.#target = target;
  }

  async write(number: number, writes: readonly KeyWrite[]): Promise<(string | undefined)[]> {
    if (number >= DATABASES || writes.length === 0)
      return writes.map(() => `the last database is ${DATABASES - 1}`);
    const database = await this.#target.database(number);
    const errors = new Map<KeyWrite, string>();
    const weigh = ({ commands }: KeyWrite): number =>
      commands.reduce((sum, args) => sum + weightOf({ name: upper(args[0]), args }), 0);
    for (const write of writes)
      if (write.key.length > KEY_BYTES_MAX)
        errors.set(write, `a key may have at most ${KEY_BYTES_MAX} bytes`);
    const byShard = Map.groupBy(
      writes.filter((write) => !errors.has(write)),
      ({ key }) => database.shardOf(key),
    );
    await settled(
      [...byShard.values()].map(async (own) => {
        for (const block of inBlocks(own, weigh)) await this.#apply(database, block, errors);
      }),
    );
    return writes.map((write) => errors.get(write));
  }

  /** No block can hold a change of functions, so a block before it checks the mark. */
  async changeFunctions(command: Words): Promise<string | undefined> {
    await this.#target.save();
    try {
      await this.#target.run(command);
      return undefined;
    } catch (error) {
      if (isRejection(error)) return error.message;
      throw error;
    }
  }

  verify(): Promise<void> {
    return this.#target.save();
  }

  /** How many keys the databases have evicted. A failover may lower the count. */
  async evictedKeys(): Promise<number> {
    const usage = await retrying(this.#job, () => this.#client.keyspaceUsage());
    return usage.reduce(
      (sum, { name, evictedKeys }) => sum + (name === DEFAULT_KEYSPACE || isDatabase(name) ? evictedKeys : 0),
      0,
    );
  }

  /** Divides a block that the cluster refuses, until each refused write is alone. */
  async #apply(
    database: Database,
    writes: readonly KeyWrite[],
    errors: Map<KeyWrite, string>,
  ): Promise<void> {
    const [first] = writes as [KeyWrite];
    const isDivisible = writes.length > 1;
    const commands = writes.flatMap((write) => write.commands);
    const outcome = await this.#target.apply({
      database,
      key: first.key,
      commands,
      applied: [],
      isDivisible,
    });
    if (outcome.kind === "applied") return;
    if (isDivisible) {
      await this.#apply(database, writes.slice(0, writes.length >> 1), errors);
      return this.#apply(database, writes.slice(writes.length >> 1), errors);
    }
    const code = errorCodeOf(outcome.error);
    if (code !== undefined && code !== "WRONG_TYPE")
      throw new JobError(code, `the cluster refused the import: ${outcome.error}`);
    errors.set(first, outcome.error);
  }
}
