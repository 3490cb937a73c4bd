import { type CallResult, decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { ERRORS } from "../../../../protocol/errors.ts";
import { VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import type { ClientRequest, ClientResponse, Query } from "../../../../protocol/messages.ts";
import { unreachable } from "../../../lib/assert.ts";
import {
  type Outcome,
  outcomeOf,
  outcomeOfResult,
  type Retry,
  type RetryReason,
  type SentSteps,
} from "../../../net/outcome.ts";
import { type Remedy, remedyOf } from "../../../net/retry-policy.ts";
import { errorText } from "../../../redis/errors.ts";
import type { BackloggedBatch } from "./backlog-line.ts";
import { beginSeries } from "./batch-series.ts";
import { abandonReceipt, mayBlock, waitForElement } from "./blocking-attempts.ts";
import type { Client, Member } from "./client.ts";
import { releaseParts, streamReply } from "./long-reads.ts";
import { RETRY_MS } from "./patience.ts";
import type { ActiveBatch, PendingCommand } from "./pending-command.ts";
import { sendsPipelines } from "./plan.ts";
import type { ReplyQueue } from "./reply-queue.ts";
import { type CallOptions, callOf, scoped } from "./requests.ts";

type Commands = readonly PendingCommand[];

/** What a batch needs from the `Dispatcher` of its connection. */
export interface BatchOwner extends ReplySink {
  readonly client: Client;
  readonly replies: ReplyQueue;
  /** The connection's batches that wait in the node's `Backlog`. */
  readonly backlogged: SentBatch[];
  /** How many bytes of replies a query may request, or `undefined` for the usual number. */
  readonly replyBytes: number | undefined;
  send(request: ClientRequest, position: number): void;
  /** Sends one command in the way that its plan says. */
  sendAlone(pending: PendingCommand): void;
  /** Sends one command as requests that use one shard each. */
  sendInParts(pending: PendingCommand, expectedBytes: number): void;
  /** Runs `work` at the end of the turn. An exception fails the command. */
  later(pending: PendingCommand, work: () => void): void;
  /** Returns unexecuted commands to their places in the queue. */
  putBack(commands: Commands): void;
  readonly flush: () => void;
  holds(pending: PendingCommand): boolean;
  isPatient(position: number): boolean;
  cancels(commands: Commands): boolean;
  cancelBacklog(): void;
  /** `result` has one reply for each of the commands, and was encoded in `bytes` bytes. */
  writeReplies(commands: Commands, result: CallResult, bytes: number): void;
  fail(position: number, error: unknown, commands: Commands): void;
}

/**
 * The commands that share one call or query, from the first attempt until each of them has its reply or is
 * back in the queue. At most one attempt is in flight. The commands keep their places in the `Scheduler`
 * meanwhile, so no later command of their lane can overtake a retry.
 *
 * The id of the request is the position of the first command, whose field `batch` leads the response here.
 * Each retry starts in a later turn or at the end of this one, because a replica on this node may be
 * delivering the response, and must not get a request until that call returns.
 */
export class SentBatch implements ActiveBatch, CallOptions, Member, SentSteps {
  /** A retry or a partial result may shorten this list. The first command always stays. */
  commands: Commands;
  readonly isGuest: boolean;
  needsTexts = false;
  hasRested = false;
  /** Set once the batch has waited in the `Backlog`. */
  backlogged: BackloggedBatch | undefined = undefined;
  readonly owner: BatchOwner;
  /** The latest request, if it was a query. */
  #query: Query | undefined = undefined;
  #staleAttempts = 0;

  constructor(owner: BatchOwner, commands: Commands, isGuest: boolean) {
    this.owner = owner;
    this.commands = commands;
    this.isGuest = isGuest;
    this.first.batch = this;
  }

  get first(): PendingCommand {
    return this.commands[0]!;
  }

  get length(): number {
    return this.commands.length;
  }

  /** Only the member of a bundle has writes behind leading reads. */
  get isReadOnly(): boolean {
    return this.first.isReadOnly && !(this.isGuest && this.commands.some(({ writes }) => writes));
  }

  get isBlocking(): boolean {
    return this.commands.some(mayBlock);
  }

  get isDivisibleRead(): boolean {
    return this.first.isDivisibleRead;
  }

  send(): void {
    const isCoordinated = this.isGuest || this.first.plan === "coordinated";
    const mayJoin = isCoordinated && this.backlogged === undefined;
    if (!mayJoin || !this.owner.client.server.bundler.add(this)) this.sendUnbundled();
  }

  executed(replies: readonly Uint8Array[]): void {
    const { owner, commands, first } = this;
    if (owner.replies.pendingAt(first.position) === undefined) return;
    try {
      owner.writeReplies(commands, { replies, messages: [] }, 0);
    } catch (error) {
      owner.fail(first.position, error, commands);
    }
  }

  /**
   * A blocking command does not queue behind the backlog, where its place among the waiters would not count.
   */
  sendUnbundled(): void {
    const { blocking, isReadOnly, tracking } = this.first;
    const { connection, server } = this.owner.client;
    const isHeld = server.backlog.holds(this);
    if (isHeld || connection.hasLeft || server.time.stalls.isCatchingUp) this.#separatePops();
    if (blocking === undefined && isHeld) this.#joinBacklog();
    else if (isReadOnly || !blocking?.postpones()) this.#sendNow();
    else tracking?.blocked();
  }

  received(response: ClientResponse): void {
    const { client, replies } = this.owner;
    const value = response.kind === "value" ? response.value : undefined;
    try {
      const result = value === undefined ? undefined : decodeResult(value);
      const outcome = result === undefined ? outcomeOf(response) : outcomeOfResult(result, this);
      client.server.backlog.responded(this, outcome.kind === "retry" && outcome.reason === "leaderBusy");
      const query = this.#query;
      if (query !== undefined && replies.defers(this.first.position, query, response)) {
        releaseParts(client, query, result?.part?.cursor);
        return;
      }
      if (outcome.kind === "retry" && this.#retries(outcome, response)) return;
      if (result === undefined) this.#fail(response);
      else this.#finish(outcome, result, value!.length);
    } catch (error) {
      this.owner.fail(this.first.position, error, this.commands);
    }
  }

  #sendNow(): void {
    const owner = this.owner;
    if (this.first.isReadOnly && !this.isReadOnly)
      this.#shorten(this.commands.findIndex(({ writes }) => writes));
    const { commands, first } = this;
    if (owner.cancels(commands)) return;
    try {
      const { client } = owner;
      beginSeries(this, client.server.times.startMs());
      const call = callOf(client, commands, this, 0, first.series && owner.replyBytes);
      const isFirm = (first.mayBlock && commands.length === 1) || this.backlogged?.isFirm === true;
      call.mayReturn = !isFirm;
      this.#request(scoped(client, call));
    } catch (error) {
      owner.fail(first.position, error, commands);
    }
  }

  #request(request: ClientRequest): void {
    if (request.kind === "query") this.#query = request;
    this.owner.send(request, this.first.position);
    if (request.kind === "call") this.owner.client.server.settlements.flush();
  }

  #joinBacklog(): void {
    const owner = this.owner;
    owner.backlogged.push(this);
    owner.client.server.backlog.add(this, () => this.#leaveBacklog());
    if (owner.client.connection.hasGivenUp) owner.cancelBacklog();
  }

  #leaveBacklog(): void {
    const owner = this.owner;
    const { commands, first } = this;
    owner.backlogged.splice(owner.backlogged.indexOf(this), 1);
    if (first.stage === undefined || !commands.some((pending) => owner.holds(pending))) this.#sendNow();
    else {
      // CLIENT PAUSE has begun meanwhile.
      owner.client.server.backlog.responded(this, true);
      owner.putBack(commands);
      this.#dissolve();
      owner.flush();
    }
  }

  /**
   * Ends the batch before its first pop, or after it if the pop leads. Only a pop that is alone can wait for
   * its turn, and check before each attempt that its client is still there.
   */
  #separatePops(): void {
    const at = this.commands.findIndex(mayBlock);
    if (at >= 0 && this.length > 1) this.#shorten(Math.max(1, at));
  }

  #remedyOf(reason: RetryReason): Remedy | undefined {
    const { client } = this.owner;
    const { command, plan, plannedGroups } = this.first;
    if (reason === "staleAttempt") this.#staleAttempts++;
    return remedyOf(reason, {
      length: this.length,
      isReadOnly: this.isReadOnly,
      isStaleRead: this.#query?.consistency === "stale",
      isTranslatable: command.translate !== undefined,
      runsInParts: command.row.runsInParts === true,
      mayCoordinate: plan !== "coordinated" && sendsPipelines(client),
      hasSeveralGroups: (plannedGroups?.count ?? 1) > 1,
      isBlocking: this.first.mayBlock,
      staleAttempts: this.#staleAttempts,
    });
  }

  /** Prepares another attempt, or returns `false` if the policy allows none. */
  #retries({ reason, restMs }: Retry, response: ClientResponse): boolean {
    const owner = this.owner;
    const { client } = owner;
    const { first } = this;
    const remedy = this.#remedyOf(reason);
    if (remedy !== undefined) this.#separatePops();
    switch (remedy) {
      case undefined:
        return false;
      case "repeat":
        this.#repeat();
        break;
      case "withScripts":
        this.needsTexts = true;
        this.#repeat();
        break;
      case "backlog":
        this.#joinBacklog();
        break;
      case "afterRest":
        this.hasRested = true;
        client.server.clock.timer(restMs, () => owner.later(first, () => this.#joinBacklog()));
        break;
      case "afterOutage":
        return this.#waitsForOutage(response);
      case "atLeader":
        owner.later(first, () => this.#request({ ...this.#query!, consistency: "lease" }));
        break;
      case "atCoordinator":
        this.#shorten(1);
        first.plan = "coordinated";
        this.#repeat();
        break;
      case "alone":
        this.#shorten(1);
        this.#dissolve();
        owner.later(first, () => owner.sendAlone(first));
        break;
      case "inParts":
        this.#shorten(1);
        this.#dissolve();
        // If the batch was too large, each of its values may be as long as possible.
        owner.later(first, () => owner.sendInParts(first, reason === "crossShard" ? 0 : VALUE_BYTES_MAX));
        break;
      default:
        unreachable(remedy, "remedy");
    }
    return true;
  }

  #waitsForOutage(response: ClientResponse): boolean {
    const owner = this.owner;
    const { first } = this;
    if (first.blocking === undefined)
      return owner.client.patience.repeats(
        first,
        () => this.send(),
        () => this.#fail(response),
      );
    if (!owner.isPatient(first.position)) return false;
    first.tracking?.blocked();
    first.blocking.refused(RETRY_MS);
    return true;
  }

  /** A pop for a client that has left would lose its element. */
  #repeat(): void {
    const { connection, server } = this.owner.client;
    if (this.first.mayBlock && connection.hasLeft) connection.finish();
    else server.guard.later(() => this.send());
  }

  #finish(outcome: Outcome, result: CallResult, bytes: number): void {
    const owner = this.owner;
    if (outcome.kind !== "partlyDone") owner.writeReplies(this.commands, result, bytes);
    else if (outcome.left === "steps") {
      this.#shorten(outcome.executed);
      owner.writeReplies(this.commands, result, bytes);
    } else if (outcome.left === "parts") {
      // The batch keeps its length, by which `finishedSteps` sees that its series ends here.
      owner.putBack(this.commands.slice(1));
      owner.replies.list(this.first.position, streamReply(owner.client, this.first, this.#query!, result));
    } else {
      this.#staleAttempts = 0;
      this.#separatePops();
      waitForElement(owner.client, this.first, outcome.blocked, result.replies[0]!);
      if (this.first.stage !== undefined) owner.later(this.first, owner.flush);
    }
  }

  #fail(response: ClientResponse): void {
    const owner = this.owner;
    const { commands, first } = this;
    const hasNoEffect = response.kind === "error" && ERRORS[response.error].outcome === "notDone";
    if (response.kind === "error") {
      owner.client.server.handler.countError?.(response.error);
      if (!hasNoEffect) for (const pending of commands) abandonReceipt(owner.client, pending);
    }
    // The error of a leading read must not invite the client to repeat the writes behind it.
    if (!hasNoEffect && first.isReadOnly && !this.isReadOnly) owner.client.patience.hasWritten = true;
    // A node that rejects writes may still serve reads. But if the call may have run, its reads fail too,
    // because a retry could see a write that the client sent after the read.
    const retriesReads = first.writes && hasNoEffect;
    if (retriesReads) owner.putBack(commands.filter(({ writes }) => !writes));
    for (const { writes, position } of commands)
      if (writes || !retriesReads) owner.replies.error(position, errorText(response));
  }

  /** Keeps the first `length` commands, and returns the others to the queue. */
  #shorten(length: number): void {
    this.owner.putBack(this.commands.slice(length));
    this.commands = this.commands.slice(0, length);
  }

  /** Ends the batch without a reply, because its first command will be sent in another way. */
  #dissolve(): void {
    this.first.batch = undefined;
    this.first.series = undefined;
  }
}
