/** Reads the databases of the cluster. It creates none. */
import { isDatabase } from "../../../protocol/databases.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { keyTypeNamed } from "../../../protocol/key-types.ts";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { errorCodeOf } from "../../../protocol/resp/single-command.ts";
import { shardOfSlot } from "../../../protocol/slots.ts";
import { Client } from "../../client/cluster-client.ts";
import { FlotillaError } from "../../client/errors.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { DUMPED_BYTES_MAX, pagesOf } from "../export/read-collection.ts";
import { field } from "../export/read-stream.ts";
import { scanPages } from "../export/scan-pages.ts";
import { KEYSPACE_DROPPED, sendOnce } from "../import/follow/target.ts";
import { upper, type Words } from "../import/follow/units.ts";
import { OF_ONE_KEY } from "../import/redis/database-scan.ts";
import { Refusal } from "../items.ts";
import { type Job, JobError } from "../job.ts";
import { keyRunnerOf } from "../key-runner.ts";
import { isRejection, retrying, settled } from "../retries.ts";
import { sizesOf } from "./sizes.ts";
import { deadlineOf, type Found, readSmall, type Store, TOO_LARGE } from "./store.ts";

interface Database {
  readonly client: Client;
  /** `undefined`: database 0. */
  readonly settings: Keyspace | undefined;
}

const PAGE_KEYS = 1000;
const BATCH_KEYS_MIN = 16;

export class ClusterStore implements Store {
  readonly name = "the cluster";
  readonly hasExactDeadlines = true;
  readonly #job: Job;
  readonly #client: Client;
  readonly #databases = new Map<number, Database>();

  constructor(job: Job, client: Client) {
    this.#job = job;
    this.#client = client;
    this.#databases.set(0, { client, settings: undefined });
  }

  /** All keyspaces except the default one. Throws `databaseReplaced` if a database that was read is gone. */
  async keyspaces(): Promise<readonly Keyspace[]> {
    const known = [...this.#databases.values()];
    const keyspaces = await retrying(this.#job, () => this.#client.listKeyspaces());
    if (
      known.some(({ settings }) => settings !== undefined && !keyspaces.some(({ id }) => id === settings.id))
    )
      throw databaseReplaced();
    for (const settings of keyspaces) {
      const { name, mode } = settings;
      if (!isDatabase(name) || this.#databases.has(Number(name))) continue;
      if (mode !== "raft")
        throw new JobError(
          "BAD_INPUT",
          `database ${name} is a leaderless keyspace, which this command cannot read`,
        );
      this.#databases.set(Number(name), {
        client: await retrying(this.#job, () => this.#client.keyspace(name)),
        settings,
      });
    }
    return keyspaces;
  }

  async databases(): Promise<readonly number[]> {
    await this.keyspaces();
    return [...this.#databases.keys()];
  }

  async estimateKeys(): Promise<number> {
    const usage = await retrying(this.#job, () => this.#client.keyspaceUsage());
    return usage.reduce(
      (sum, { name, keys }) => sum + (name === DEFAULT_KEYSPACE || isDatabase(name) ? keys : 0),
      0,
    );
  }

  async *scan(number: number): AsyncGenerator<Words, void> {
    const database = await this.#database(number);
    if (database === undefined) return;
    for await (const page of scanPages(
      { job: this.#job, ...database, prefix: new Uint8Array() },
      PAGE_KEYS,
      true,
    ))
      yield page.map(({ key }) => key);
  }

  async ask(number: number, keys: Words, commands: readonly Words[]): Promise<(readonly unknown[])[]> {
    const database = await this.#database(number);
    const replies: (readonly unknown[])[] = Array(keys.length).fill(commands.map(() => null));
    if (database === undefined) return replies;
    const runner = Client.runnerOf(this.#client);
    const placement = keyRunnerOf(database.client, database.settings);
    const groupOf = (at: number): number => {
      const shard = shardOfSlot(placement.slotOf(keys[at]!), runner.shards);
      return runner.scanRanges.findIndex(({ end }) => shard < end);
    };
    const left = new Set(keys.keys().filter((at) => keys[at]!.length <= KEY_BYTES_MAX));
    const askBatch = async (indexes: readonly number[]): Promise<void> => {
      const sent = indexes.flatMap((at) => commands.map((command) => [...command, keys[at]!]));
      const received = await sendOnce(database.client, keys[indexes[0]!]!, sent, "read from");
      for (const [position, at] of indexes.entries())
        replies[at] = commands.map((command, i) =>
          ofOneKey(command, received[position * commands.length + i]),
        );
      for (const at of indexes) left.delete(at);
    };
    let batchKeys = keys.length;
    const askGroup = async (indexes: readonly number[]): Promise<void> => {
      for (let from = 0; from < indexes.length; from += batchKeys)
        await askBatch(indexes.slice(from, from + batchKeys));
    };
    await retrying(this.#job, async (isRepeated) => {
      if (isRepeated) {
        // A busy node may never answer the whole batch in time.
        batchKeys = Math.max(BATCH_KEYS_MIN, batchKeys >> 1);
        await runner.refresh();
      }
      await settled([...Map.groupBy(left, groupOf).values()].map(askGroup));
    });
    return replies;
  }

  async readLarge(number: number, key: Uint8Array): Promise<Found> {
    const bytes = (await sizesOf([this], number, [key])).bytes[0]!;
    const [small] =
      bytes > DUMPED_BYTES_MAX
        ? ([TOO_LARGE] as const)
        : await readSmall(this, number, [key], this.#job.env.clock);
    if (small !== TOO_LARGE) return small;
    const { client } = (await this.#database(number))!;
    const run = <Reply>(name: string): Promise<Reply> =>
      retrying(this.#job, () => client.commandBytes<Reply>([name, key]));
    try {
      const type = keyTypeNamed(await run<string>("TYPE"));
      const deadlineMs = deadlineOf(await run("PEXPIRETIME"));
      if (type === undefined) return undefined;
      if (type !== "string")
        return {
          deadlineMs,
          bytes,
          pages: () => pagesOf(this.#job, client, key, type, bytes),
        };
      const value = await run<Uint8Array | null>("GET");
      return value === null ? undefined : { deadlineMs, bytes, open: () => ({ type, bytes: value }) };
    } catch (error) {
      if (isRejection(error)) return new Refusal(error.message);
      throw error;
    }
  }

  async libraries(): Promise<ReadonlyMap<string, Uint8Array>> {
    const command = ["FUNCTION", "LIST", "WITHCODE"];
    const libraries = await retrying(this.#job, () =>
      this.#client.commandBytes<Map<Uint8Array, unknown>[]>(command),
    );
    return new Map(
      libraries.map((library) => [
        nameOfBytes(field(library, "library_name")),
        field(library, "library_code"),
      ]),
    );
  }

  async #database(number: number): Promise<Database | undefined> {
    if (!this.#databases.has(number) && isDatabase(`${number}`)) await this.keyspaces();
    return this.#databases.get(number);
  }
}

/** A mirror starts again after this error. */
function databaseReplaced(): FlotillaError {
  return new FlotillaError("NO_KEYSPACE", "a database of the cluster was dropped", "notDone");
}

/** Throws an error reply that does not concern only its key. */
function ofOneKey(command: Words, reply: unknown): unknown {
  if (!(reply instanceof Error)) return reply;
  const { message } = reply;
  if (KEYSPACE_DROPPED.test(message)) throw databaseReplaced();
  if (OF_ONE_KEY.test(message) || upper(command[0]) === "MEMORY") return reply;
  throw new JobError(
    errorCodeOf(message) ?? "BAD_REQUEST",
    `the cluster refused ${upper(command[0])}: ${message}`,
  );
}
