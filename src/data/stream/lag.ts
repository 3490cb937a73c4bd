/**
 * How far a consumer group is behind. A group counts the entries that it has passed, out of all that were
 * ever added. Deleted entries ahead of it make the count unreliable. The tree could count the remaining
 * entries exactly, but programs expect the figures of Redis.
 */
import { type ConsumerGroup, UNKNOWN } from "./group.ts";
import { compareIds, MIN_ID, type StreamId } from "./id.ts";
import type { Stream } from "./stream.ts";

/** `undefined`: it cannot be determined. */
export function lagOf(group: ConsumerGroup): number | undefined {
  const { stream, lastId } = group;
  if (stream.length === 0) return 0;
  if (compareIds(lastId, stream.firstId) < 0 && !hasGaps(stream)) return stream.length;
  const read = isCountable(group) ? group.entriesRead : positionOf(stream, lastId);
  return read === UNKNOWN ? undefined : stream.entriesAdded - read;
}

/** Moves a group to the next entry. The caller must save the group. */
export function advance(group: ConsumerGroup, id: StreamId): void {
  if (isCountable(group) && compareIds(group.lastId, group.stream.firstId) >= 0)
    group.entriesRead = Math.min(group.entriesRead + 1, Number.MAX_SAFE_INTEGER);
  else group.entriesRead = positionOf(group.stream, id);
  group.lastId = id;
}

function isCountable({ stream, entriesRead, lastId }: ConsumerGroup): boolean {
  return entriesRead !== UNKNOWN && (compareIds(lastId, stream.maxDeletedId) > 0 || !hasGaps(stream));
}

/** Whether an entry after the first one was deleted. */
function hasGaps(stream: Stream): boolean {
  const { length, maxDeletedId } = stream;
  return length > 0 && compareIds(maxDeletedId, MIN_ID) > 0 && compareIds(maxDeletedId, stream.firstId) >= 0;
}

/** The number of entries that were added up to `id`. It is known only at both ends of the stream. */
function positionOf(stream: Stream, id: StreamId): number {
  const { length, entriesAdded } = stream;
  const toLast = compareIds(id, stream.lastId);
  if (toLast > 0) return UNKNOWN;
  if (toLast === 0 || length === 0) return entriesAdded;
  const toFirst = compareIds(id, stream.firstId);
  return toFirst > 0 || hasGaps(stream) ? UNKNOWN : entriesAdded - length + (toFirst === 0 ? 1 : 0);
}
