import type { ReplySink, RequestHandler } from "../../../../protocol/client/request-handler.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { WorkMeter } from "../../../data/work-meter.ts";
import type { Clock, Env } from "../../../env/env.ts";
import { failureResponse } from "../../../net/request-failure.ts";

/** A command in flight on a connection. */
interface Execution {
  readonly client: ReplySink & { fail(position: number, error: unknown): void };
  readonly position: number;
  /** One of the command's requests has succeeded. */
  hasResult?: boolean;
}

/**
 * Reports an exception to the command that caused it. Commands continue in callbacks, which shards and the
 * event loop call. So commands get a handler and a clock that remember which command a callback belongs to.
 */
export class CommandGuard {
  readonly handler: RequestHandler;
  readonly clock: Clock;
  /** Schedules work that belongs to no command for the end of the turn. */
  readonly later: Clock["endOfTurn"];
  readonly #work: WorkMeter;
  #current: Execution | undefined;

  constructor(handler: RequestHandler, { clock, log }: Pick<Env, "clock" | "log">, work: WorkMeter) {
    this.#work = work;
    this.handler = {
      answerAtOnce: (request) => handler.answerAtOnce?.(request),
      countError: (error) => handler.countError?.(error),
      execute: (request, sink, requestId, routing) => {
        const execution = this.#current;
        // A connection catches the exceptions of its own `reply`.
        if (execution === undefined || sink === execution.client) {
          handler.execute(request, sink, requestId, routing);
          return;
        }
        const callback = this.#bind((id: number, response: ClientResponse) => sink.reply(id, response));
        let isPending = true;
        const reply = (id: number, response: ClientResponse): void => {
          if (!isPending) return;
          isPending = false;
          if (response.kind === "error") handler.countError?.(response.error);
          else execution.hasResult = true;
          callback(id, response);
        };
        // Withdrawing the rest of a write would leave it applied in part. A read may also serve other
        // clients.
        const withdraws = (_id: number, isDelayed: boolean): boolean =>
          "stamp" in request &&
          !execution.hasResult &&
          execution.client.withdraws?.(execution.position, isDelayed) === true;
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

  /** Runs a step of a command, within the limits of work. */
  run(execution: Execution, step: () => void | Promise<void>): void {
    const outer = this.#current;
    this.#current = execution;
    try {
      const result = this.#work.measure(step);
      if (result instanceof Promise)
        result.catch((error: unknown) => execution.client.fail(execution.position, error));
    } catch (error) {
      // An outer step of the same command must not continue either.
      if (outer === execution) throw error;
      execution.client.fail(execution.position, error);
    } finally {
      this.#current = outer;
    }
  }

  #bind<Args extends unknown[]>(callback: (...args: Args) => void): (...args: Args) => void {
    const execution = this.#current;
    if (execution === undefined) return callback;
    return (...args) => this.run(execution, () => callback(...args));
  }
}
