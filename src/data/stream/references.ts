/**
 * Removes entries with regard to the consumer groups of their stream. A group refers to an entry until it has
 * read and acknowledged it.
 */
import { nameOfBytes } from "../../lib/bytes.ts";
import type { Spans } from "../tree/spans.ts";
import { ConsumerGroup } from "./group.ts";
import { compareIds, MAX_ID, type StreamId } from "./id.ts";
import { IdCursor } from "./id-cursor.ts";
import type { Stream } from "./stream.ts";

/**
 * After this many consecutive entries that are pending in one group, trimming tries to skip as many again.
 */
const STREAK_MIN = 32;

/** Ids by their `nameOfBytes`. */
type IdsByName = Map<string, StreamId>;

/** The names of the ids to which no group refers. */
export function unreferencedAmong(stream: Stream, ids: readonly StreamId[]): ReadonlySet<string> {
  const ascending = ids.toSorted(compareIds);
  const left = byName(ids);
  for (const group of ConsumerGroup.all(stream)) {
    while (ascending.length > 0 && compareIds(group.lastId, ascending.at(-1)!) < 0)
      left.delete(nameOfBytes(ascending.pop()!));
    for (const id of pendingAmong(group, left)) left.delete(nameOfBytes(id));
    if (left.size === 0) break;
  }
  return new Set(left.keys());
}

/** Acknowledges the ids in all groups. Returns whether any was pending. */
export function removeReferences(stream: Stream, ids: readonly StreamId[]): boolean {
  const named = byName(ids);
  let hasRemoved = false;
  for (const group of [...ConsumerGroup.all(stream)])
    for (const id of pendingAmong(group, named)) hasRemoved = group.acknowledge(id);
  return hasRemoved;
}

function byName(ids: readonly StreamId[]): IdsByName {
  return new Map(ids.map((id) => [nameOfBytes(id), id]));
}

/** Costs the lesser of the group's pending entries and the number of ids. */
function pendingAmong({ pending }: ConsumerGroup, ids: IdsByName): StreamId[] {
  // Counting the pending entries takes two searches.
  const span = ids.size > 2 ? pending.all() : undefined;
  if (span === undefined || span.to - span.from > ids.size)
    return [...ids.values()].filter((id) => pending.has(id));
  const found: StreamId[] = [];
  for (const cursor = pending.range(span); cursor.next(); ) {
    const id = pending.keyOf(cursor);
    if (ids.has(nameOfBytes(id))) found.push(id);
  }
  return found;
}

/** Like `Stream.trim`, and the removed entries stop being pending. */
export function trimWithReferences(stream: Stream, count: number): void {
  const { entries, firstId } = stream;
  const lastId = entries.keyAt(stream.span.from + count - 1);
  for (const group of [...ConsumerGroup.all(stream)])
    group.acknowledgeBetween(firstId, lastId, deletedIds(group, firstId, lastId));
  stream.trim(count);
}

/** The names of the ids from `first` to `last` that are pending in the group, but whose entry was deleted. */
function deletedIds({ stream, pending }: ConsumerGroup, first: StreamId, last: StreamId): Set<string> {
  const names = new Set<string>();
  const cursor = new IdCursor(pending, pending.between(first, last));
  if (cursor.id === undefined) return names;
  for (const entry = new IdCursor(stream.entries, stream.span); cursor.id !== undefined; cursor.skip(1))
    if (!entry.seek(cursor.id)) names.add(nameOfBytes(cursor.id));
  return names;
}

/**
 * Among the `examined` oldest entries, removes up to `count` that no group refers to. Returns their number.
 */
export function trimUnreferenced(stream: Stream, count: number, examined: number): number {
  return stream.trimSpans(unreferencedSpans(stream, count, examined));
}

/** Merges the entries with the pending ids of all groups. */
function unreferencedSpans(stream: Stream, count: number, examined: number): Spans {
  const { entries, firstId } = stream;
  const { from } = stream.span;
  const groups: ConsumerGroup[] = [];
  for (const group of ConsumerGroup.all(stream)) {
    if (compareIds(group.lastId, firstId) < 0) return [];
    groups.push(group);
  }
  const readByAll = smallestOf(groups.map(({ lastId }) => lastId));
  const to = Math.min(from + examined, entries.after(readByAll, 0).from);
  const entry = new IdCursor(entries, { from, to });
  const cursors = groups
    .map(({ pending }) => new IdCursor(pending, pending.between(firstId, readByAll)))
    .filter(({ id }) => id !== undefined);
  const spans: number[] = [];
  for (let left = count; left > 0 && entry.id !== undefined; ) {
    const { id, rank } = entry;
    const holder = cursors.find((cursor) => cursor.seek(id));
    if (holder !== undefined) skipPending(entry, holder, stream.maxDeletedId);
    else {
      const nextIds = cursors.flatMap((cursor) => (cursor.id === undefined ? [] : [cursor.id]));
      if (nextIds.length === 0) entry.skip(to - rank);
      else entry.seek(smallestOf(nextIds));
      const length = Math.min(left, Math.min(entry.rank, to) - rank);
      spans.push(rank, rank + length);
      left -= length;
    }
  }
  return spans;
}

/**
 * Moves `entry` to the first entry that is not pending in the group of `pending`. Both begin at the same id.
 */
function skipPending(entry: IdCursor, pending: IdCursor, maxDeletedId: StreamId): void {
  for (let streak = 0; entry.id !== undefined && pending.seek(entry.id); ) {
    let count = 1;
    // Above the deleted ids, every pending id has an entry. If both cursors reach one id in as many steps,
    // all entries up to it are pending.
    if (streak >= STREAK_MIN && compareIds(entry.id, maxDeletedId) > 0) {
      const [entryId, pendingId] = [entry.peek(streak), pending.peek(streak)];
      if (entryId && pendingId && compareIds(entryId, pendingId) === 0) count = streak;
      else streak = 0;
    }
    entry.skip(count);
    pending.skip(count);
    streak += count;
  }
}

function smallestOf(ids: readonly StreamId[]): StreamId {
  return ids.reduce((smallest, id) => (compareIds(id, smallest) < 0 ? id : smallest), MAX_ID);
}
