/**
 * Writes a mirror's keys into Redis. Redis cannot refuse the writes of other clients, so each transaction
 * first makes sure that there were none: the server's count of write commands must be the one in the export
 * mark. WATCH covers the time between that check and EXEC.
 */
import { isChunkedType, keyTypeNamed } from "../../../protocol/key-types.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { CHUNK_CODECS } from "../../redis/rdb/chunk-codecs.ts";
import { upper, type Words } from "../import/follow/units.ts";
import { ErrorReply, type RedisCommand, type RedisReply } from "../import/redis/redis-link.ts";
import { textOf } from "../import/redis/redis-server.ts";
import { JobError } from "../job.ts";
import { type Channel, callCountsOf, counterOf } from "./channel.ts";
import { decodeExportMark, EXPORT_MARK, type ExportMark, encodeExportMark } from "./export-mark.ts";
import type { KeyWrite, Writer } from "./sides.ts";
import { WriteFlags } from "./write-flags.ts";

/** What Redis holds before a transaction. */
export interface ServerState {
  readonly mark: ExportMark | undefined;
  readonly serverId: string;
  /** How many write commands it has run. */
  readonly writes: number;
}

/** Redis serves no other client during a transaction, and WATCH takes quadratic time. */
const BLOCK_KEYS = 500;
const KEYS_OF_MANY_SLOTS = "abcdefgh";
const OF_ONE_COMMAND = /^(ERR|WRONGTYPE|BUSYKEY|NOGROUP|NOPERM .* to access) /;
const DENIED_KEY = /^NOPERM .* to access /;

export class RedisWriter implements Writer {
  /** Redis 7.0 reads no later version. */
  readonly payloadVersion = 10;
  readonly #channel: Channel;
  readonly #own: Pick<ExportMark, "clusterId" | "run" | "exclusions">;
  readonly #writeFlags: WriteFlags;
  #evictedKeys: number | undefined;
  /** WATCH belongs to the connection, so transactions take turns. */
  #lastTurn: Promise<unknown> = Promise.resolve();

  /** No one else may use `channel`. */
  constructor(channel: Channel, own: Pick<ExportMark, "clusterId" | "run" | "exclusions">) {
    this.#channel = channel;
    this.#own = own;
    this.#writeFlags = new WriteFlags(channel);
  }

  async read(): Promise<ServerState> {
    return (await this.#watch(0, [])) as ServerState;
  }

  /**
   * Sets the mark, which shuts out all other exports. Throws unless the server is still in the state `seen`.
   */
  async takeOver(seen: ServerState): Promise<void> {
    await this.#expectOneShard();
    await this.#transact(0, [], (state) => {
      if (!Bun.deepEquals(state, seen)) throw this.#hasOtherWriters();
    });
  }

  /** Deletes the mark. */
  async release(): Promise<void> {
    await this.#transact(0, [], this.#expectOwn, true);
  }

  /** Throws `RdbError` for a chunk that no commands of Redis can load. */
  async write(database: number, own: readonly KeyWrite[]): Promise<(string | undefined)[]> {
    const writes = own.map(({ key, commands }) => ({ key, commands: commands.flatMap(forRedis) }));
    const errors: (string | undefined)[] = [];
    for (let from = 0; from < writes.length; from += BLOCK_KEYS)
      errors.push(...(await this.#writeBlock(database, writes.slice(from, from + BLOCK_KEYS))));
    return errors;
  }

  async changeFunctions(command: Words): Promise<string | undefined> {
    return (await this.write(0, [{ key: command[0]!, commands: [command] }]))[0];
  }

  verify(): Promise<void> {
    return this.#inTurn(async () => this.#expectOwn(await this.read()));
  }

  /** WATCH does not say which key it denies, so a block is divided until that key is alone. */
  async #writeBlock(database: number, writes: readonly KeyWrite[]): Promise<(string | undefined)[]> {
    const errors = await this.#transact(database, writes, this.#expectOwn);
    if (writes.length === 1 || !errors.every((error) => DENIED_KEY.test(error ?? ""))) return errors;
    const half = writes.length >> 1;
    const first = await this.#writeBlock(database, writes.slice(0, half));
    return [...first, ...(await this.#writeBlock(database, writes.slice(half)))];
  }

  readonly #expectOwn = (state: ServerState): void => {
    if (state.mark?.run !== this.#own.run) {
      const message = `another export has taken over ${this.#channel.link.name}, or it was flushed, or has restarted without its data`;
      throw new JobError("REPLACED", message);
    }
    if (!isUntouched(state)) throw this.#hasOtherWriters();
  };

  /** A proxy may hide the shards of a database, and then refuses transactions across hash slots. */
  async #expectOneShard(): Promise<void> {
    const reads = [...KEYS_OF_MANY_SLOTS].map((key) => ["EXISTS", key]);
    const replies = await this.#channel.ask([["MULTI"], ...reads, ["EXEC"]]);
    if (!replies.flat().some((reply) => reply instanceof ErrorReply && /CROSSSLOT/.test(reply.text))) return;
    const message = `${this.#channel.link.name} is a sharded database, but the export needs a single server; export an RDB file instead`;
    throw new JobError("BAD_INPUT", message, { outcome: "notDone" });
  }

  #hasOtherWriters(): JobError {
    return new JobError(
      "REPLACED",
      `another client has written to ${this.#channel.link.name}, or it has restarted or failed over. The export has stopped, so that it overwrites nothing`,
    );
  }

  #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.#lastTurn.then(work);
    this.#lastTurn = result;
    return result;
  }

  /** `expect` throws if the transaction must not run. */
  #transact(
    database: number,
    writes: readonly KeyWrite[],
    expect: (state: ServerState) => void,
    isLast = false,
  ): Promise<(string | undefined)[]> {
    return this.#inTurn(async () => {
      const errors = new Map<KeyWrite, string>();
      for (let left = writes; ; left = left.filter((write) => !errors.has(write))) {
        const state = await this.#watch(
          database,
          left.map(({ key }) => key),
        );
        if (typeof state === "string") return writes.map(() => state);
        expect(state);
        const commands = left.flatMap((write) => write.commands);
        const mark = encodeExportMark({
          ...this.#own,
          serverId: state.serverId,
          writes: state.writes + commands.length + 1,
        });
        const last: RedisCommand[] = [
          ["SELECT", "0"],
          isLast ? ["DEL", EXPORT_MARK] : ["SET", EXPORT_MARK, mark],
        ];
        const replies = await this.#channel.ask([["MULTI"], ...commands, ...last, ["EXEC"]]);
        const result = replies.at(-1)!;
        const own = Array.isArray(result) ? result : replies.slice(1, -1);
        this.#channel.accepted("MULTI", replies[0]!);
        this.#noteErrors(left, own, errors);
        this.#channel.accepted("the export mark", own.at(-1)!);
        if (Array.isArray(result)) return writes.map((write) => errors.get(write));
        // The transaction has not run: it had a command that Redis lacks, or a watched key has expired.
        if (!left.some((write) => errors.has(write))) this.#channel.accepted("EXEC", result);
      }
    });
  }

  /** `replies` begins with those of the commands of `writes`. */
  #noteErrors(
    writes: readonly KeyWrite[],
    replies: readonly RedisReply[],
    errors: Map<KeyWrite, string>,
  ): void {
    let at = 0;
    for (const write of writes) {
      for (const [name] of write.commands) {
        const reply = replies[at++];
        if (!(reply instanceof ErrorReply)) continue;
        if (!OF_ONE_COMMAND.test(reply.text)) throw this.#channel.refusal(upper(name), reply.text);
        // This error quotes the arguments.
        if (!errors.has(write)) errors.set(write, reply.text.replace(/, with args beginning with.*/s, ""));
      }
    }
  }

  /**
   * Selects the database, and watches the keys and the mark. Returns the error if the database is missing, or
   * a key is denied.
   */
  async #watch(database: number, keys: Words): Promise<ServerState | string> {
    const channel = this.#channel;
    const [, , watched, mark, selected, watchedKeys, info] = await channel.ask([
      ["UNWATCH"],
      ["SELECT", "0"],
      ["WATCH", EXPORT_MARK],
      ["GET", EXPORT_MARK],
      ["SELECT", `${database}`],
      keys.length === 0 ? ["PING"] : ["WATCH", ...keys],
      ["INFO", "commandstats", "stats", "server"],
    ]);
    if (selected instanceof ErrorReply && selected.text.startsWith("ERR DB index")) return selected.text;
    channel.accepted("SELECT", selected!);
    channel.accepted("WATCH", watched!);
    if (watchedKeys instanceof ErrorReply && DENIED_KEY.test(watchedKeys.text)) return watchedKeys.text;
    channel.accepted("WATCH", watchedKeys!);
    const text = textOf(channel.link, channel.accepted("INFO", info!));
    this.#evictedKeys ??= counterOf(text, "evicted_keys");
    if (counterOf(text, "evicted_keys") > this.#evictedKeys)
      throw new JobError(
        "KEYSPACE_FULL",
        `${channel.link.name} evicts keys; raise its maxmemory, and run the command again`,
      );
    return {
      mark: decodeExportMark(channel.accepted("GET", mark!)),
      serverId: /^run_id:(\w+)/m.exec(text)?.[1] ?? "",
      writes: await this.#countWrites(text),
    };
  }

  async #countWrites(info: string): Promise<number> {
    const channel = this.#channel;
    const counts = callCountsOf(info);
    if (counts.size === 0)
      throw new JobError(
        "BAD_INPUT",
        `${channel.link.name} has no INFO commandstats, so the export could not notice other writers; export an RDB file instead`,
      );
    const writes = await this.#writeFlags.writesAmong([...counts.keys()]);
    return writes.reduce((sum, name) => sum + counts.get(name)!, 0);
  }
}

/** Redis has no LOADCHUNK. */
function forRedis(command: Words): readonly Words[] {
  const [name, key, typeName, , data] = command;
  const type = upper(name) === "LOADCHUNK" ? keyTypeNamed(fromUtf8(typeName!)) : undefined;
  const codec = type !== undefined && isChunkedType(type) ? CHUNK_CODECS[type] : undefined;
  return codec?.commandsForRedis?.(key!, data!) ?? [command];
}

/** Whether no client has written since the mark was set. After a restart, no count can tell. */
export function isUntouched({ mark, serverId, writes }: ServerState): boolean {
  return writes === mark?.writes && serverId === mark.serverId;
}
