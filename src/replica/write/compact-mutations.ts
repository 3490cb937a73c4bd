import type { ShardId } from "../../../protocol/ids.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { SPLICE_BYTES } from "../../data/tree/page.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { isHidden } from "../state/hidden-keyspaces.ts";

/** The maximum number of bytes that a page mutation takes in the log, not counting the page's contents. */
const PAGE_MUTATION_BYTES = 32;

/**
 * Replaces each mutation that a later put or delete of the same key overwrites with a `notify`, which keeps
 * only the event. For example, `put k 1, put k 2` becomes `notify k, put k 2`.
 */
export function compactMutations(mutations: readonly Mutation[]): readonly Mutation[] {
  const kept = [...mutations];
  /** By key: the index of its last put or delete. */
  const overwriting = new Map<string, number>();
  /** By shard: the index of the first `clear` after the mutation that the loop has reached. */
  const clears = new Map<ShardId, number>();
  for (let i = kept.length - 1; i >= 0; i--) {
    const mutation = kept[i]!;
    if (mutation.kind === "clear") clears.set(mutation.shard, i);
    if (!isKeyMutation(mutation) || isHidden(mutation.keyspace)) continue;
    const { kind, shard, keyspace, key, event } = mutation;
    const name = nameOfBytes(key);
    const last = overwriting.get(name);
    if (last === undefined) {
      if (kind === "put" || kind === "delete") overwriting.set(name, i);
      continue;
    }
    kept[i] = { kind: "notify", shard, keyspace, key, event };
    // The dropped mutation would have removed the key's old deadline (`indexedDeadline`) from the expiry
    // index. Pass that job on to the mutation that overwrites it. A `clear` between the two mutations empties
    // the index anyway.
    if ("indexedDeadline" in mutation && last < (clears.get(shard) ?? kept.length))
      kept[last] = { ...kept[last], indexedDeadline: mutation.indexedDeadline } as Mutation;
  }
  return kept;
}

/** The number of bytes that a mutation counts toward the size limit of a transaction. */
export function loggedBytesOf(mutation: Mutation): number {
  switch (mutation.kind) {
    case "put":
    case "splice":
      return mutation.key.length + mutation.value.length;
    case "putPage":
      return PAGE_MUTATION_BYTES + mutation.value.length;
    case "editPage":
      return mutation.splices.reduce(
        (sum, { value }) => sum + SPLICE_BYTES + value.length,
        PAGE_MUTATION_BYTES,
      );
    case "clear":
      return 0;
    default:
      return isKeyMutation(mutation) ? mutation.key.length : PAGE_MUTATION_BYTES;
  }
}
