/**
 * One Redis client: bytes → commands → requests → responses → replies. Many commands may be in flight and their responses come
 * in any order, but replies leave in the order of the commands.
 *
 * Each command in flight has a slot in a ring, and the slot's number is the id of its request. The reply of the oldest command
 * is written straight to the output. A later one is kept aside until its turn.
 */

import { decodeResult, encodeStep } from "../../../../protocol/call-codec.ts";
import { withCaller } from "../../../../protocol/caller.ts";
import type { ByteWriter } from "../../../../protocol/cbor.ts";
import type { ProtocolError } from "../../../../protocol/errors.ts";
import {
  type ClientRequest,
  type ClientResponse,
  type Keyspace,
  NO_SESSION,
  type ReadRequest,
} from "../../../../protocol/messages.ts";
import type { ReplySink } from "../../../../protocol/request-handler.ts";
import { REQUEST_KINDS } from "../../../../protocol/request-kinds.ts";
import { RespReader, RespWriter } from "../../../../protocol/resp.ts";
import { withoutSiblings } from "../../../../protocol/siblings.ts";
import type { Connection, Log } from "../../../env/env.ts";
import { assert } from "../../../lib/assert.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { authorize, permissionError, validate } from "../../../redis/admission.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { commandIn, keysIn, subcommandError } from "../../../redis/command.ts";
import { errorText, LOADING } from "../../../redis/errors.ts";
import type { ListItems } from "../../../redis/reply.ts";
import { SHAPE, type Shape, writeResponse } from "../../../redis/reply-shapes.ts";
import type { Permissions } from "../../../security/permissions.ts";
import { DEFAULT_USER_NAME } from "../../../security/user.ts";
import { BufferedConnection, type ConnectionProtocol } from "../../buffered-connection.ts";
import { ClientIdentity } from "../../client-identity.ts";
import { DeferredReads } from "../../deferred-reads.ts";
import type { FlushQueue } from "../../flush-queue.ts";
import { failureResponse } from "../../request-failure.ts";
import { publishToAll } from "../cluster/other-nodes.ts";
import { findCommand, isHttp, unknownCommand } from "../commands/command-table.ts";
import { resolveScript } from "../commands/scripts.ts";
import type { Command } from "../commands/server-command.ts";
import type { ConnectedClient, ServerContext } from "../context.ts";
import { CALL_RESULT } from "../context.ts";
import { TOPICS } from "../pubsub/subscriptions.ts";
import type { CommandGuard, Execution } from "./command-guard.ts";
import { ConflictTracker } from "./conflicts.ts";
import { ListReply } from "./list-reply.ts";
import type { WatchedKey } from "./queued-commands.ts";
import { answerGet, GET } from "./quick-get.ts";
import type { RedisPreset } from "./redis-preset.ts";
import type { Transaction } from "./transaction.ts";

/** What a connection needs from the server beyond what its commands do. */
export interface RedisConnectionServer extends ServerContext {
  readonly log: Log;
  readonly guard: CommandGuard;
  moved: number;
  /** Where replies are written before their turn. Empty except between `begin` and `end` of a reply. */
  readonly scratch: ByteWriter;
  scratchWriter(protocolVersion: 2 | 3): RespWriter;
  closed(connection: RedisConnection): void;
}

/** The shape of a slot whose command writes its reply itself. */
const OWN_REPLY = 0xff;
/** What a RESP2 client with subscriptions may send: it takes any other reply for a message. */
const WHILE_SUBSCRIBED = /^([ps]?(un)?subscribe|ping|quit|reset)$/;
/** Stands for a reply that CLIENT REPLY suppressed. */
const SUPPRESSED = new Uint8Array(0);

export class RedisConnection implements ConnectionProtocol, ConnectedClient, ReplySink {
  readonly connection: BufferedConnection;
  readonly protocolName = "Redis";
  readonly input = new RespReader();

  readonly server: RedisConnectionServer;
  readonly identity: ClientIdentity;
  readonly id: number;
  name = "";
  libraryName = "";
  libraryVersion = "";
  database: Keyspace | undefined = undefined;
  readsStale = false;
  isSubscribed = false;
  transaction: Transaction | undefined = undefined;
  watched: WatchedKey[] = [];

  readonly #output: ByteWriter;
  readonly #writer: RespWriter;
  readonly #conflicts: ConflictTracker;
  readonly #connectedMs: number;

  /** The ring: slots from `#head`, the oldest command in flight, up to and excluding `#tail`. */
  readonly #mask: number;
  readonly #shapes: Uint8Array;
  /** By slot: the id of its requests, where that is not the slot's number. A failure changes it, so that a late response is ignored. */
  readonly #requestIds: number[] = [];
  /** 1 where CLIENT REPLY suppresses the reply. */
  readonly #suppressed: Uint8Array;
  /** Replies that came before their turn, and their length in all. */
  readonly #early: (Uint8Array | undefined)[] = [];
  #earlyBytes = 0;
  /** Most replies of a pipeline of writes are equal, and share their bytes. */
  #lastEarly: Uint8Array | undefined;
  /** What commands keep for replies that they have not written yet. */
  #reservedBytes = 0;
  /** Requests in flight whose response is a value. */
  readonly #reads: (ReadRequest | undefined)[] = [];
  readonly #deferred = new DeferredReads();
  /** By slot: the command in flight, its arguments, and when it started. */
  readonly #running: (Command | undefined)[] = [];
  readonly #runningArgs: (Arguments | undefined)[] = [];
  readonly #startedMs: number[] = [];
  /** By slot: long lists that are not completely written. */
  readonly #lists = new Map<number, ListReply>();
  #head = 0;
  #tail = 0;
  /** The slot of a command that all later ones wait for; -1 for none. */
  #barrier = -1;
  /** The slot whose reply is being written; -1 for none. */
  #writing = -1;
  /** Where it is written, and how many errors were written there before. */
  #replyWriter: RespWriter;
  #errorsBefore = 0;
  #replyStart = 0;

  /** A command that was read and has to wait. */
  #blocked: Command | undefined;
  #blockedArgs: Arguments | undefined;
  #lastCommand: Command | undefined;
  /** The permissions that the subscriptions were compared with. */
  #checkedPermissions: Permissions | undefined;
  #replies: "on" | "off" | "skip" = "on";
  /** A part of a long list was written, and its rest must follow. */
  #isListOpen = false;
  /** Messages that came meanwhile. */
  #pushes: Uint8Array[] = [];
  #pushedBytes = 0;
  #alwaysForwards = false;

  constructor(
    id: number,
    connection: Connection,
    server: RedisConnectionServer,
    flushQueue: FlushQueue,
    deadlineMs: number,
  ) {
    const { clock, log, limits } = server;
    this.id = id;
    this.server = server;
    this.connection = new BufferedConnection(connection, this, { clock, log }, limits, flushQueue);
    this.connection.firstRequestDeadlineMs = deadlineMs;
    this.identity = new ClientIdentity(server.access, connection, clock, limits, true);
    this.#output = this.connection.output;
    this.#writer = new RespWriter(this.#output);
    this.#replyWriter = this.#writer;
    this.#connectedMs = clock.nowMs();
    // One slot stays free, so that a full ring differs from an empty one.
    const slots = 2 ** Math.ceil(Math.log2(limits.requestsInFlightMax + 1));
    this.#mask = slots - 1;
    this.#shapes = new Uint8Array(slots);
    this.#suppressed = new Uint8Array(slots);
    this.#conflicts = new ConflictTracker(slots);
  }

  applyPreset({ user, database, readsStale }: RedisPreset): void {
    this.identity.assume(user);
    this.database = database;
    this.readsStale = readsStale;
    this.protocolVersion = 3;
    this.#alwaysForwards = true;
  }

  // What `BufferedConnection` needs.

  get isBlocked(): boolean {
    return this.#blocked !== undefined;
  }

  get isIdle(): boolean {
    return this.#head === this.#tail && this.#blocked === undefined;
  }

  isBusy(): boolean {
    return (
      ((this.#tail + 1) & this.#mask) === this.#head ||
      this.#output.length + this.#earlyBytes > this.server.limits.replyBytesPause ||
      !this.#deferred.isEmpty ||
      this.connection.isCongested
    );
  }

  checkInput(): void {
    this.identity.checkInput(this.input.bufferedBytes);
  }

  verdict(nowMs: number): string | undefined {
    return this.identity.verdict(nowMs) ?? this.#faultOfSubscriptions();
  }

  handleNext(): boolean {
    const isPlain = this.#head === this.#tail && this.#blocked === undefined && this.#replies === "on";
    if (isPlain && answerGet(this, this.#writer)) {
      this.#lastCommand = GET;
      return true;
    }
    const args = this.#blockedArgs ?? this.input.next();
    if (args === undefined) return false;
    const tail = this.#tail;
    try {
      return this.#handle(args);
    } catch (error) {
      // The command has taken a slot, so its reply is in an unknown state.
      if (this.#tail !== tail) throw error;
      const response = failureResponse(error, this.server.log);
      this.#blocked = undefined;
      this.#blockedArgs = undefined;
      if (this.transaction !== undefined) this.transaction.isAborted = true;
      this.error(this.#takeSlot(), errorText(response));
      return true;
    }
  }

  /** Refuses, queues or starts a command. `false`: it has to wait. */
  #handle(args: Arguments): boolean {
    const command = this.#blocked ?? findCommand(args[0]!);
    if (command === undefined) {
      this.#refuseUnknown(args);
      return true;
    }
    const refusal = this.#blocked === undefined ? this.#refusalOf(command, args) : undefined;
    const target = commandIn(command, args);
    if (refusal !== undefined) {
      this.server.times.countOf(target.name).rejected++;
      this.#refuse(command, refusal);
      return true;
    }
    if (this.server.redirect === "moved" && this.#redirects(target, args)) return true;
    if (this.transaction !== undefined && !command.row.runsInTransaction) {
      const denial = this.server.access.isOpen ? undefined : this.#denialOf(target, args);
      if (denial !== undefined) this.#refuse(command, denial);
      else this.#enqueue(this.transaction, target, args);
      return true;
    }
    const isExec = command.name === "exec" && this.transaction !== undefined;
    const footprint = isExec ? this.transaction!.footprint(command, this.watched.length > 0) : undefined;
    const starting = footprint?.command ?? target;
    const startingArgs = footprint?.args ?? args;
    const { monitors, pause } = this.server;
    const isPaused = pause.isActive && pause.holds(target, isExec && !this.transaction!.isRead);
    const isAlone = this.#head === this.#tail;
    if (isPaused || (!isAlone && !this.#mayStart(this.#tail, starting, startingArgs))) {
      this.#blocked = command;
      this.#blockedArgs = args;
      return false;
    }
    this.#blocked = undefined;
    this.#blockedArgs = undefined;
    this.#lastCommand = target;
    this.connection.firstRequestDeadlineMs = undefined;
    const denial = this.server.access.isOpen ? undefined : this.#denialOf(target, args);
    if (denial !== undefined) {
      this.server.times.countOf(target.name).rejected++;
      this.error(this.#takeSlot(), denial);
      return true;
    }
    const slot = this.#takeSlot();
    this.#running[slot] = target;
    this.#runningArgs[slot] = args;
    this.#startedMs[slot] = this.server.times.startMs();
    // As in Redis, administrators are not watched.
    if (monitors.areWatching && !target.row.flags.includes("admin")) monitors.show(target, args, this);
    this.server.guard.run({ client: this, slot, args, pendingCallbacks: 0 }, () =>
      command.run(this, args, slot),
    );
    // Most reads of a single node are answered by now, and no later command can conflict with them.
    if (isAlone && this.#head !== this.#tail) this.#mayStart(slot, starting, startingArgs);
    return true;
  }

  /** The error for a command that the user may not run. */
  #denialOf(command: Command, args: Arguments): string | undefined {
    if (command.row.flags.includes("no_auth")) return undefined;
    const { access } = this.server;
    const { user } = this.identity;
    if (user === undefined) return "NOAUTH Authentication required.";
    const missing = authorize(access.permissionsOf(user), command, args);
    if (missing === undefined) return undefined;
    const context = this.transaction === undefined ? {} : { context: "multi" as const };
    access.note({ ...missing, user, client: this.remote, info: this.describe(), ...context });
    return permissionError(missing, user);
  }

  /** After a change of the user: a subscription that it may not have any more ends with the connection, as in Redis. */
  #faultOfSubscriptions(): string | undefined {
    const { access, subscriptions } = this.server;
    const { user } = this.identity;
    if (!this.isSubscribed || access.isOpen || user === undefined) return undefined;
    const permissions = access.permissionsOf(user);
    if (permissions === this.#checkedPermissions) return undefined;
    this.#checkedPermissions = permissions;
    const isAllowed = TOPICS.every((topic) =>
      subscriptions
        .namesOf(topic, this)
        .every((name) => permissions.mayUseChannel(name, topic === "patterns")),
    );
    return isAllowed ? undefined : "its user may not have its subscriptions any more";
  }

  retryReads(): void {
    if (this.#lists.size > 0) this.#writeList();
    while (!this.#deferred.isEmpty) {
      const slot = this.#deferred.first(this.#head, this.#mask);
      if (!this.#hasRoom(slot)) return;
      this.server.handler.execute(this.#deferred.take(slot), this, this.#requestIdOf(slot), "forward");
    }
  }

  /** The error is the last reply, after those of the commands in flight. */
  refuse({ message }: ProtocolError): void {
    this.server.log.warn("closed a Redis connection: what it sent is not a stream of commands", {
      remote: this.connection.remote,
      reason: message,
    });
    this.error(this.#takeSlot(), `ERR ${message}`);
    this.connection.quit();
  }

  closed(): void {
    this.#deferred.clear();
    this.#lists.clear();
    this.server.closed(this);
  }

  // What commands need.

  get protocolVersion(): 2 | 3 {
    return this.#writer.protocolVersion;
  }

  set protocolVersion(version: 2 | 3) {
    this.#writer.protocolVersion = version;
  }

  request(request: ClientRequest, slot: number, shape: Shape | typeof CALL_RESULT): void {
    this.#shapes[slot] = shape;
    const scoped = this.#scoped(request);
    const mayBeLong = shape === SHAPE.value || request.kind === "query";
    if (mayBeLong && this.#suppressed[slot] === 0) this.#reads[slot] = scoped as ReadRequest;
    this.server.handler.execute(scoped, this, this.#requestIdOf(slot), "forward");
  }

  execute(request: ClientRequest, sink: ReplySink, requestId: number): void {
    const { access, handler } = this.server;
    const audited = access.audit.watch(request, this.identity, sink);
    handler.execute(this.#scoped(request), audited, requestId, "forward");
  }

  call(command: Command, args: Arguments, slot: number): void {
    const script = resolveScript(this.server.scripts, command, args);
    if (typeof script === "string") {
      this.error(slot, script);
      return;
    }
    const call = {
      key: keysIn(command, args)[0] ?? new Uint8Array(0),
      ...encodeStep(this.server.scratch, args, script && [script]),
      protocolVersion: this.protocolVersion,
    };
    const request: ClientRequest = command.isRead
      ? { kind: "query", ...call, consistency: "linearizable" }
      : { kind: "call", stamp: NO_SESSION, ...call };
    this.request(request, slot, CALL_RESULT);
  }

  /** Writes the response to a request that a command sent with `request`. */
  reply(requestId: number, response: ClientResponse): void {
    const slot = requestId & this.#mask;
    if (requestId !== this.#requestIdOf(slot)) return;
    if (response.kind === "error") this.server.handler.countError?.(response.error);
    const args = this.#runningArgs[slot]!;
    try {
      this.#writeResponse(slot, response);
    } catch (error) {
      this.fail({ client: this, slot, args, pendingCallbacks: 0 }, error);
    }
  }

  /** Answers a command that has thrown an exception. */
  fail({ slot, args, pendingCallbacks }: Execution, error: unknown): void {
    const response = failureResponse(error, this.server.log);
    if (this.#writing !== -1) this.#replyWriter.truncate(this.#replyStart);
    this.#writing = -1;
    this.server.scratch.reset();
    if (this.#runningArgs[slot] !== args || this.connection.isClosed) return;
    this.#requestIds[slot] = this.#requestIdOf(slot) + this.#mask + 1;
    this.#reads[slot] = undefined;
    this.error(slot, errorText(response));
    // The command could still write a reply, which the client would take for that of a later command.
    if (pendingCallbacks > 0) this.connection.finish();
  }

  #requestIdOf(slot: number): number {
    return this.#requestIds[slot] ?? slot;
  }

  #writeResponse(slot: number, found: ClientResponse): void {
    const response = withoutSiblings(found);
    const read = this.#reads[slot];
    if (read !== undefined) {
      this.#deferred.answered(slot);
      if (response.kind === "value" && !this.connection.isClosed && !this.#hasRoom(slot)) {
        this.#deferred.defer(slot, read, response.value?.length ?? 0);
        this.connection.queueFlush();
        return;
      }
      this.#reads[slot] = undefined;
    }
    const shape = this.#shapes[slot];
    if (shape === CALL_RESULT && response.kind === "value" && response.value !== undefined) {
      const { replies, messages } = decodeResult(response.value);
      for (const { topic, channel, content } of messages) {
        publishToAll(this.server, topic, new Uint8Array(channel), new Uint8Array(content), () => {});
      }
      this.begin(slot).raw(replies[0]!);
      this.end(slot);
      return;
    }
    if (response.kind === "value" && (shape === SHAPE.value || shape === SHAPE.length)) {
      this.server.times.lookedUp(response.value !== undefined);
    }
    const writer = this.begin(slot);
    if (shape === CALL_RESULT) writer.error(errorText(response));
    else writeResponse(writer, shape as Shape, response);
    this.end(slot);
  }

  begin(slot: number): RespWriter {
    if (this.#writing !== -1) assert(false, "a reply is begun while another one is being written");
    this.#writing = slot;
    const isNext = slot === this.#head && this.#suppressed[slot] === 0;
    const writer = isNext ? this.#writer : this.server.scratchWriter(this.#writer.protocolVersion);
    this.#replyWriter = writer;
    this.#errorsBefore = writer.errors;
    this.#replyStart = writer.length;
    return writer;
  }

  end(slot: number): void {
    if (this.#writing !== slot) assert(false, "a reply is ended that is not being written");
    this.#writing = -1;
    this.#conflicts.end(slot);
    this.#countAnswer(slot);
    if (slot === this.#barrier) this.#barrier = -1;
    const { scratch } = this.server;
    if (this.connection.isClosed) {
      this.#output.reset();
      scratch.reset();
      return;
    }
    if (this.#suppressed[slot] === 1) {
      scratch.reset();
      this.#suppressed[slot] = 0;
      this.#early[slot] = SUPPRESSED;
    } else if (slot !== this.#head) {
      this.#lastEarly = scratch.copy(this.#lastEarly);
      this.#early[slot] = this.#lastEarly;
      this.#earlyBytes += scratch.length;
      scratch.reset();
    }
    if (slot === this.#head) this.#advance();
    this.connection.written();
  }

  list(slot: number, items: ListItems, reservedBytes: number): void {
    const list = new ListReply(items, reservedBytes);
    if (list.isShort || this.#suppressed[slot] === 1 || this.connection.isClosed) {
      this.reserve(-reservedBytes);
      list.write(this.begin(slot));
      this.end(slot);
    } else {
      this.#lists.set(slot, list);
      this.connection.queueFlush();
    }
  }

  simple(slot: number, text: string): void {
    this.begin(slot).simple(text);
    this.end(slot);
  }

  error(slot: number, message: string): void {
    this.begin(slot).error(message);
    this.end(slot);
  }

  reserve(bytes: number): boolean {
    this.#reservedBytes += bytes;
    const unreadBytes = this.connection.unreadBytes + this.#earlyBytes;
    return bytes <= 0 || this.#reservedBytes + unreadBytes <= this.server.limits.gatherBytesMax;
  }

  get tooManyBytes(): string {
    return `ERR the replies of this connection would be larger than ${this.server.limits.gatherBytesMax} bytes`;
  }

  push(message: Uint8Array): void {
    if (this.connection.isClosed) return;
    const { pushBytesMax } = this.server.limits;
    if (this.connection.unreadBytes + this.#pushedBytes + message.length > pushBytesMax) {
      this.connection.disconnect(`it has not read ${pushBytesMax} bytes of messages that it subscribed to`);
    } else if (this.#isListOpen) {
      this.#pushes.push(message);
      this.#pushedBytes += message.length;
    } else {
      this.#output.append(message);
      this.connection.written();
    }
  }

  setReplies(mode: "on" | "off" | "skip", slot: number): void {
    this.#replies = mode;
    this.#suppressed[slot] = mode === "on" ? 0 : 1;
  }

  quit(): void {
    this.#blocked = undefined;
    this.#blockedArgs = undefined;
    this.connection.quit();
  }

  get remote(): string {
    return this.connection.remote;
  }

  kill(): void {
    this.connection.disconnect("another client asked for it with CLIENT KILL");
  }

  describe(): string {
    const { monitors, subscriptions } = this.server;
    const flags = `${monitors.has(this) ? "O" : ""}${this.isSubscribed ? "P" : ""}`;
    const nowMs = this.server.clock.nowMs();
    const seconds = (sinceMs: number): number => Math.floor((nowMs - sinceMs) / 1000);
    return [
      `id=${this.id}`,
      `addr=${this.connection.remote}`,
      `name=${this.name}`,
      `age=${seconds(this.#connectedMs)}`,
      `idle=${seconds(this.connection.lastReceivedMs)}`,
      `flags=${flags || "N"}`,
      `db=${this.database?.name ?? 0}`,
      `sub=${subscriptions.countOf("channels", this)}`,
      `psub=${subscriptions.countOf("patterns", this)}`,
      `ssub=${subscriptions.countOf("shardChannels", this)}`,
      `multi=${this.transaction?.count ?? -1}`,
      `qbuf=${this.input.bufferedBytes}`,
      `omem=${this.connection.queuedBytes}`,
      `cmd=${this.#lastCommand?.name ?? "NULL"}`,
      `user=${this.identity.user ?? DEFAULT_USER_NAME}`,
      `resp=${this.protocolVersion}`,
      `lib-name=${this.libraryName}`,
      `lib-ver=${this.libraryVersion}`,
    ].join(" ");
  }

  #countAnswer(slot: number): void {
    const command = this.#running[slot];
    // Commands that were refused never ran.
    if (command === undefined) return;
    const hasFailed = this.#replyWriter.errors > this.#errorsBefore;
    this.server.times.answered(command, this.#runningArgs[slot]!, this, this.#startedMs[slot]!, hasFailed);
    this.#running[slot] = undefined;
    this.#runningArgs[slot] = undefined;
  }

  /** Writes a step of the oldest command's reply, if that is a long list and the client has read enough. */
  #writeList(): void {
    const slot = this.#head;
    const list = this.#lists.get(slot);
    if (list === undefined || this.connection.unreadBytes > this.server.limits.replyBytesPause) return;
    this.#isListOpen = !list.write(this.#writer);
    if (this.#isListOpen) {
      this.connection.written();
      return;
    }
    for (const message of this.#pushes) this.#output.append(message);
    this.#pushes = [];
    this.#pushedBytes = 0;
    this.#lists.delete(slot);
    this.reserve(-list.reservedBytes);
    this.begin(slot);
    this.end(slot);
  }

  /** `request` in the connection's keyspace; after READONLY, as a read of this node's replica. */
  #scoped(request: ClientRequest): ClientRequest {
    const { caller } = this.identity;
    const scoped = this.#inDatabase(request);
    return this.server.access.isOpen ? scoped : withCaller(scoped, caller);
  }

  #inDatabase(request: ClientRequest): ClientRequest {
    // A scan goes over all shards, also those that this node has no replica of.
    const isStale =
      this.readsStale &&
      "consistency" in request &&
      request.consistency === "linearizable" &&
      request.kind !== "scan";
    const isScoped =
      this.database === undefined || "keyspace" in request || REQUEST_KINDS[request.kind].access === "admin";
    if (isScoped && !isStale) return request;
    const scoped = isScoped ? request : ({ ...request, keyspace: this.database!.id } as ClientRequest);
    return isStale ? ({ ...scoped, consistency: "stale" } as ClientRequest) : scoped;
  }

  /**
   * Whether the value of `slot` may be written. Early replies do not count against the oldest command: they wait for its
   * reply.
   */
  #hasRoom(slot: number): boolean {
    const ahead = this.connection.unreadBytes + this.#deferred.expectedBytes;
    return (slot === this.#head ? ahead : ahead + this.#earlyBytes) <= this.server.limits.replyBytesPause;
  }

  /** Answers a command that can't be run. It makes a transaction fail. */
  #refuse(command: Command, refusal: string): void {
    if (this.transaction !== undefined) this.transaction.isAborted = true;
    if (command.name !== "exec") {
      this.error(this.#takeSlot(), refusal);
      return;
    }
    this.transaction = undefined;
    this.watched = [];
    this.error(this.#takeSlot(), refusal.replace("ERR", "EXECABORT Transaction discarded because of:"));
  }

  #enqueue(transaction: Transaction, command: Command, args: Arguments): void {
    const refusal = subcommandError(command, args) ?? transaction.add(...this.#withScript(command, args));
    if (refusal === undefined) this.simple(this.#takeSlot(), "QUEUED");
    else this.#refuse(command, refusal);
  }

  /** A transaction takes the text of a script in place of its hash, which other nodes may not know. */
  #withScript(command: Command, args: Arguments): [command: Command, args: Arguments] {
    if (!command.name.startsWith("evalsha")) return [command, args];
    const sha = fromUtf8(args[1]!).toLowerCase();
    const text = this.transaction?.scripts.get(sha) ?? this.server.scripts.find(sha)?.text;
    if (text === undefined) return [command, args];
    const name = utf8(command.name.replace("sha", ""));
    return [findCommand(name)!, [name, text, ...args.slice(2)]];
  }

  /** Answers a command that another node should serve. `false`: this node serves it. */
  #redirects(command: Command, args: Arguments): boolean {
    if (this.#alwaysForwards || this.identity.user === undefined) return false;
    // The slots of the keys say nothing about a colocated database: the node forwards its commands.
    if (this.database?.colocated) return false;
    const redirect = this.server.cluster.redirectOf(command, args, this.readsStale);
    if (redirect === undefined) return false;
    if (redirect.startsWith("MOVED")) this.server.moved++;
    this.#blocked = undefined;
    this.#blockedArgs = undefined;
    if (this.transaction !== undefined) this.transaction.isAborted = true;
    this.error(this.#takeSlot(), redirect);
    return true;
  }

  /** Whether the command has to wait for none in flight. If so, it counts as in flight in `slot`. */
  #mayStart(slot: number, command: Command, args: Arguments): boolean {
    if (this.#barrier >= 0) return false;
    switch (command.access) {
      case "none":
        return true;
      case "afterWrites":
        return !this.#conflicts.hasWrites;
      case "barrier":
        if (this.#head !== slot) return false;
        this.#barrier = slot;
        return true;
      default:
        return this.#conflicts.start(slot, this.#head, command, args);
    }
  }

  #refusalOf(command: Command, args: Arguments): string | undefined {
    const refusal = validate(command, args);
    if (refusal === undefined && this.server.isLoading && !worksLoading(command, args)) return LOADING;
    if (refusal !== undefined || !this.isSubscribed || this.protocolVersion === 3) return refusal;
    if (WHILE_SUBSCRIBED.test(command.name)) return undefined;
    const { name } = commandIn(command, args);
    return (
      `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET ` +
      "are allowed in this context"
    );
  }

  #takeSlot(): number {
    const slot = this.#tail;
    this.#tail = (slot + 1) & this.#mask;
    this.#shapes[slot] = OWN_REPLY;
    if (this.#replies !== "on") {
      this.#suppressed[slot] = 1;
      if (this.#replies === "skip") this.#replies = "on";
    }
    return slot;
  }

  /** The reply of the oldest command was written. Early replies behind it follow. */
  #advance(): void {
    this.#early[this.#head] = undefined;
    this.#head = (this.#head + 1) & this.#mask;
    while (this.#head !== this.#tail) {
      const early = this.#early[this.#head];
      if (early === undefined) return;
      this.#output.append(early);
      this.#earlyBytes -= early.length;
      this.#early[this.#head] = undefined;
      this.#head = (this.#head + 1) & this.#mask;
    }
    this.#lastEarly = undefined;
    // The lists by slot stay short on a connection that has few commands in flight.
    this.#head = 0;
    this.#tail = 0;
  }

  #refuseUnknown(args: Arguments): void {
    if (isHttp(args[0]!))
      this.connection.disconnect("it sent an HTTP request to the port for Flotilla and Redis clients");
    else {
      if (this.transaction !== undefined) this.transaction.isAborted = true;
      this.error(this.#takeSlot(), unknownCommand(args));
    }
  }
}

/** Whether `command` works while the node loads. SELECT does in Redis, but has to look for the keyspace here. */
function worksLoading(command: Command, args: Arguments): boolean {
  return command.name !== "select" && commandIn(command, args).row.flags.includes("loading");
}
