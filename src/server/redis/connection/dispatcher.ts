import {
  type Blocked,
  type CallResult,
  decodeResult,
  type Step,
} from "../../../../protocol/client/call-codec.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { withoutSiblings } from "../../../../protocol/client/siblings.ts";
import { ERRORS } from "../../../../protocol/errors.ts";
import type { ClientRequest, ClientResponse, ReadRequest } from "../../../../protocol/messages.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import { failureResponse } from "../../../net/request-failure.ts";
import { errorText } from "../../../redis/errors.ts";
import { NO_KEY } from "../../../redis/key-specs.ts";
import type { Script } from "../../../redis/lua/script.ts";
import { SHAPE, writeResponse } from "../../../redis/reply-shapes.ts";
import { BlockedCommand } from "../blocking/blocked-command.ts";
import { publishToAll } from "../cluster/other-nodes.ts";
import { findCommand } from "../commands/command-table.ts";
import type { ReplyFormat } from "../context.ts";
import { sendTranslation } from "../databases/database-scope.ts";
import { shardOfDatabase } from "../databases/databases.ts";
import type { Client } from "./client.ts";
import { guardState } from "./connection-state.ts";
import { BATCH_BYTES_MAX } from "./group-queue.ts";
import { MixedBlock } from "./mixed-block.ts";
import type { PendingCommand } from "./pending-command.ts";
import type { QueuedCommand } from "./queued-commands.ts";
import { ReadOrder } from "./read-order.ts";
import type { ReplyQueue } from "./reply-queue.ts";
import { callOf, scoped } from "./requests.ts";
import type { Scheduler } from "./scheduler.ts";
import { StreamedReply } from "./streamed-reply.ts";

const WITHDRAWN = "CLUSTERDOWN an earlier command was withdrawn, because the client closed the connection";

/** Runs the admitted commands of a connection: sends their requests, and turns the responses into replies. */
export class Dispatcher implements ReplySink {
  readonly #client: Client;
  readonly #replies: ReplyQueue;
  readonly #scheduler: Scheduler;
  readonly #readOrder = new ReadOrder(({ request, position }) =>
    this.#client.server.guard.later(() => this.send(request, position)),
  );
  #isFlushScheduled = false;
  /** A command of a client that has left was withdrawn, so later ones must not run either. */
  #hasWithdrawn = false;

  constructor(client: Client, replies: ReplyQueue, scheduler: Scheduler) {
    this.#client = client;
    this.#replies = replies;
    this.#scheduler = scheduler;
  }

  get ordersWrites(): boolean {
    return this.#scheduler.usesQueues;
  }

  get isRepeatingReads(): boolean {
    return this.#readOrder.isRepeating;
  }

  start(pending: PendingCommand, route: "direct" | "queued"): void {
    pending.position = this.#replies.add(pending);
    pending.startedMs = this.#client.server.times.startMs();
    if (pending.mixedBlock !== undefined) this.#mix(pending, pending.mixedBlock);
    // Scripts and EXEC prepare their step now, because later commands change the script cache and the MULTI state.
    if (pending.homeKey !== undefined) this.#run(pending);
    if (pending.isDone) return;
    if (route === "queued") {
      this.#scheduler.enqueue(pending);
      return;
    }
    this.#sendAlone(pending);
    // A single node has answered most reads by now.
    if (!pending.isDone) this.#scheduler.track(pending);
  }

  /** Sends the next batch of each group that has none in flight. */
  readonly flush = (): void => {
    this.#isFlushScheduled = false;
    while (this.#scheduler.hasBatch) {
      const batch = this.#scheduler.takeBatch();
      if (this.#hasWithdrawn) for (const { position } of batch) this.#replies.error(position, WITHDRAWN);
      else if (batch.length > 1 && batch[0]!.writes) this.#sendCall(batch, false);
      else for (const pending of batch) this.#sendAlone(pending);
    }
  };

  /** A blocking command is withdrawn even without a delay, because the element that it takes would be lost. */
  withdraws(position: number, isDelayed: boolean): boolean {
    if (!this.#client.connection.hasLeft) return false;
    const isBlocking = this.#replies.pendingAt(position)?.blocking !== undefined;
    if (!isDelayed && !isBlocking && !this.#hasWithdrawn) return false;
    this.#hasWithdrawn = true;
    this.#client.quit();
    return true;
  }

  /** Called when a command has written its reply. */
  replied(pending: PendingCommand, error: string | undefined): void {
    const { times, guard } = this.#client.server;
    pending.isDone = true;
    pending.tracking?.answered(error !== undefined);
    if (error !== undefined) guardState(this.#client, pending, error);
    if (pending.blocking !== undefined) this.#client.server.blocked.remove(this.#client.id);
    this.#scheduler.replied(pending);
    if (pending.orderedRead !== undefined) this.#readOrder.remove(pending.orderedRead);
    times.answered(pending.command, pending.args, this.#client, pending.startedMs, error !== undefined);
    if (!this.#scheduler.hasBatch || this.#isFlushScheduled) return;
    // A shard must not get a request from within its own response.
    this.#isFlushScheduled = true;
    guard.later(this.flush);
  }

  /** See `CommandContext.request`. */
  request(request: ClientRequest, position: number, format: ReplyFormat): void {
    const pending = this.#replies.pendingAt(position);
    if (pending === undefined) return;
    pending.format = format;
    this.#request(pending, request, format === SHAPE.value);
  }

  /** See `CommandContext.callStep`. */
  callStep(step: Step, scripts: readonly Script[], position: number): void {
    const pending = this.#replies.pendingAt(position);
    if (pending === undefined) return;
    pending.step = step;
    pending.scripts = scripts;
    if (pending.mayBlock) pending.blocking = this.#startBlocking(pending);
    if (pending.homeKey === undefined) this.#sendCall([pending], false);
  }

  readonly send = (request: ClientRequest, position: number): void => {
    this.#client.server.handler.execute(request, this, position, "forward");
  };

  reply(position: number, received: ClientResponse): void {
    const pending = this.#replies.pendingAt(position);
    if (pending === undefined) return;
    try {
      const response = withoutSiblings(received);
      const value = response.kind === "value" ? response.value : undefined;
      if (pending.read !== undefined && this.#replies.defers(position, pending.read, value)) return;
      if (pending.orderedRead !== undefined && !this.#readOrder.accepts(pending.orderedRead)) return;
      if (response.kind === "error" && response.error === "CROSS_SHARD" && this.#reroute(pending)) return;
      if (response.kind === "error") this.#client.server.handler.countError?.(response.error);
      if (pending.call === undefined) this.#writeResponse(pending, response);
      else if (value === undefined) this.#failBatch(pending.call.batch, response);
      else this.#writeResult(pending, value);
    } catch (error) {
      this.fail(position, error, pending.call?.batch);
    }
  }

  /** Replies with an error for an exception. `batch`: the commands that share the request of the one at `position`. */
  fail(
    position: number,
    error: unknown,
    batch: readonly { readonly position: number }[] = [{ position }],
  ): void {
    const text = errorText(failureResponse(error, this.#client.server.log));
    this.#replies.abort();
    for (const failed of batch) this.#replies.error(failed.position, text);
  }

  #mix(exec: PendingCommand, commands: readonly QueuedCommand[]): void {
    const { position } = exec;
    new MixedBlock(this.#client, this.#replies, commands, position, ({ args }) => {
      // The command may send a request of its own at this position.
      exec.call = undefined;
      exec.read = undefined;
      this.#run({ command: findCommand(args[0]!)!, args, position });
    });
  }

  #run({ command, args, position }: Pick<PendingCommand, "command" | "args" | "position">): void {
    const client = this.#client;
    client.server.guard.run({ client: this, position }, () => command.run(client, args, position));
  }

  #sendAlone(pending: PendingCommand): void {
    if (pending.homeKey !== undefined || this.#reportsMisses(pending) || this.#needsRecord(pending))
      this.#sendCall([pending], false);
    else this.#run(pending);
  }

  /** NOLOOP needs the log record, which only the result of a call names. A large write stays native, because a call has a size limit. */
  #needsRecord({ tracking, route, bytes }: PendingCommand): boolean {
    return tracking?.wantsKeys === true && route === "queued" && bytes <= BATCH_BYTES_MAX;
  }

  /** Native requests cause no `keymiss` event, so a read is sent as a query while a client wants those. */
  #reportsMisses(pending: PendingCommand): boolean {
    if (!this.#client.server.keyEvents.wantsMisses) return false;
    return pending.access === "readKeys" && this.#scheduler.canQueue(pending);
  }

  #sendCall(batch: readonly PendingCommand[], withTexts: boolean): void {
    const first = batch[0]!;
    try {
      const request = callOf(this.#client, batch, withTexts);
      first.call = { batch, isPipeline: request.isPipeline === true };
      this.#request(first, request, request.kind === "query");
    } catch (error) {
      this.fail(first.position, error, batch);
    }
  }

  #request(pending: PendingCommand, request: ClientRequest, isDeferrable: boolean): void {
    const complete = scoped(this.#client, request);
    if (isDeferrable) pending.read = complete as ReadRequest;
    if (pending.orderedRead !== undefined) pending.orderedRead.request = complete as ReadRequest;
    else if (pending.access === "readKeys" && this.#client.database?.mode !== "quorum") {
      pending.orderedRead = this.#readOrder.add(
        complete as ReadRequest,
        pending.position,
        this.#scheduler.groupOf(pending),
      );
    }
    this.send(complete, pending.position);
  }

  /** Handles CROSS_SHARD for a whole request, of which nothing was executed. `false`: the error is final. */
  #reroute(pending: PendingCommand): boolean {
    const { command, args, position, call, read, format } = pending;
    const { translate } = command;
    const { guard } = this.#client.server;
    let resend: () => void;
    if (translate !== undefined && (call !== undefined || typeof format === "function")) {
      // A split has separated the keys. The parts use one shard each, so this node need not know the new groups.
      if (call !== undefined && call.batch.length > 1) this.#scheduler.putBack(call.batch.slice(1));
      pending.call = undefined;
      resend = () => sendTranslation(this.#client, translate, args, position);
    } else if (read?.kind === "query" && read.consistency === "stale") {
      // Only the leader can pin the group.
      resend = () => this.#request(pending, { ...read, consistency: "lease" }, true);
    } else return false;
    guard.later(() => guard.run({ client: this, position }, resend));
    return true;
  }

  #writeResponse({ position, format }: PendingCommand, response: ClientResponse): void {
    if (typeof format === "function") {
      format(response);
      return;
    }
    if (response.kind === "value" && (format === SHAPE.value || format === SHAPE.length)) {
      this.#client.server.times.lookedUp(response.value !== undefined);
    }
    writeResponse(this.#replies.begin(position), format!, response);
    this.#replies.end(position);
  }

  #writeResult(first: PendingCommand, result: Uint8Array): void {
    const { server } = this.#client;
    const { batch, isPipeline } = first.call!;
    const decoded = decodeResult(result, isPipeline);
    const { replies, messages, blocked, part } = decoded;
    if (blocked !== undefined || part !== undefined) {
      if (blocked === undefined) this.#stream(first, decoded);
      else this.#wait(first, blocked, replies[0]!);
      return;
    }
    if (replies.length === 0) {
      server.guard.later(() => this.#sendCall(batch, true));
      return;
    }
    if (replies.length < batch.length) {
      this.#scheduler.putBack(batch.slice(replies.length));
      first.call = { batch: batch.slice(0, replies.length), isPipeline };
    }
    for (const { topic, channel, content } of messages) {
      publishToAll(server, topic, new Uint8Array(channel), new Uint8Array(content), () => {});
    }
    for (let i = 0; i < replies.length; i++) {
      const { position, tracking } = batch[i]!;
      tracking?.executed(decoded.scriptKeys?.[i], decoded.record);
      this.#replies.begin(position).raw(replies[i]!);
      this.#replies.end(position);
    }
  }

  #startBlocking(pending: PendingCommand): BlockedCommand {
    const { id, server, database, connection } = this.#client;
    const { cluster, clock, guard, times, shards } = server;
    const shard = shardOfDatabase(database, shards) ?? shardOfSlot(slotOf(pending.key ?? NO_KEY), shards);
    const send = (): void => {
      pending.tracking?.repeating();
      pending.startedMs = times.startMs();
      if (connection.hasLeft) connection.finish();
      else this.#sendCall([pending], false);
    };
    const command = new BlockedCommand({
      clock,
      node: cluster.self,
      client: id,
      leadership: () => {
        const place = cluster.topology()?.shards[shard];
        return `${place?.leader} ${place?.term} ${cluster.groupsOf(database).count}`;
      },
      // A reader is woken while a replica applies an entry. A consumer of the leader's own node joins the entry that has woken it.
      repeat: pending.isReadOnly ? () => guard.later(send) : send,
      finish: (reply) => {
        pending.startedMs = times.startMs();
        const writer = this.#replies.begin(pending.position);
        if (typeof reply === "string") writer.error(reply);
        else writer.raw(reply);
        this.#replies.end(pending.position);
      },
    });
    server.blocked.add(id, command);
    return command;
  }

  #wait(pending: PendingCommand, blocked: Blocked, timeoutReply: Uint8Array): void {
    const { connection } = this.#client;
    if (connection.isClosed) return;
    if (blocked.args.length > 0) pending.step = blocked.args.map((argument) => new Uint8Array(argument));
    pending.tracking?.blocked();
    pending.blocking!.blocked(blocked, timeoutReply);
    if (!connection.isOpen) connection.queueFlush();
  }

  #stream(pending: PendingCommand, first: CallResult): void {
    const client = this.#client;
    const { connection } = client;
    const reply = new StreamedReply(
      {
        request: (cursor, sink) => client.execute(callOf(client, [pending], false, cursor), sink, 0),
        resume: () => connection.queueFlush(),
        abort: (reason) => connection.disconnect(reason),
      },
      first,
    );
    this.#replies.list(pending.position, reply);
  }

  #failBatch(batch: readonly PendingCommand[], response: ClientResponse): void {
    // A node that rejects writes may still serve reads. After an unknown outcome, a read could see a later write of the batch.
    const retriesReads =
      batch.length > 1 && response.kind === "error" && ERRORS[response.error].outcome === "notDone";
    const reads = retriesReads ? batch.filter(({ writes }) => !writes) : [];
    if (reads.length > 0) this.#scheduler.putBack(reads);
    for (const { writes, position } of batch) {
      if (writes || !retriesReads) this.#replies.error(position, errorText(response));
    }
  }
}
