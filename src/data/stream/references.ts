/** Removes entries with regard to the consumer groups of their stream. A group refers to an entry until it has read and acknowledged it. */
import { Group } from "./group.ts";
import { compareIds, MAX_ID, type StreamId } from "./id.ts";
import type { Stream } from "./stream.ts";

export function isReferenced(groups: readonly Group[], id: StreamId): boolean {
  return groups.some((group) => compareIds(group.lastId, id) < 0 || group.pending.has(id));
}

/** Like `Stream.trim`, and the removed entries stop being pending. */
export function trimWithReferences(stream: Stream, count: number): void {
  const { entries, firstId } = stream;
  const lastId = entries.keyAt(stream.span.from + count - 1);
  for (const group of [...Group.all(stream)]) {
    const ids: StreamId[] = [];
    for (const cursor = group.pending.range(group.pending.between(firstId, lastId)); cursor.next(); )
      ids.push(group.pending.keyOf(cursor));
    for (const id of ids) if (entries.has(id)) group.acknowledge(id);
  }
  stream.trim(count);
}

/** Among the `examined` oldest entries, removes up to `count` that no group refers to. Returns their number. */
export function trimUnreferenced(stream: Stream, count: number, examined: number): number {
  const { entries } = stream;
  const { from } = stream.span;
  const groups = [...Group.all(stream)];
  const end = groups.reduce(
    (min, { lastId }) => Math.min(min, entries.after(lastId, 0).from - from),
    examined,
  );
  let [kept, removed] = [0, 0];
  while (removed < count && kept + removed < end) {
    // All entries before the next pending one are removed at once, so the work depends on the pending entries.
    const id = entries.keyAt(from + kept);
    let run = Math.min(count - removed, end - kept - removed);
    for (const { pending } of groups) {
      const next = pending.between(id, MAX_ID, 1);
      if (next.to > next.from) run = Math.min(run, entries.rankOf(pending.keyAt(next.from)) - from - kept);
    }
    if (run === 0) kept++;
    else stream.trim(run, kept);
    removed += run;
  }
  return removed;
}
