/**
 * Calls with many keys. The keys belong to many shards, so each call sends many requests at once, each to the
 * leader of its shard. The requests to one node are sent together. Only an atomic batch is not divided.
 */
import { BATCH_KEYS_MAX } from "../../protocol/limits.ts";
import { type Consistency, type KeyValue, NO_SESSION } from "../../protocol/messages.ts";
import { shardOfSlot } from "../../protocol/slots.ts";
import { BOOLEAN, VALUE } from "./answers.ts";
import { FlotillaError } from "./errors.ts";
import type { KeyRunner } from "./keyspace-runner.ts";
import type { Route } from "./pending-request.ts";

/**
 * The maximum number of bytes of keys and values in one batch, well below the limit of a frame. A single
 * larger entry is allowed.
 */
const PART_BYTES = 4 * 1024 * 1024;

/** The values of `keys`, in the same order. Each key is read by its own request. */
export function getMany(
  runner: KeyRunner,
  keys: readonly Uint8Array[],
  consistency: Consistency,
): Promise<(Uint8Array | undefined)[]> {
  return Promise.all(
    keys.map((key) =>
      runner
        .run({ kind: "get", key, consistency }, VALUE, { slot: runner.slotOf(key) })
        .catch(skipCollection),
    ),
  );
}

/** As in Redis' MGET, a collection counts as missing. */
function skipCollection(error: FlotillaError): undefined {
  if (error.code !== "WRONG_TYPE") throw error;
  return undefined;
}

/** Deletes `keys`, and returns how many existed. A key that occurs twice counts once. */
export async function deleteMany(runner: KeyRunner, keys: readonly Uint8Array[]): Promise<number> {
  // In a leaderless keyspace, two concurrent deletions of one key may both find it.
  const distinct = new Map(keys.map((key) => [Buffer.from(key).toString("latin1"), key]));
  const results = await Promise.allSettled(
    Array.from(distinct.values(), (key) =>
      runner.run({ kind: "delete", stamp: NO_SESSION, key }, BOOLEAN, { slot: runner.slotOf(key) }),
    ),
  );
  throwFirst(results, "key", "deleted");
  return results.filter((result) => result.status === "fulfilled" && result.value).length;
}

/**
 * Divides entries by shard, since a batch over several shards could need the
 * coordinator. The order within a shard stays.
 */
export function byShard(
  entries: readonly KeyValue[],
  runner: Pick<KeyRunner, "shards" | "slotOf">,
): KeyValue[][] {
  const groups = new Map<number, KeyValue[]>();
  for (const entry of entries) {
    const shard = shardOfSlot(runner.slotOf(entry.key), runner.shards);
    const group = groups.get(shard);
    if (group === undefined) groups.set(shard, [entry]);
    else group.push(entry);
  }
  return [...groups.values()];
}

/** Writes all `entries`, with as few batches for each shard as the limits allow. */
export async function putMany(runner: KeyRunner, entries: readonly KeyValue[]): Promise<void> {
  const results = await Promise.allSettled(
    byShard(entries, runner).map(async (group) => {
      // One after the other: if a key occurs twice, the last value must win.
      for (const part of partsOf(group)) await putBatch(runner, part);
    }),
  );
  throwFirst(results, "shard", "written in full");
}

/** Writes all `entries` or none. They must fit into one request, and without `mayCross` into one shard. */
export function putBatch(
  runner: KeyRunner,
  entries: readonly KeyValue[],
  mayCross = false,
): Promise<boolean> {
  const route = mayCross ? atomicRoute(runner, entries) : { slot: runner.slotOf(entries[0]!.key) };
  return runner.run({ kind: "batch", stamp: NO_SESSION, entries }, BOOLEAN, route);
}

/** The route of an atomic request. Within a group, it uses the session of the first key. */
export function atomicRoute(runner: KeyRunner, items: readonly { readonly key: Uint8Array }[]): Route {
  const slots = items.map(({ key }) => runner.slotOf(key));
  const lowest = slots.reduce((a, b) => Math.min(a, b));
  const highest = slots.reduce((a, b) => Math.max(a, b));
  return { slot: slots[0]!, span: [lowest, highest] };
}

/** Throws the first error of several requests, with the number of those that succeeded. */
export function throwFirst(
  results: readonly PromiseSettledResult<unknown>[],
  what: string,
  done: string,
): void {
  const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
  const [error] = errors as FlotillaError[];
  if (error === undefined) return;
  if (results.length === 1) throw error;
  const count = results.length - errors.length;
  const isUnknown = count > 0 || errors.some(({ outcome }) => outcome === "unknown");
  throw new FlotillaError(
    error.code,
    `${count} of ${results.length} ${what}s ${count === 1 ? "is" : "are"} ${done}, then: ${error.message}`,
    isUnknown ? "unknown" : "notDone",
    { cause: error },
  );
}

function* partsOf(group: readonly KeyValue[]): Generator<readonly KeyValue[]> {
  let from = 0;
  let bytes = 0;
  for (const [i, { key, value }] of group.entries()) {
    if (i > from && (i - from === BATCH_KEYS_MAX || bytes + key.length + value.length > PART_BYTES)) {
      yield group.slice(from, i);
      from = i;
      bytes = 0;
    }
    bytes += key.length + value.length;
  }
  if (from < group.length) yield group.slice(from);
}
