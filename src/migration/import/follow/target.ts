/**
 * The cluster that receives the copy. Every write goes into a MULTI block that begins with a compare-and-set
 * of one shard's mark. So a block can be repeated after a lost reply, and no block of an earlier run takes
 * effect once this run has replaced the marks.
 */

import { DATABASES, isDatabase } from "../../../../protocol/databases.ts";
import { READ_ONLY_VERSION } from "../../../../protocol/import-marks.ts";
import type { Keyspace } from "../../../../protocol/messages.ts";
import type { BytesReply } from "../../../../protocol/resp/resp-reply.ts";
import { errorCodeOf, fitsRespLimits } from "../../../../protocol/resp/single-command.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import { Client } from "../../../client/cluster-client.ts";
import { FlotillaError } from "../../../client/errors.ts";
import type { RequestRunner } from "../../../client/request-runner.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { MARK_CHANGED } from "../../../redis/commands/import-mark.ts";
import type { OmissionKind } from "../../items.ts";
import { type Job, JobError } from "../../job.ts";
import { patiently, retrying, settled } from "../../retries.ts";
import { Destinations } from "../destinations.ts";
import { keyspaceOf } from "../redis/found-items.ts";
import { type AppliedRange, withRanges } from "./applied-ranges.ts";
import { type SortedKeys, sortedKeys } from "./excluded-keys.ts";
import { inexactTypeOf } from "./inexact-types.ts";
import type { Placement } from "./lanes.ts";
import {
  beyond,
  type CopyState,
  copyOf,
  type Doubt,
  decodeMark,
  encodeMark,
  type FoundCopy,
  type Mark,
} from "./marks.ts";
import { type Words, wordsOf } from "./units.ts";

export interface Database extends Placement {
  readonly client: Client;
  /** One key of each shard that the database uses. */
  readonly shardKeys: Words;
}

export interface Block {
  readonly database: Database;
  /** Names the shard whose mark records the block. */
  readonly key: Uint8Array;
  readonly commands: readonly Words[];
  readonly applied: readonly AppliedRange[];
  /**
   * The block is sent only once, and counts as refused if that fails. It may need more time than a request
   * has, and its parts need less.
   */
  readonly isDivisible?: boolean;
}

/**
 * `replies` is missing if they were lost. A refused block has changed nothing; `at` is the index of the
 * command that is at fault.
 */
export type Outcome =
  | { readonly kind: "applied"; readonly replies?: readonly BytesReply[] }
  | { readonly kind: "refused"; readonly error: string; readonly at?: number }
  | { readonly kind: "overtaken" };

interface ShardMark {
  /** Empty if the shard has no mark. */
  version: string;
  applied: readonly AppliedRange[];
  /** Settles when the shard's latest block has ended. */
  lastWrite: Promise<unknown>;
}

/** The error of a block with a command that cannot be sent. */
export const OVERSIZED = "the command or one of its values exceeds the size limit";
export const DATABASE_DROPPED = "a database of the copy was dropped";

const [MULTI, EXEC, IMPORTMARK, SET] = wordsOf("MULTI", "EXEC", "IMPORTMARK", "SET") as [
  Uint8Array,
  Uint8Array,
  Uint8Array,
  Uint8Array,
];
const FAILED_COMMAND = /^ERR command (\d+) of the import failed: (.*)$/s;
export const KEYSPACE_DROPPED = /^ERR (the keyspace|keyspace \d+) was dropped/;

export class Target {
  /** What the next marks will say. */
  state: CopyState | undefined;
  /**
   * Whether the next marks make the cluster refuse other writes. Such a mark of an earlier run sets it too.
   */
  isReadOnly = false;
  /** These three sets include what earlier runs have found, which only one shard's mark may record. */
  readonly omitted = new Set<OmissionKind>();
  readonly doubts = new Set<Doubt>();
  readonly aliases = new Set<string>();
  readonly #job: Job;
  readonly #runner: RequestRunner;
  readonly #default: Database;
  readonly #databases = new Map<number, Database>();
  readonly #marks: readonly ShardMark[];
  readonly #run: string;
  /** See `CopyState.keyspaces`. */
  readonly #keyspaces = new Set<number>();
  #versions = 0;

  constructor(job: Job, client: Client) {
    this.#job = patiently(job);
    this.#runner = Client.runnerOf(client);
    this.#run = this.#runner.drawToken().toString(36);
    this.#default = this.#databaseOf(client, slotOf, keyPerShard(this.#runner.shards));
    this.#databases.set(0, this.#default);
    this.#marks = this.#default.shardKeys.map(() => ({
      version: "",
      applied: [],
      lastWrite: Promise.resolve(),
    }));
  }

  /**
   * Opens a database for the source's writes, and records it as a part of the copy. Creates it if it is
   * missing. `number` must be below `DATABASES`.
   */
  async database(number: number): Promise<Database> {
    if (!this.#databases.has(number)) {
      const database = await this.#open(number);
      for (const { id, name } of await this.#listKeyspaces())
        if (name === keyspaceOf(number)) this.#keyspaces.add(id);
      this.#databases.set(number, database);
    }
    return this.#databases.get(number)!;
  }

  /** Does not record the databases, so a client may drop those that the source has not written to. */
  async existingDatabases(): Promise<Database[]> {
    const keyspaces = await this.#listKeyspaces();
    const numbers = keyspaces.filter(({ name }) => isDatabase(name)).map(({ name }) => Number(name));
    return Promise.all([0, ...numbers].map((number) => this.#databases.get(number) ?? this.#open(number)));
  }

  /** Reports an omission once. Later runs of the same copy learn its kind. */
  omit(kind: OmissionKind, reason: string): void {
    this.omitted.add(kind);
    this.#job.omissions.hold(reason, kind, {}, reason);
  }

  /** Whether the databases have no keys except excluded ones, and the cluster has no functions. */
  async isEmpty(): Promise<boolean> {
    if (this.#job.exclusions === undefined) {
      for (const { client } of await this.existingDatabases())
        if ((await retrying(this.#job, () => client.commandBytes(["RANDOMKEY"]))) !== null) return false;
    } else if ((await this.findKey("copied")) !== undefined) return false;
    return (await this.run<unknown[]>(wordsOf("FUNCTION", "LIST"))).length === 0;
  }

  /** Any key of this sort. The job must have exclusions. */
  async findKey(sort: keyof SortedKeys): Promise<Uint8Array | undefined> {
    for (const { client, shardKeys } of await this.existingDatabases()) {
      for (const key of shardKeys) {
        const run = async (command: Words): Promise<unknown> => {
          const [reply] = await this.#send(client, key, [command]);
          if (reply instanceof Error) throw refusal(reply.message);
          return reply;
        };
        for await (const page of sortedKeys(this.#job.exclusions!, key, run))
          if (page[sort].length > 0) return page[sort][0];
      }
    }
    return undefined;
  }

  /** For a command that may be repeated, and that no transaction can hold. */
  async run<Reply>(command: Words, database = 0): Promise<Reply> {
    const { client } = await this.database(database);
    return retrying(this.#job, () => client.commandBytes<Reply>(command));
  }

  /** What another run has stored in shard 0. This does not disturb that run. */
  async peek(): Promise<CopyState | undefined> {
    const { version, text } = await this.#read(this.#default.shardKeys[0]!);
    return version === "" ? undefined : decodeMark(text).state;
  }

  /** Shuts out all earlier runs, and returns what they have left. */
  async takeOver(): Promise<FoundCopy> {
    const marks = await this.#onEachShard(async (key, mark): Promise<Mark | undefined> => {
      for (;;) {
        const { version, text } = await this.#read(key);
        mark.version = version;
        if (version === "") return undefined;
        const found = decodeMark(text);
        mark.applied = found.applied;
        if (!version.startsWith(READ_ONLY_VERSION)) this.doubts.add("foreignWrites");
        // Version 0.9.0 has not recorded whether the copy has streams.
        for (const doubt of found.state.doubts ?? (["groups"] as const)) this.doubts.add(doubt);
        for (const alias of found.state.aliases ?? []) this.aliases.add(alias);
        for (const kind of found.state.omitted ?? []) this.omitted.add(kind);
        if (found.state.mayDiffer) this.omitted.add("altered");
        if ((await this.#swap(this.#markOnly(key), mark, text)).kind === "applied") return found;
      }
    });
    const found = copyOf(marks);
    if (typeof found === "string" || found.state.phase === "complete") return found;
    for (const id of marks.flatMap((mark) => mark?.state.keyspaces ?? [])) this.#keyspaces.add(id);
    return found;
  }

  /** Whether no client has dropped a database of the copy. */
  async hasAllDatabases(): Promise<boolean> {
    return this.#keyspaces.isSubsetOf(new Set((await this.#listKeyspaces()).map(({ id }) => id)));
  }

  /** Begins a new copy: marks all shards, and deletes all functions, and all keys that are not excluded. */
  async begin(state: CopyState): Promise<void> {
    this.state = state;
    for (const mark of this.#marks) mark.applied = [];
    for (const set of [this.#keyspaces, this.omitted, this.doubts, this.aliases]) set.clear();
    if (!this.isReadOnly) this.doubts.add("foreignWrites");
    await this.saveEverywhere();
    for (const database of await this.existingDatabases()) await this.flush(database);
    await this.run(wordsOf("FUNCTION", "FLUSH"));
  }

  /** Deletes the keys of a database shard by shard, except excluded ones. */
  async flush(database: Database): Promise<void> {
    const { exclusions } = this.#job;
    const flushShard = async (key: Uint8Array): Promise<void> => {
      const apply = (command: Words) => this.require({ database, key, commands: [command], applied: [] });
      if (exclusions === undefined) return void (await apply(clearing(key)));
      // Only the blocks of the import see the expired keys, which a later write must not find.
      const run = async (command: Words): Promise<unknown> => (await apply(command))?.[0] ?? run(command);
      for await (const { copied } of sortedKeys(exclusions, key, run))
        if (copied.length > 0) await apply(wordsOf("DEL").concat(copied));
    };
    await settled(database.shardKeys.map(flushShard));
  }

  /** Stores `state`, and records writes that no block has recorded. */
  async save(applied: readonly AppliedRange[] = []): Promise<void> {
    await this.require({ ...this.#markOnly(this.#default.shardKeys[0]!), applied });
  }

  /** Stores `state` in every shard. Throws if one has lost its mark. */
  async saveEverywhere(): Promise<void> {
    await this.#onEachShard((key) => this.require(this.#markOnly(key)));
  }

  /** Records that the copy is complete. */
  async complete(): Promise<void> {
    // A client may have flushed a shard that the last rounds did not write to.
    await this.saveEverywhere();
    this.state = { ...this.state!, phase: "complete" };
    await this.save();
  }

  /**
   * Deletes the marks, so that keys expire. That of shard 0 goes last, because it tells a later run that the
   * copy is complete.
   */
  async release(): Promise<void> {
    const remove = async (key: Uint8Array, mark: ShardMark): Promise<void> => {
      if (mark.version !== "" && (await this.#swap(this.#markOnly(key), mark, undefined)).kind !== "applied")
        throw overtaken();
    };
    await this.#onEachShard(async (key, mark) => mark === this.#marks[0] || remove(key, mark));
    await remove(this.#default.shardKeys[0]!, this.#marks[0]!);
  }

  /** Applies a block after the earlier ones of its shard. Throws if another run has taken over. */
  async apply(block: Block): Promise<Exclude<Outcome, { kind: "overtaken" }>> {
    const at = block.commands.findIndex((args) => !fitsRespLimits(args, this.#runner.limits));
    if (at >= 0) return { kind: "refused", error: OVERSIZED, at };
    for (const type of block.commands.map(inexactTypeOf)) if (type !== undefined) this.doubts.add(type);
    const mark = this.#marks[block.database.shardOf(block.key)]!;
    const result = mark.lastWrite.then(async () => {
      this.#job.signal.throwIfAborted();
      const savedMs = Math.round(this.#job.env.clock.wallMs());
      const state = {
        ...this.state!,
        savedMs,
        keyspaces: [...this.#keyspaces],
        mayDiffer: this.omitted.has("altered"),
        omitted: [...this.omitted].filter((kind) => kind !== "altered"),
        doubts: [...this.doubts],
        aliases: [...this.aliases],
      };
      const applied = withRanges(beyond(state.positions, mark.applied), block.applied);
      const outcome = await this.#swap(block, mark, encodeMark({ state, applied }));
      if (outcome.kind === "overtaken") throw overtaken();
      if (outcome.kind === "applied") mark.applied = applied;
      return outcome;
    });
    mark.lastWrite = result.catch(() => undefined);
    return await result;
  }

  /** Like `apply`, and throws if the block is refused. */
  async require(block: Block): Promise<readonly BytesReply[] | undefined> {
    const outcome = await this.apply(block);
    if (outcome.kind === "refused") throw refusal(outcome.error);
    return outcome.replies;
  }

  async #open(number: number): Promise<Database> {
    // A shared `Destinations` would remember a database that has been dropped since.
    const found = await new Destinations(this.#job, this.#default.client, false).open(keyspaceOf(number));
    if (typeof found === "string") throw new JobError("NO_KEYSPACE", found);
    const { client, keys } = found;
    const isColocated = keys!.slotOf(utf8("a")) === keys!.slotOf(utf8("b"));
    const shardKeys = this.#default.shardKeys.slice(0, isColocated ? 1 : undefined);
    return this.#databaseOf(client!, (key) => keys!.slotOf(key), shardKeys);
  }

  #listKeyspaces(): Promise<readonly Keyspace[]> {
    return retrying(this.#job, () => this.#default.client.listKeyspaces());
  }

  #databaseOf(client: Client, slotOfKey: (key: Uint8Array) => number, shardKeys: Words): Database {
    const runner = this.#runner;
    return {
      client,
      shardKeys,
      shardOf: (key) => shardOfSlot(slotOfKey(key), runner.shards),
      groupOf: (shard) => runner.scanRanges.findIndex(({ end }) => shard < end),
    };
  }

  #markOnly(key: Uint8Array): Block {
    return { database: this.#default, key, commands: [], applied: [] };
  }

  #onEachShard<Result>(work: (key: Uint8Array, mark: ShardMark) => Promise<Result>): Promise<Result[]> {
    return settled(this.#default.shardKeys.map((key, shard) => work(key, this.#marks[shard]!)));
  }

  /**
   * Runs the block if the mark is the known one, and replaces the mark with `text`. `undefined` deletes it.
   */
  async #swap(
    { database, key, commands, isDivisible }: Block,
    mark: ShardMark,
    text: string | undefined,
  ): Promise<Outcome> {
    this.isReadOnly ||= mark.version.startsWith(READ_ONLY_VERSION);
    const prefix = this.isReadOnly ? READ_ONLY_VERSION : "";
    const version = text === undefined ? "" : `${prefix}${this.#run}-${++this.#versions}`;
    const swap = [
      IMPORTMARK,
      key,
      SET,
      utf8(mark.version),
      utf8(text === undefined ? "" : `${version} ${text}`),
    ];
    const block = [[MULTI], swap, ...commands, [EXEC]];
    const shardKey = this.#default.shardKeys[database.shardOf(key)]!;
    let outcome = await (isDivisible
      ? sendOnce(database.client, key, block).then(outcomeOf, (error) => this.#cancel(shardKey, mark, error))
      : this.#send(database.client, key, block).then(outcomeOf));
    // An earlier attempt may have changed the mark.
    if (outcome.kind === "overtaken" && (await this.#read(shardKey)).version === version)
      outcome = { kind: "applied" };
    if (outcome.kind === "applied") mark.version = version;
    return outcome;
  }

  /**
   * Gives the mark a new version, so that a block without a reply can no longer take effect. `overtaken`:
   * that block may have come first.
   */
  async #cancel(key: Uint8Array, mark: ShardMark, error: unknown): Promise<Outcome> {
    if (!(error instanceof FlotillaError && error.retryable)) throw error;
    const { text } = await this.#read(key);
    const outcome = await this.#swap(this.#markOnly(key), mark, text);
    if (outcome.kind === "refused") throw refusal(outcome.error);
    return outcome.kind === "applied" ? { kind: "refused", error: error.message } : outcome;
  }

  async #read(key: Uint8Array): Promise<{ readonly version: string; readonly text: string }> {
    const [reply] = await this.#send(this.#default.client, key, [wordsOf(IMPORTMARK, key, "GET")]);
    if (reply instanceof Error) throw refusal(reply.message);
    const [, version, text] = /^(\S*) ?(.*)$/s.exec(reply === null ? "" : fromUtf8(reply as Uint8Array))!;
    return { version: version!, text: text! };
  }

  /** Repeats the commands until each has a reply that another attempt would not change. */
  #send(client: Client, key: Uint8Array, commands: readonly Words[]): Promise<BytesReply[]> {
    return retrying(this.#job, async (isRepeated) => {
      if (isRepeated) await this.#runner.refresh();
      return sendOnce(client, key, commands);
    });
  }
}

/** The command that deletes the keys of a shard, and keeps its mark. */
export function clearing(key: Uint8Array): Words {
  return wordsOf(IMPORTMARK, key, "CLEAR");
}

export function expectDatabase(number: number, subject: string): void {
  if (number >= DATABASES)
    throw new JobError("BAD_INPUT", `cannot apply ${subject}: the last database is ${DATABASES - 1}`);
}

/** Throws `FlotillaError` if another attempt might get other replies. */
export async function sendOnce(
  client: Client,
  key: Uint8Array,
  commands: readonly Words[],
  action = "write to",
): Promise<BytesReply[]> {
  const replies = await Client.pipeline(client, key, commands);
  const problem = replies.includes(undefined)
    ? "a node did not answer; if it is only slow, raise --timeout"
    : replies.find(isTransient)?.message;
  if (problem === undefined) return replies as BytesReply[];
  throw new FlotillaError("UNAVAILABLE", `cannot ${action} the cluster: ${problem}`, "unknown");
}

/** `replies`: those of MULTI, the mark, the commands and EXEC. */
function outcomeOf(replies: readonly BytesReply[]): Outcome {
  const failed = replies.findIndex((reply) => reply instanceof Error);
  if (failed < 0) return { kind: "applied", replies: (replies.at(-1) as BytesReply[]).slice(1) };
  const { message } = replies[failed] as Error;
  const [, index, error = message] = FAILED_COMMAND.exec(message) ?? [];
  // In a read-only copy, the first write after a failed compare-and-set aborts the block with its own error.
  if (error === MARK_CHANGED || errorCodeOf(error) === "READ_ONLY_COPY") return { kind: "overtaken" };
  if (KEYSPACE_DROPPED.test(error)) throw databaseDropped();
  if (failed < 2 || index === "0") throw refusal(error);
  if (index !== undefined) return { kind: "refused", error, at: Number(index) - 1 };
  const isOfWholeBlock = failed === replies.length - 1 || message.startsWith("ERR a transaction may have");
  return isOfWholeBlock ? { kind: "refused", error } : { kind: "refused", error, at: failed - 2 };
}

function isTransient(reply: BytesReply | undefined): reply is Error {
  if (!(reply instanceof Error)) return false;
  return (
    reply.message.startsWith("MOVED ") ||
    ["UNAVAILABLE", "TIMEOUT", "OVERLOADED"].includes(errorCodeOf(reply.message) ?? "")
  );
}

function refusal(error: string): JobError {
  const advice = error.startsWith("NOPERM")
    ? "; --follow needs a user with all commands, keys and keyspaces"
    : "";
  return new JobError(
    errorCodeOf(error) ?? "BAD_REQUEST",
    `the cluster refused the import: ${error}${advice}`,
  );
}

export function databaseDropped(): JobError {
  return new JobError("REPLACED", `${DATABASE_DROPPED}; run the command again`);
}

export function notEmpty(): JobError {
  const message =
    "the cluster has keys or functions, but --follow needs an empty one; FLUSHALL and FUNCTION FLUSH delete them. If an import was killed during its cut-over, its copy is complete";
  return new JobError("NOT_EMPTY", message, { outcome: "notDone" });
}

function overtaken(): JobError {
  return new JobError("REPLACED", "another import has taken over, or the cluster was flushed");
}

function keyPerShard(shards: number): Words {
  const keys: Uint8Array[] = [];
  for (let number = 0, found = 0; found < shards; number++) {
    const key = utf8(`import:${number}`);
    const shard = shardOfSlot(slotOf(key), shards);
    if (keys[shard] === undefined) found++;
    keys[shard] ??= key;
  }
  return keys;
}
