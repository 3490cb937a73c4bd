/**
 * The fast path of short reads. While a connection has no command in flight, a leader on this node can answer
 * such a read synchronously. The read then needs no plan, no position in the reply queue and no turn of the
 * replica.
 *
 * A leader with other voters must first confirm that it still leads. For example, a client sends
 * `GET a, HGET b f, SET c 1, GET d` at once:
 *
 * 1. The leader cannot answer `GET a` yet. The input waits, and the leader sends a probe.
 * 2. The answer confirms all reads that had arrived by then, so `GET a` and `HGET b f` are answered.
 * 3. `SET c 1` takes the ordinary path, and so does `GET d` behind it. That ends the confirmation, because
 *    the write may reach a later leader.
 *
 * The user's current permissions are checked when a read is answered. The fast path never replies with an
 * error: it leaves the command to the ordinary path, which also logs a denial.
 */
import type { DirectQuery } from "../../../../protocol/client/direct-query.ts";
import type { ProbeWaiter, ReadSeries } from "../../../../protocol/client/request-context.ts";
import { type GroupId, TERM_ZERO, type Term } from "../../../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../../../protocol/limits.ts";
import type { ClientResponse, Get } from "../../../../protocol/messages.ts";
import type { RespReader, RespWriter } from "../../../../protocol/resp/resp.ts";
import { utf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { NO_KEY } from "../../../redis/key-specs.ts";
import { WORK } from "../../../time/kinds.ts";
import { findCommand } from "../commands/command-table.ts";
import type { Command } from "../commands/server-command.ts";
import type { Client } from "./client.ts";
import { observerOf } from "./observers.ts";
import type { BatchSeries, PendingCommand } from "./pending-command.ts";
import { sampleCommand } from "./sample-command.ts";

type Reused<Request> = { -readonly [Field in keyof Request]: Request[Field] };

const commandNamed = (name: string): Command => findCommand(utf8(name))!;
const commandsNamed = (...lines: string[]): Command[] => lines.join(" ").split(" ").map(commandNamed);

export const GET = commandNamed("get");
/** The reads that leave the fast path when their reply gets too long. */
const RANGES: ReadonlySet<Command> = new Set(
  commandsNamed(
    "hgetall hkeys hvals lrange smembers xrange xrevrange",
    "zrange zrevrange zrangebyscore zrevrangebyscore",
  ),
);
/** The reads of one key, besides GET, whose work is small or bounded. */
export const SHORT_READS: ReadonlySet<Command> = new Set([
  ...RANGES,
  ...commandsNamed(
    "exists type ttl pttl expiretime pexpiretime strlen",
    "hget hmget hexists hlen hstrlen llen lindex scard sismember smismember",
    "zcard zscore zmscore zrank zrevrank zcount xlen",
  ),
]);
/**
 * A range with a longer reply costs as much as several other reads. So the next `LONG_RANGES` ranges of its
 * connection use the time of `WORK.pipelines`, and the short requests of other connections pass them.
 */
const SHORT_RANGE_BYTES = 4 * 1024;
const LONG_RANGES = 16;
const ARGUMENTS_MAX = 64;
const NO_ARGUMENTS: Arguments = [];

/** These two objects serve all connections, which is safe because each read is answered synchronously. */
const get: Reused<Get> = {
  kind: "get",
  key: NO_KEY,
  keyspace: undefined,
  consistency: "linearizable",
  caller: undefined,
  series: undefined,
  waiter: undefined,
};
const query: Reused<DirectQuery> = {
  ...get,
  kind: "query",
  args: NO_ARGUMENTS,
  commands: NO_KEY,
  protocolVersion: 2,
};

export class FastPath implements ReadSeries, ProbeWaiter {
  /** The leader that has confirmed the reads within `#probedBytes`, if any. */
  group: GroupId | undefined = undefined;
  term = TERM_ZERO;
  waitedMs = 0;
  /** Whether the connection must handle no command until a probe has ended, or a long range has time. */
  isWaiting = false;
  readonly #client: Client & { readonly input: RespReader };
  /** How many bytes the client had sent when the latest wait began. */
  #probedBytes = 0;
  #waitedSinceMs = 0;
  /**
   * Where the command that was tried last ends, counted from the connection's first byte. It is 0 if that
   * command must be tried again.
   */
  #endBytes = 0;
  /** How many further ranges are expected to be long. */
  #longRanges = 0;
  /** The confirmed reads that have left the fast path, while further ones may join their batch. */
  #handedOver: (BatchSeries & { readonly commands: PendingCommand[] }) | undefined;

  constructor(client: Client & { readonly input: RespReader }) {
    this.#client = client;
  }

  /**
   * Answers the next command if it is a GET with a short key, without building its arguments. Otherwise
   * returns `false`, and consumes no input. Call it only while no command is in flight.
   */
  answerNext(writer: RespWriter): boolean {
    const { input } = this.#client;
    const found = input.peekGet();
    if (found === undefined || observerOf(this.#client) !== undefined) return false;
    this.#endBytes = this.#parsedBytes + found.bytes;
    if (!this.#answer(GET, [found.name, found.key], writer)) return false;
    input.skip(found);
    return true;
  }

  /** Like `answerNext`, for the command that was parsed last. */
  answerParsed(command: Command, args: Arguments, writer: RespWriter): boolean {
    const endBytes = this.#parsedBytes;
    if (endBytes === this.#endBytes || !(command === GET || SHORT_READS.has(command))) return false;
    const countMax = command === GET || command.hasSeveralKeys ? 2 : ARGUMENTS_MAX;
    if (args.length < 2 || args.length > countMax || args[1]!.length > KEY_BYTES_MAX) return false;
    if (observerOf(this.#client) !== undefined) return false;
    this.#endBytes = endBytes;
    return this.#longRanges > 0 && RANGES.has(command)
      ? this.#answerLongRange(command, args, writer)
      : this.#answer(command, args, writer);
  }

  /**
   * Call it for each command that takes the ordinary path. Such a command may reach a later leader, so the
   * confirmation ends here. Only the confirmed reads that form the next batch keep it, as their series.
   */
  leave(pending: PendingCommand): void {
    const { group, term } = this;
    if (group === undefined && this.#handedOver === undefined) return;
    this.group = undefined;
    const { access, plan, key, homeKey, isStep } = pending;
    const isPlainRead = access === "readKeys" && isStep && key !== undefined && homeKey === undefined;
    if (!isPlainRead || (plan !== "native" && plan !== "step") || this.#parsedBytes > this.#probedBytes)
      this.#handedOver = undefined;
    else if (group === undefined) this.#handedOver!.steps = this.#handedOver!.commands.push(pending);
    else {
      this.#handedOver = { group, term, commands: [pending], steps: 1, sentMs: this.#waitedSinceMs };
      pending.series = this.#handedOver;
    }
  }

  /** Call it before the queued commands are sent. */
  endBatch(): void {
    this.#handedOver = undefined;
  }

  /**
   * A command waits for at most one probe here, and the commands that had arrived with it wait for none. With
   * several groups, a pipeline does not wait either: the ordinary path asks its groups in parallel.
   */
  beginWait(): boolean {
    const { connection, database, readsStale, server } = this.#client;
    const { receivedBytes } = connection;
    if (readsStale || this.#endBytes <= this.#probedBytes) return false;
    if (this.#endBytes < receivedBytes && server.cluster.groupsOf(database).count > 1) return false;
    this.isWaiting = true;
    this.#endBytes = 0;
    this.group = undefined;
    this.#probedBytes = receivedBytes;
    this.#waitedSinceMs = server.times.startMs();
    return true;
  }

  probed(group: GroupId | undefined, term: Term): void {
    const { connection, server } = this.#client;
    this.isWaiting = false;
    this.group = group;
    this.term = term;
    this.waitedMs = server.times.startMs() - this.#waitedSinceMs;
    connection.resumeInTurn();
  }

  get #parsedBytes(): number {
    return this.#client.connection.receivedBytes - this.#client.input.bufferedBytes;
  }

  #answerLongRange(command: Command, args: Arguments, writer: RespWriter): boolean {
    const { connection, server } = this.#client;
    const { time } = server;
    if (time.hasTime(WORK.pipelines)) {
      this.#longRanges--;
      return time.run(WORK.pipelines, () => this.#answer(command, args, writer));
    }
    this.isWaiting = true;
    this.#endBytes = 0;
    time.defer(WORK.pipelines, (waitedMs) => {
      time.recordWait(waitedMs);
      this.isWaiting = false;
      connection.resume();
    });
    return false;
  }

  #answer(command: Command, args: Arguments, writer: RespWriter): boolean {
    const client = this.#client;
    const { connection, server } = client;
    const isProbed = this.#endBytes <= this.#probedBytes;
    if (!isProbed) this.group = undefined;
    const startedMs = server.times.startMs() - (isProbed ? this.waitedMs : 0);
    const response = this.#read(command, args);
    if (response?.kind !== "value") return false;
    const { value } = response;
    if (value !== undefined && !connection.memory.fits(value.length)) return false;
    if (value === undefined) writer.nullBulk();
    else if (command === GET) writer.bulk(value);
    else {
      writer.raw(value);
      if (value.length > SHORT_RANGE_BYTES && RANGES.has(command)) this.#longRanges = LONG_RANGES;
    }
    if (command === GET) server.times.lookedUp(value !== undefined);
    server.times.answered(command, args, client, startedMs, false);
    if (server.sampler.isDue()) sampleCommand(client, command, args);
    connection.written();
    return true;
  }

  #read(command: Command, args: Arguments): ClientResponse | undefined {
    const { database, identity, isHttp, protocolVersion, server } = this.#client;
    const request = command === GET ? get : query;
    if (request === query) {
      query.args = args;
      query.protocolVersion = protocolVersion;
    }
    request.key = args[1]!;
    request.keyspace = database?.id;
    request.consistency = server.readsByLease && !isHttp ? "lease" : "linearizable";
    request.caller = identity.caller;
    request.series = this;
    request.waiter = this;
    const response = server.handler.answerAtOnce?.(request);
    // The shared objects must not keep a closed connection and its input in memory.
    request.key = NO_KEY;
    request.series = undefined;
    request.waiter = undefined;
    query.args = NO_ARGUMENTS;
    return response;
  }
}
