import { KEY_TYPE_ROWS, type ModuleType } from "../../../protocol/key-types.ts";
import { errorCodeOf } from "../../../protocol/resp/single-command.ts";
import { slotOf } from "../../../protocol/slots.ts";
import type { CommandArgument } from "../../client/bytes.ts";
import { Client } from "../../client/cluster-client.ts";
import { FlotillaError } from "../../client/errors.ts";
import { formatId } from "../../data/stream/id.ts";
import { bytes } from "../../health/figures.ts";
import { concatBytes, nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { NOT_FOUND } from "../../redis/commands/chunks.ts";
import { isChunked, type RdbEntry, type RdbField } from "../../redis/rdb/value.ts";
import { Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { isRejection, retrying, settled } from "../retries.ts";
import { additionOf, type Chunk, loadingCommands } from "../values.ts";

type RedisCommand = readonly CommandArgument[];

/** An import that is killed leaves its staging key behind for this long. */
const LIFETIME_MS = 10 * 60_000;
const PREFIX_BYTES_MAX = 256;
/**
 * Each deadline needs its own command. The last of thousands would time out on a busy node, again and again.
 */
const DEADLINES_IN_FLIGHT = 250;
/** No hash takes this long to write, whatever the clocks of the nodes show. */
const WRITING_MS_MAX = 24 * 60 * 60_000;

/**
 * A key in which a collection grows until it is complete. Other clients never see a part of the collection
 * under its real name.
 */
export class StagingKey {
  readonly key: Uint8Array;
  length = 0;
  bytes = 0;
  readonly #job: Job;
  readonly #client: Client;
  /** The number of fields that may expire before the hash is complete. */
  #expiring = 0;

  constructor(job: Job, client: Client, target: Uint8Array) {
    this.key = stagingName(target);
    this.#job = job;
    this.#client = client;
  }

  /** For commands that may be repeated. */
  run<Reply>(command: RedisCommand): Promise<Reply> {
    return retrying(this.#job, () => this.#client.commandBytes<Reply>(command));
  }

  async append(chunk: Chunk): Promise<void> {
    const { key, length: before } = this;
    if (chunk.type === "json" || isChunked(chunk)) return this.#load(chunk);
    const isOrdered = chunk.type === "stream" || !additionOf(chunk).isRepeatable;
    const { lengthCommand } = KEY_TYPE_ROWS[chunk.type];
    const measure = (): Promise<number> => this.#client.command<number>([lengthCommand, key]);
    const isIntact = await retrying(this.#job, async (isRepeated) => {
      const done = isRepeated && isOrdered ? (await measure()) - before : 0;
      const [added] = await settled<unknown>([
        this.#add(chunk, done),
        this.#client.command(["PEXPIRE", key, LIFETIME_MS]),
      ]);
      this.length = await measure();
      if (isOrdered && this.length === before + chunk.elements.length) return true;
      if (added instanceof Error) throw added;
      const missing = before + (isRepeated ? 0 : Number(added)) - this.length;
      return !isOrdered && missing <= this.#expiring && (isRepeated || missing >= 0);
    });
    if (!isIntact) throw await this.lossOfElements();
    this.bytes += chunk.bytes;
    if (chunk.type === "hash" && chunk.hasDeadlines) await this.#setDeadlines(chunk.elements);
  }

  async prolong(): Promise<void> {
    await this.run(["PEXPIRE", this.key, LIFETIME_MS]);
  }

  /** Gives the collection its name and deadline. `false`: the key exists, and was kept. */
  async publish(target: Uint8Array, expiresAtMs: number | undefined, replaces: boolean): Promise<boolean> {
    const { key } = this;
    await this.run(expiresAtMs === undefined ? ["PERSIST", key] : ["PEXPIREAT", key, expiresAtMs]);
    return retrying(this.#job, async (isRepeated) => {
      try {
        return (await this.#client.command([replaces ? "RENAME" : "RENAMENX", key, target])) !== 0;
      } catch (error) {
        const mayBeGone = isRepeated || expiresAtMs !== undefined || this.#expiring > 0;
        if (!isRejection(error) || !error.message.includes("no such key")) throw error;
        if (mayBeGone) return true;
        throw await this.lossOfElements();
      }
    });
  }

  /** The error for a key that lacks what was written to it. Its expiry time lets every policy evict it. */
  async lossOfElements(): Promise<Refusal> {
    const name = this.#client.keyspaceName;
    // The user may lack the permission to read the limits.
    const usage = await this.#client.keyspaceUsage().catch(() => undefined);
    const limit = usage?.find((keyspace) => keyspace.name === name)?.limit;
    if (limit !== undefined && limit.whenFull !== "refuse")
      return new Refusal(
        `the collection was evicted before it was complete; raise the size limit of keyspace ${name}, which is ${bytes(limit.bytes)}, and run the import again`,
      );
    const cause = usage === undefined ? "changed or was evicted by a size limit" : "changed";
    return new Refusal(`the collection ${cause} while it was written; run the import again`);
  }

  async clear(): Promise<void> {
    await retrying(this.#job, () => this.#client.delete(this.key));
  }

  /** Tries once to delete the key. Ignores a failure, which must not hide the error that led here. */
  async discard(): Promise<void> {
    await this.#client.delete(this.key).catch(() => undefined);
  }

  /** Writes a document, or some chunks. The commands for chunks fail if the key was evicted. */
  async #load(chunk: Extract<Chunk, { type: ModuleType }>): Promise<void> {
    const commands = [...loadingCommands(this.key, chunk)];
    const creation = this.length === 0 ? commands.shift() : undefined;
    if (creation !== undefined) {
      await retrying(this.#job, async (isRepeated) => {
        if (isRepeated) await this.#client.delete(this.key);
        await this.#client.commandBytes(creation);
      });
    }
    await settled([this.prolong(), ...commands.map((command) => this.run(command))]).catch(async (error) => {
      throw isRejection(error) && error.message === NOT_FOUND ? await this.lossOfElements() : error;
    });
    this.length += chunk.elements.length;
  }

  /**
   * Adds the elements from `from` on; only lists and streams may begin after the first. Resolves with the
   * number of new members.
   */
  #add(chunk: Exclude<Chunk, { type: ModuleType }>, from: number): Promise<unknown> | undefined {
    if (chunk.type === "stream") return this.#addEntries(chunk.elements.slice(from));
    // One command adds the whole chunk, so an earlier attempt has added either all elements or none.
    if (from > 0) return undefined;
    const { command, items } = additionOf(chunk);
    const args: CommandArgument[] = [command, this.key];
    for (const words of items) args.push(...words);
    return this.#client.commandBytes(args);
  }

  async #setDeadlines(fields: readonly RdbField[]): Promise<void> {
    // If a field occurs twice, the last one counts, as in HSET.
    const distinct = new Map(fields.map((field) => [nameOfBytes(field[0]), field]));
    const endMs = this.#job.env.clock.wallMs() + WRITING_MS_MAX;
    const commands: RedisCommand[] = [];
    for (const [deadlineMs, group] of Map.groupBy(distinct.values(), (field) => field[2])) {
      if (deadlineMs === undefined) continue;
      if (deadlineMs < endMs) this.#expiring += group.length;
      commands.push([
        "HPEXPIREAT",
        this.key,
        deadlineMs,
        "FIELDS",
        group.length,
        ...group.map(([name]) => name),
      ]);
    }
    while (commands.length > 0) {
      this.#job.signal.throwIfAborted();
      await settled(commands.splice(0, DEADLINES_IN_FLIGHT).map((command) => this.run(command)));
    }
  }

  /**
   * Uses a transaction, because an entry that a failover has left out cannot be added later. Resolves with an
   * error, which does not matter if an earlier attempt has added the entries.
   */
  async #addEntries(entries: readonly RdbEntry[]): Promise<FlotillaError | undefined> {
    const name = utf8("XADD");
    const adds = entries.map(({ id, fields }) => [name, this.key, utf8(formatId(id)), ...fields]);
    const replies = await Client.pipeline(this.#client, this.key, [[utf8("MULTI")], ...adds, [utf8("EXEC")]]);
    // Without the permission for MULTI, the commands run one by one.
    const error = replies
      .slice(1)
      .flat()
      .find((reply) => reply instanceof Error);
    if (error === undefined && !replies.includes(undefined)) return undefined;
    if (error === undefined || error.message.startsWith("MOVED"))
      return new FlotillaError("TIMEOUT", "the leader did not confirm the entries of a stream", "unknown");
    return new FlotillaError(errorCodeOf(error.message) ?? "BAD_REQUEST", error.message, "unknown");
  }
}

/**
 * The name begins like the key, so that a user's key patterns allow it, and has the same slot, so that RENAME
 * moves no data. It is the same in each run, so the next run removes a leftover.
 */
export function stagingName(key: Uint8Array): Uint8Array {
  const slot = slotOf(key);
  const prefix = key.subarray(0, PREFIX_BYTES_MAX);
  const base = concatBytes([prefix, utf8(`:importing:${Bun.hash(key).toString(36)}`)]);
  let name = concatBytes([base, utf8("{"), prefix, utf8("}")]);
  for (let n = 0; slotOf(name) !== slot; n++) name = concatBytes([base, utf8(`:${n}`)]);
  return name;
}

/** Whether a key has the form of a result of `stagingName`. */
export function isStagingName(key: Uint8Array): boolean {
  return /^(.*):importing:[0-9a-z]{8,13}(\{\1\}|:\d+)$/s.test(nameOfBytes(key));
}
