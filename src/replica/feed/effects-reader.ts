import { isKeyMutation, type KeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf } from "../../data/field-expiry.ts";
import { EVICTED, FLUSH_EVENT, type KeyEvent, type KeyObserver } from "../../data/key-events.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { GroupData } from "../state/group-data.ts";
import { MARK_KEYSPACE } from "../state/import-mark.ts";
import type { ExpiringKeys } from "./expiring-keys.ts";

/**
 * Receives the mutations of each committed record in log order, on every replica, just before they are
 * applied to `data`. So no consumer sees an uncommitted write, a retry or a failed condition. `isOwn`: this
 * node proposed the record. The bytes are borrowed.
 */
export type EffectsReader = (
  mutations: readonly Mutation[],
  data: Pick<GroupData, "shards" | "revision" | "get">,
  revision: number,
  timeMs: number,
  isOwn: boolean,
) => void;

const NO_KEY = new Uint8Array(0);

/**
 * Turns committed effects into keyspace events, and keeps the deadlines for the `expired` events of legacy
 * keys current.
 */
export function keyEventReader(
  observer: KeyObserver,
  expiring: Pick<ExpiringKeys, "committed">,
): EffectsReader {
  return (mutations, data, revision, timeMs, isOwn) => {
    for (const mutation of mutations) {
      if ((mutation.kind === "delete" || mutation.kind === "notify") && mutation.event === "expired")
        observer.expiredKeys++;
      else if (mutation.kind === "delete" && mutation.event === EVICTED) observer.evictedKeys++;
    }
    if (!observer.isWatching) return;
    const events: KeyEvent[] = [];
    const isNew = observer.wantsNewKeys ? newKeyDetector(data, timeMs) : undefined;
    for (const mutation of mutations) {
      if (mutation.keyspace === MARK_KEYSPACE) continue;
      expiring.committed(mutation, revision === 0);
      const { shard, keyspace } = mutation;
      if (isKeyMutation(mutation)) {
        const key = new Uint8Array(mutation.key);
        if (isNew?.(mutation)) events.push({ shard, keyspace, key, name: "new", revision, isOwn });
        events.push({ shard, keyspace, key, name: mutation.event, revision, isOwn });
      } else if (mutation.kind === "clear")
        events.push({ shard, keyspace, key: NO_KEY, name: FLUSH_EVENT, revision, isOwn });
    }
    // Without a revision, a reader could not recognize the copies of other replicas.
    if (revision === 0 ? isOwn : revision > data.revision)
      observer.applied(data.shards, data.revision, revision, events);
  };
}

/** The result tells for each mutation of one record, in order, whether it creates its key. */
function newKeyDetector(data: Pick<GroupData, "get">, timeMs: number): (mutation: KeyMutation) => boolean {
  const exists = new Map<string, boolean>();
  return ({ kind, shard, keyspace, key }) => {
    if (kind !== "put" && kind !== "delete") return false;
    const name = nameOfBytes(key);
    const existed = exists.get(name);
    exists.set(name, kind === "put");
    if (kind === "delete") return false;
    if (existed !== undefined) return !existed;
    const entry = data.get(shard, keyspace, key);
    return entry === undefined || hasExpired(endOf(entry), timeMs);
  };
}
