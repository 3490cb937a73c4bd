import type { ReplySink, RequestHandler } from "../../../../protocol/client/request-handler.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { WorkMeter } from "../../../data/work-meter.ts";
import type { Clock, Env } from "../../../env/env.ts";
import { failureResponse } from "../../../net/request-failure.ts";

interface GuardedCommand {
  readonly client: ReplySink & { fail(position: number, error: unknown): void };
  readonly position: number;
  /** Whether one of the command's requests has succeeded. */
  hasResult?: boolean;
}

/**
 * Reports an exception to the command that caused it. Commands continue in callbacks, which replicas and the
 * event loop call. So this class gives commands a `handler` and a `clock` that remember which command a
 * callback belongs to.
 */
export class CommandGuard {
  readonly handler: RequestHandler;
  readonly clock: Clock;
  /** Schedules work that belongs to no command for the end of the turn. */
  readonly later: Clock["endOfTurn"];
  readonly #work: WorkMeter;
  #current: GuardedCommand | undefined;

  constructor(handler: RequestHandler, { clock, log }: Pick<Env, "clock" | "log">, work: WorkMeter) {
    this.#work = work;
    this.handler = {
      answerAtOnce: (request) => handler.answerAtOnce?.(request),
      countError: (error) => handler.countError?.(error),
      execute: (request, sink, requestId, routing) => {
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
          if (response.kind === "error") handler.countError?.(response.error);
          else command.hasResult = true;
          callback(id, response);
        };
        // If the client has disconnected, its unsent write may be cancelled, unless an earlier request of the
        // same command has succeeded: the command would then be applied in part. A read (a request without a
        // stamp) is never cancelled, because other clients may share it.
        const withdraws = (_id: number, isDelayed: boolean): boolean =>
          "stamp" in request &&
          !command.hasResult &&
          command.client.withdraws?.(command.position, isDelayed) === true;
        try {
          handler.execute(request, { reply, withdraws }, requestId, routing);
        } catch (error) {
          if (!isPending) throw error;
          reply(requestId, failureResponse(error, log));
        }
      },
    };
    this.later = (callback) => clock.endOfTurn(callback);
    this.clock = {
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMs(),
      timer: (delayMs, callback) => clock.timer(delayMs, callback),
      endOfTurn: (callback) => clock.endOfTurn(this.#bind(callback)),
    };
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
      // If this `run` is nested in another one of the same command, rethrow, so that the outer one stops too.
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
