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

/**
 * Finds the groups that refer to the ids of one command. Each group costs the lesser of its pending entries
 * and the number of ids.
 */
export class References {
  readonly #readByAll: StreamId;
  /** The groups with few pending entries, by the ids of these. */
  readonly #indexed = new Map<string, ConsumerGroup[]>();
  readonly #others: ConsumerGroup[] = [];

  /** No entry may become pending afterwards. */
  constructor(stream: Stream, idCount: number) {
    const groups = [...ConsumerGroup.all(stream)];
    this.#readByAll = smallestOf(groups.map(({ lastId }) => lastId));
    for (const group of groups) {
      const span = group.pending.all();
      if (span.to - span.from > idCount) this.#others.push(group);
      else
        for (const cursor = group.pending.range(span); cursor.next(); ) {
          const name = nameOfBytes(group.pending.keyOf(cursor));
          if (!this.#indexed.has(name)) this.#indexed.set(name, []);
          this.#indexed.get(name)!.push(group);
        }
    }
  }

  has(id: StreamId): boolean {
    return compareIds(this.#readByAll, id) < 0 || this.candidates(id).some(({ pending }) => pending.has(id));
  }

  /** Includes every group in which `id` is pending. */
  candidates(id: StreamId): readonly ConsumerGroup[] {
    return this.#indexed.get(nameOfBytes(id))?.concat(this.#others) ?? this.#others;
  }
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
  const groups = [...ConsumerGroup.all(stream)];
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
