import type { Need, ParticipantRequest } from "../../protocol/client/participant-requests.ts";
import type { ShardId } from "../../protocol/ids.ts";
import type { ClientResponse, ErrorResponse } from "../../protocol/messages.ts";
import { runningTimeout } from "../lib/running-time.ts";
import type { CoordinatorDependencies } from "./dependencies.ts";

/** The pause before a request that has achieved nothing is sent again. */
export const RETRY_MS = 20;

/** The distinct shards of the needs. */
export function shardsOf(needs: readonly Need[]): ShardId[] {
  const shards = new Set<ShardId>();
  for (const { shard } of needs) shards.add(shard);
  return [...shards];
}

/** Divides items by the group of their shard, and keeps their order. */
export function byGroup<Item>(
  { groupOf }: Pick<CoordinatorDependencies, "groupOf">,
  items: Iterable<Item>,
  shardOf: (item: Item) => ShardId,
): Item[][] {
  const groups = new Map<ShardId, Item[]>();
  const byShard = new Map<ShardId, Item[]>();
  for (const item of items) {
    const shard = shardOf(item);
    let part = byShard.get(shard);
    if (part === undefined) {
      const { first } = groupOf(shard);
      part = groups.get(first) ?? [];
      groups.set(first, part);
      byShard.set(shard, part);
    }
    part.push(item);
  }
  return [...groups.values()];
}

/**
 * Resolves to a copy of the value in the response. `undefined`: the request has failed, or has got no
 * response within `timeoutMs`. `onError` gets the error, if there is one.
 */
export function exchange(
  { env, send }: Pick<CoordinatorDependencies, "env" | "send">,
  request: ParticipantRequest,
  timeoutMs?: number,
  onError?: (error: ErrorResponse) => void,
): Promise<Uint8Array | undefined> {
  return new Promise((resolve) => {
    const timer =
      timeoutMs === undefined ? undefined : runningTimeout(env.clock, timeoutMs, () => resolve(undefined));
    const reply = (_id: number, response: ClientResponse): void => {
      timer?.cancel();
      if (response.kind === "error") onError?.(response);
      resolve(
        response.kind === "value" && response.value !== undefined
          ? new Uint8Array(response.value)
          : undefined,
      );
    };
    send(request, { reply });
  });
}

export function pause({ env }: Pick<CoordinatorDependencies, "env">, delayMs: number): Promise<void> {
  return new Promise((resolve) => env.clock.timer(delayMs, resolve));
}
