/** The requests that the server sends for itself, to count and list the databases. */
import type { Counted } from "../../../../protocol/client/count-messages.ts";
import type { ShardId } from "../../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse, Consistency, Keyspace } from "../../../../protocol/messages.ts";
import type { ShardRange } from "../../../../protocol/shard-range.ts";
import type { Clock } from "../../../env/env.ts";
import { SERVER } from "../../../net/access.ts";
import type { ServerContext } from "../context.ts";
import { isDatabase } from "../databases/databases.ts";

export type Estimate = Record<"keys" | "expiring" | "bytes", number>;

/** INFO waits this long for a listing, and as long for a count. */
export const WAIT_MS = 500;

/**
 * Sends a request, and resolves with what `use` makes of the response, which it borrows. Rejects if that is
 * an error.
 */
export function ask<T>(
  { access, handler }: ServerContext,
  request: ClientRequest,
  use: (response: ClientResponse) => T,
): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const reply = (_requestId: number, response: ClientResponse): void => {
    if (response.kind === "error") reject(new Error(response.message));
    else resolve(use(response));
  };
  handler.execute(access.isOpen ? request : { ...request, caller: SERVER }, { reply }, 0, "forward");
  return promise;
}

/** The existing databases. `undefined` is database 0. */
export function databasesOf(
  server: ServerContext,
  consistency: Consistency,
): Promise<readonly (Keyspace | undefined)[]> {
  return ask(server, { kind: "listKeyspaces", consistency, forwarded: false }, (response) => [
    undefined,
    ...(response.kind === "keyspaces" ? response.keyspaces.filter(({ name }) => isDatabase(name)) : []),
  ]);
}

export function nameOf(database: Keyspace | undefined): string {
  return database?.name ?? "0";
}

/** From counters, or else from the engines. `undefined`: a replica cannot be asked. */
export async function estimateOf(
  server: ServerContext,
  ranges: readonly ShardRange[],
  keyspace: Keyspace | undefined,
): Promise<Estimate | undefined> {
  const sum = { keys: 0, expiring: 0, bytes: 0 };
  for (const { first, end } of ranges) {
    for (let shard = first; shard < end; ) {
      const counted = await countFrom(server, shard, end, keyspace, false);
      if (counted === undefined) return undefined;
      addEstimate(sum, counted);
      shard = counted.next;
    }
  }
  return sum;
}

/** One step of a count at any replica. `undefined`: none can be asked. */
export function countFrom(
  server: ServerContext,
  shard: ShardId,
  shardEnd: ShardId,
  keyspace: Keyspace | undefined,
  isExact: boolean,
): Promise<Counted | undefined> {
  return ask(
    server,
    { kind: "count", shard, shardEnd, isExact, consistency: "stale", keyspace: keyspace?.id },
    (response) => response as Counted,
  ).catch(() => undefined);
}

export function addEstimate(sum: Estimate, part: Readonly<Estimate>, weight = 1): void {
  sum.keys += part.keys * weight;
  sum.expiring += part.expiring * weight;
  sum.bytes += part.bytes * weight;
}

/** The result of `work`, or `undefined` if it takes longer than `waitMs`. */
export async function within<T>(
  clock: Pick<Clock, "timer">,
  waitMs: number,
  work: Promise<T>,
  onLate?: () => void,
): Promise<T | undefined> {
  const late = Promise.withResolvers<undefined>();
  const timer = clock.timer(waitMs, () => {
    onLate?.();
    late.resolve(undefined);
  });
  const result = await Promise.race([work, late.promise]);
  timer.cancel();
  return result;
}
