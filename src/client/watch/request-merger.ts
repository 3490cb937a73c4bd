import type { ChangePage, Changes } from "../../../protocol/client/feed-messages.ts";
import { WATCH_FILTERS_MAX } from "../../../protocol/limits.ts";
import type { FlotillaError } from "../errors.ts";

interface Member {
  readonly request: Changes;
  readonly resolve: (page: ChangePage | Promise<ChangePage>) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Sends the requests of one turn that have the same position as one request with all their filters. A leader
 * gives its idle watchers the same position, so thousands of them cost a few requests a second.
 */
export class RequestMerger {
  readonly #send: (request: Changes) => Promise<ChangePage>;
  readonly #endOfTurn: (callback: () => void) => void;
  #queues = new Map<string, Member[]>();

  constructor(send: (request: Changes) => Promise<ChangePage>, endOfTurn: (callback: () => void) => void) {
    this.#send = send;
    this.#endOfTurn = endOfTurn;
  }

  /**
   * Busy watchers stay apart from idle ones, whose filters would otherwise be sent again after each change.
   */
  run(request: Changes, isBusy: boolean): Promise<ChangePage> {
    const { history, keyspace, from, waitMs, filters } = request;
    if (filters === undefined) return this.#send(request);
    const { shards, index, offset } = from;
    const name = `${index} ${offset} ${shards.first} ${shards.end} ${keyspace} ${waitMs} ${isBusy} ${history}`;
    if (this.#queues.size === 0) this.#endOfTurn(this.#flush);
    return new Promise((resolve, reject) => {
      const queue = this.#queues.get(name);
      if (queue === undefined) this.#queues.set(name, [{ request, resolve, reject }]);
      else queue.push({ request, resolve, reject });
    });
  }

  readonly #flush = (): void => {
    const queues = this.#queues;
    this.#queues = new Map();
    for (const queue of queues.values())
      for (let at = 0; at < queue.length; at += WATCH_FILTERS_MAX)
        this.#sendTogether(queue.slice(at, at + WATCH_FILTERS_MAX));
  };

  #sendTogether(members: readonly Member[]): void {
    const sendApart = (): void => {
      for (const { request, resolve } of members) resolve(this.#send(request));
    };
    if (members.length === 1) {
      sendApart();
      return;
    }
    const filters = members.flatMap(({ request }) => request.filters!);
    this.#send({ ...members[0]!.request, filters }).then(
      (page) => {
        // The page cannot tell each member whether the rest of a transaction concerns it.
        if (page.isCut) sendApart();
        else for (const { resolve } of members) resolve(page);
      },
      (error: FlotillaError) => {
        // The user may have lost the permission for one filter only.
        if (error.code === "DENIED") sendApart();
        else for (const { reject } of members) reject(error);
      },
    );
  }
}
