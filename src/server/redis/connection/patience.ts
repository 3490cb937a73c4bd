/**
 * Makes an outage look like a stalled Redis: a command waits, and gets its reply late.
 *
 * - A request that has certainly not run is repeated as a new request (`repeats`).
 * - A write that may have run stays in its forwarding queue, which resends it in its session until a leader
 *   tells the outcome (`ReplySink.isPatient`). So no command runs twice.
 *
 * Both ask `lasts`. When it returns `false`, the command fails, and so do the remaining commands of its
 * pipeline. A library may repeat the whole pipeline after LOADING, so that error is only for a pipeline in
 * which no write has run or will run.
 *
 * For example, a client sends `INCR a, SELECT 1, INCR b` while no majority is up:
 *
 * | the outage ends | the first INCR | replies |
 * |---|---|---|
 * | in time | runs once | `1`, `OK`, `1` |
 * | too late | was never sent | `LOADING`, `OK`, `LOADING` |
 * | too late | is in a leader's log | `TIMEOUT`, `OK`, `TIMEOUT` |
 */
import type { Fence, ReplySink, RequestHandler } from "../../../../protocol/client/request-handler.ts";
import { isRead, isWrite } from "../../../../protocol/client/request-kinds.ts";
import type { ShardId } from "../../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse } from "../../../../protocol/messages.ts";
import { LIBRARY_NAME } from "../../../../protocol/resp/single-command.ts";
import type { Log } from "../../../env/env.ts";
import type { BufferedConnection } from "../../../net/buffered-connection.ts";
import { outcomeOf } from "../../../net/outcome.ts";
import { failureResponse } from "../../../net/request-failure.ts";
import { mayOutwait } from "../../../net/retry-policy.ts";
import { LARGE_RETRY_MS } from "../../../time/pauses.ts";
import type { ServerContext } from "../context.ts";
import type { CommandGuard } from "./command-guard.ts";
import type { CutOff } from "./cut-off.ts";
import { isUnknown, notRunError } from "./outage-errors.ts";
import { FENCED, fenceOf } from "./write-fence.ts";

interface Client {
  readonly connection: Pick<BufferedConnection, "isOpen" | "isClosed">;
  readonly isHttp: boolean;
  readonly libraryName: string;
  readonly server: Pick<ServerContext, "clock" | "outage" | "shards" | "time"> & {
    readonly cutOff: Pick<CutOff, "isOverdue">;
    readonly guard: Pick<CommandGuard, "unguarded">;
    readonly log: Log;
  };
}

/** A command or request that may have to wait. */
export interface Waiter {
  /** When it would first have failed, since its last result. */
  stalledMs: number | undefined;
  readonly chargedBytes?: number;
}

/** A refused request is repeated this much later. */
export const RETRY_MS = 250;
/** A majority that returns at the last moment must still elect a leader. */
const WITH_ELECTION = 1.2;
/** The system group recognizes a repetition of these changes by their tokens. */
const HAVE_TOKENS: ReadonlySet<ClientRequest["kind"]> = new Set([
  "changeFunctions",
  "changeIndexes",
  "createKeyspace",
]);

export class Patience implements RequestHandler {
  /** Whether a command of the current pipeline has given up. */
  hasGivenUp = false;
  /** Whether a write of the current pipeline has run, or may have. */
  hasWritten = false;
  /** When a pipeline of the connection last began to give up, if ever. */
  gaveUpMs: number | undefined = undefined;
  readonly #client: Client;
  readonly #barrier: () => Waiter | undefined;
  #fences = 0;

  /** `barrier` returns the pending command that runs alone, if there is one. */
  constructor(client: Client, barrier: () => Waiter | undefined) {
    this.#client = client;
    this.#barrier = barrier;
  }

  /** Whether the connection has the mode `wait`. HTTP and the client library keep their own deadlines. */
  get waits(): boolean {
    const { isHttp, libraryName, server } = this.#client;
    return server.outage.mode === "wait" && !isHttp && libraryName !== LIBRARY_NAME;
  }

  /** Whether writes must stay behind a fence (`write-fence.ts`). */
  get isFenced(): boolean {
    return this.#fences > 0;
  }

  /** Call it when bytes arrive after the client has been sent the replies to all its earlier ones. */
  beginPipeline(): void {
    this.hasGivenUp = false;
    this.hasWritten = false;
  }

  /**
   * Call it when a command or request is about to fail. Returns whether it keeps waiting instead. The first
   * call begins its wait. Nothing waits for a client that has left, or on a node that is stopping.
   */
  lasts(waiter: Waiter, isBlocking = false): boolean {
    const { connection, isHttp, server } = this.#client;
    if (!(this.waits || (isBlocking && !isHttp))) return false;
    if (!connection.isOpen || this.hasGivenUp || server.cutOff.isOverdue) return false;
    const nowMs = server.clock.nowMs();
    waiter.stalledMs ??= nowMs;
    const { waitMs } = server.outage;
    return nowMs - waiter.stalledMs < (this.waits ? waitMs * WITH_ELECTION : waitMs);
  }

  /**
   * Returns `false` if the waiter must fail now. Otherwise calls `repeat` after a pause, or `giveUp` if the
   * wait has ended by then.
   */
  repeats(waiter: Waiter, repeat: () => void, giveUp: () => void): boolean {
    if (!this.lasts(waiter)) return false;
    const { clock, time } = this.#client.server;
    const isLarge = (waiter.chargedBytes ?? 0) > time.pauses.largeBytes;
    clock.timer(isLarge ? LARGE_RETRY_MS : RETRY_MS, () => (this.lasts(waiter) ? repeat() : giveUp()));
    return true;
  }

  /** Sends a request once, unless it is a write that must stay behind a fence. */
  send(request: ClientRequest, sink: ReplySink, requestId: number): void {
    if (this.isFenced && isWrite(request)) sink.reply(requestId, FENCED);
    else this.#client.server.guard.unguarded.execute(request, sink, requestId, "forward");
  }

  /** Sends one of the several requests of a command, and repeats it during an outage. */
  execute(request: ClientRequest, sink: ReplySink, requestId: number): void {
    const waiter: Waiter = { stalledMs: undefined };
    const command = this.#barrier();
    const isRepeatable = isRead(request) || HAVE_TOKENS.has(request.kind);
    /** The outcome of an earlier attempt stays unknown, even if the last one is refused. */
    let timeout: ClientResponse | undefined;
    const send = (): void => this.send(request, attempt, requestId);
    const repeat = (): void => {
      try {
        send();
      } catch (error) {
        sink.reply(requestId, failureResponse(error, this.#client.server.log));
      }
    };
    const reply = (_id: number, response: ClientResponse): void => {
      const outcome = outcomeOf(response);
      if (outcome.kind !== "retry" || !mayOutwait(outcome.reason, isRepeatable)) {
        sink.reply(requestId, response);
        return;
      }
      if (outcome.reason === "timedOut") timeout = response;
      const giveUp = (): void => {
        // The command must not begin a second wait of its own.
        if (command !== undefined) command.stalledMs = waiter.stalledMs;
        sink.reply(requestId, timeout ?? response);
      };
      if (!this.repeats(waiter, repeat, giveUp)) giveUp();
    };
    const attempt: ReplySink = {
      reply,
      ordersWrites: sink.ordersWrites === true,
      defersReads: sink.defersReads === true,
      withdraws: (id, isDelayed) => sink.withdraws?.(id, isDelayed) === true,
      isPatient: (id) => sink.isPatient?.(id) === true,
      fence: (shard) => this.fence(shard),
    };
    send();
  }

  /** See `write-fence.ts`. */
  fence(shard: ShardId): Fence | undefined {
    const { connection, isHttp, server } = this.#client;
    if (isHttp || !connection.isOpen) return undefined;
    this.#fences++;
    return fenceOf(
      shard,
      server.shards,
      () => !connection.isClosed,
      () => this.#fences--,
    );
  }

  /** Gives up the pipeline, and returns what the client gets in place of an outage error. */
  giveUp(error: string, isRepeatable: boolean): string {
    if (!this.hasGivenUp) this.gaveUpMs = this.#client.server.clock.nowMs();
    this.hasGivenUp = true;
    if (isRepeatable || !isUnknown(error)) return notRunError(error, this.hasWritten);
    this.hasWritten = true;
    return error;
  }
}
