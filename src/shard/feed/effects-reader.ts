import type { KeyspaceId } from "../../../protocol/ids.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/mutations.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import type { ExpiringKeys } from "./expiring-keys.ts";

/**
 * Receives the mutations of each committed transaction in log order, on the node that proposed it. It is the only way in which a change
 * leaves a shard, so no consumer sees an uncommitted write, a retry or a failed condition. The bytes are borrowed.
 */
export type EffectsReader = (mutations: readonly Mutation[], revision: number) => void;

/** The consumer of keyspace events. */
export interface KeyObserver {
  /** Whether any client has subscribed. */
  readonly isWatching: boolean;
  /** `event` is the name that Redis uses. The key is borrowed. */
  happened(keyspace: KeyspaceId | undefined, key: Uint8Array, event: string): void;
}

/** Turns committed effects into keyspace events, and keeps the deadlines for `expired` events current. */
export function keyEventReader(
  observer: KeyObserver,
  expiring: Pick<ExpiringKeys, "committed">,
): EffectsReader {
  return (mutations, revision) => {
    if (!observer.isWatching) return;
    for (const mutation of mutations) {
      expiring.committed(mutation, revision === 0);
      if (isKeyMutation(mutation) && mutation.event !== NO_EVENT)
        observer.happened(mutation.keyspace, mutation.key, mutation.event);
    }
  };
}
