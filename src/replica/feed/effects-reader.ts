import { isKeyMutation, type KeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf } from "../../data/field-expiry.ts";
import { EVICTED, FLUSH_EVENT, type KeyEvent, type KeyObserver } from "../../data/key-events.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import type { ExpiringKeys } from "../old-formats/expiring-keys.ts";
import type { GroupData } from "../state/group-data.ts";
import { isHidden } from "../state/hidden-keyspaces.ts";

/**
 * A callback that every replica calls with the mutations of each committed record, in log order. It runs just
 * before the mutations are applied, so `data` still has the old values. `isOwn` says whether this node
 * proposed the record. The mutations' bytes are valid only during the call.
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
 * Turns committed mutations into Redis keyspace events. The mutations also go to `expiring`, because a key
 * without a revision expires without a mutation, and `expiring` sends its `expired`
 * event.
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
      if (isHidden(mutation.keyspace)) continue;
      expiring.committed(mutation, revision === 0);
      const { shard, keyspace } = mutation;
      if (isKeyMutation(mutation)) {
        const key = new Uint8Array(mutation.key);
        if (isNew?.(mutation)) events.push({ shard, keyspace, key, name: "new", revision, isOwn });
        events.push({ shard, keyspace, key, name: mutation.event, revision, isOwn });
      } else if (mutation.kind === "clear")
        events.push({ shard, keyspace, key: NO_KEY, name: FLUSH_EVENT, revision, isOwn });
    }
    // Every replica reports the events, and subscribers recognize duplicates by their revision.
    if (revision > data.revision) observer.applied(data.shards, data.revision, revision, events);
  };
}

/**
 * Returns a function that tells whether a mutation creates its key. Call it for the mutations of one record,
 * in order.
 */
function newKeyDetector(data: Pick<GroupData, "get">, timeMs: number): (mutation: KeyMutation) => boolean {
  const exists = new Map<string, boolean>();
  return ({ kind, shard, keyspace, key }) => {
    if (kind !== "put" && kind !== "delete") return false;
    const name = nameOfBytes(key);
    const existed = exists.get(name);
    exists.set(name, kind === "put");
    if (kind === "delete") return false;
    if (existed !== undefined) return !existed;
    const isNew = (): boolean => {
      const entry = data.get(shard, keyspace, key);
      return entry === undefined || hasExpired(endOf(entry), timeMs);
    };
    return unlessDamaged(isNew) === true;
  };
}
