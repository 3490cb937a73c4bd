import type { ReplySink, RequestHandler, Routing } from "../../../../protocol/client/request-handler.ts";
import type { ClientRequest, ClientResponse } from "../../../../protocol/messages.ts";
import type { WorkMeter } from "../../../data/work-meter.ts";
import type { Clock, Env, Log } from "../../../env/env.ts";
import { failureResponse } from "../../../net/request-failure.ts";

interface GuardedCommand {
  readonly client: ReplySink & { fail(position: number, error: unknown): void };
  readonly position: number;
  /** Whether one of the command's requests has succeeded. */
  hasResult?: boolean;
}

/**
 * Turns an exception in a command's callback into that command's error reply. A callback runs later, called
 * by a replica or the event loop, which do not know the command. So commands use this class's `handler` and
 * `clock`, which wrap each callback and remember its command. The callbacks of `clock.timer` are not wrapped.
 */
export class CommandGuard {
  readonly handler: RequestHandler;
  /** For callers that handle their own exceptions. */
  readonly unguarded: RequestHandler;
  readonly clock: Clock;
  /** Runs a callback at the end of the turn. Unlike `clock.endOfTurn`, it ties the callback to no command. */
  readonly later: Clock["endOfTurn"];
  readonly #work: WorkMeter;
  readonly #log: Log;
  #current: GuardedCommand | undefined;

  constructor(handler: RequestHandler, { clock, log }: Pick<Env, "clock" | "log">, work: WorkMeter) {
    this.#work = work;
    this.#log = log;
    this.unguarded = handler;
    this.handler = {
      answerAtOnce: (request) => handler.answerAtOnce?.(request),
      countError: (error) => handler.countError?.(error),
      execute: (request, sink, requestId, routing) =>
        this.execute(handler, request, sink, requestId, routing),
    };
    this.later = (callback) => clock.endOfTurn(callback);
    this.clock = {
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMs(),
      timer: (delayMs, callback) => clock.timer(delayMs, callback),
      endOfTurn: (callback) => clock.endOfTurn(this.#bind(callback)),
    };
  }

  /** Passes a request to `handler`, on behalf of the command that is running. */
  execute(
    handler: RequestHandler,
    request: ClientRequest,
    sink: ReplySink,
    requestId: number,
    routing: Routing,
  ): void {
    const command = this.#current;
    // The code below wraps the sink, so that an exception in it fails the current command. Skip that if
    // no command is running, or if the sink is the connection, which catches its own exceptions.
    if (command === undefined || sink === command.client) {
      handler.execute(request, sink, requestId, routing);
      return;
    }
    const callback = this.#bind((id: number, response: ClientResponse) => sink.reply(id, response));
    let isPending = true;
    const reply = (id: number, response: ClientResponse): void => {
      if (!isPending) return;
      isPending = false;
      if (response.kind === "error") this.handler.countError?.(response.error);
      else command.hasResult = true;
      callback(id, response);
    };
    // `withdraws` tells whether to cancel a request that is not sent yet, because its client has left.
    // Only writes (requests with a stamp) are cancelled, since other clients may share a read. Once one
    // request of a command has succeeded, the rest must run too, or the command would be applied in part.
    const withdraws = (_id: number, isDelayed: boolean): boolean =>
      "stamp" in request &&
      !command.hasResult &&
      command.client.withdraws?.(command.position, isDelayed) === true;
    try {
      handler.execute(
        request,
        {
          reply,
          withdraws,
          isPatient: () => command.client.isPatient?.(command.position) === true,
          fence: (shard) => command.client.fence?.(shard),
          ordersWrites: sink.ordersWrites === true,
          defersReads: sink.defersReads === true,
        },
        requestId,
        routing,
      );
    } catch (error) {
      if (!isPending) throw error;
      reply(requestId, failureResponse(error, this.#log));
    }
  }

  /**
   * Runs one synchronous part of a command under the `WorkMeter`'s limits. An exception fails the command.
   */
  run(command: GuardedCommand, action: () => void | Promise<void>): void {
    const outer = this.#current;
    this.#current = command;
    try {
      const result = this.#work.measure(action);
      if (result instanceof Promise)
        result.catch((error: unknown) => command.client.fail(command.position, error));
    } catch (error) {
      // A callback that is called synchronously nests two `run` calls of one command. Rethrow to the outer
      // call, so that the command stops there too.
      if (outer === command) throw error;
      command.client.fail(command.position, error);
    } finally {
      this.#current = outer;
    }
  }

  #bind<Args extends unknown[]>(callback: (...args: Args) => void): (...args: Args) => void {
    const command = this.#current;
    if (command === undefined) return callback;
    return (...args) => this.run(command, () => callback(...args));
  }
}
