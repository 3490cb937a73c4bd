/**
 * Sends the queries of the double reads of all connections. Those of one turn for the same group share one
 * query. A read joins only a query that has not been sent, so it sees every write that preceded it.
 */
import { decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { ClientRequest, ClientResponse } from "../../../../protocol/messages.ts";
import type { Clock } from "../../../env/env.ts";
import { outcomeOf } from "../../../net/outcome.ts";
import {
  decodeVersionedReads,
  type VersionedRead,
  versionedReads,
} from "../../../redis/commands/versioned-reads.ts";
import type { GroupRead, ReadKind } from "./client.ts";
import { requestOf } from "./local-call.ts";
import { scoped, sendShared } from "./requests.ts";

/** A query takes no further read once it has this many keys. */
const KEYS_MAX = 1024;

export class SharedReads {
  readonly #clock: Pick<Clock, "endOfTurn">;
  /** By the name of their kind. */
  #waiting = new Map<string, { readonly kind: ReadKind; readonly byGroup: Map<number, GroupRead[]> }>();

  constructor(clock: Pick<Clock, "endOfTurn">) {
    this.#clock = clock;
  }

  add(kind: ReadKind, group: number, read: GroupRead): void {
    if (this.#waiting.size === 0) this.#clock.endOfTurn(this.#flush);
    const { byGroup } = this.#waiting.getOrInsertComputed(kind.name, () => ({ kind, byGroup: new Map() }));
    byGroup.getOrInsertComputed(group, () => []).push(read);
  }

  readonly #flush = (): void => {
    const waiting = this.#waiting;
    this.#waiting = new Map();
    for (const { kind, byGroup } of waiting.values()) {
      for (const reads of byGroup.values()) {
        for (let start = 0, end = 0; start < reads.length; start = end) {
          for (let keys = 0; end < reads.length && keys < KEYS_MAX; end++) keys += reads[end]!.keys.length;
          if (end - start === 1) sendAlone(kind, reads[start]!);
          else this.#sendTogether(kind, reads.slice(start, end));
        }
      }
    }
  };

  /**
   * A read without a result is repeated alone, so that no connection gets the error of another one's keys.
   */
  #sendTogether(kind: ReadKind, reads: readonly GroupRead[]): void {
    const { client } = reads[0]!;
    const reply = (_id: number, response: ClientResponse): void => {
      const results = resultsIn(response, reads);
      const outcome = outcomeOf(response);
      const isDown = outcome.kind === "retry" && ["unavailable", "timedOut"].includes(outcome.reason);
      for (const [at, read] of reads.entries()) {
        if (at < results.length) read.done(results[at]!);
        else if (isDown && !read.client.patience.waits) read.done(response);
        else this.#clock.endOfTurn(() => sendAlone(kind, read));
      }
    };
    sendShared(client, scoped(client, queryOf(kind, reads)), { reply, defersReads: true });
  }
}

function sendAlone(kind: ReadKind, read: GroupRead): void {
  const sink: ReplySink = { reply: (_id, response) => read.done(resultsIn(response, [read])[0] ?? response) };
  read.client.execute(queryOf(kind, [read]), sink, 0);
}

function queryOf({ command, consistency }: ReadKind, reads: readonly GroupRead[]): ClientRequest {
  return requestOf(reads[0]!.keys[0]!, versionedReads(command, reads), consistency);
}

function resultsIn(response: ClientResponse, reads: readonly GroupRead[]): readonly VersionedRead[] {
  if (response.kind !== "value" || response.value === undefined) return [];
  return decodeVersionedReads(decodeResult(response.value).replies[0]!, reads);
}
