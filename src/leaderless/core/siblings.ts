/**
 * Keys that keep concurrent values, called siblings (Dynamo §4.4). A client reads all siblings together with
 * a context, which is a version vector (`version.ts`) of the writes that it has seen. It passes the context
 * to its next write, which replaces exactly the values that the context covers. An empty context replaces
 * nothing. `changes.ts` chooses the context of a write that has none.
 *
 * For example, two clients read `apple` with the context [n1: 1]. One writes `milk` through n1, and the other
 * writes `pear` through n2. Each write replaces `apple`, but neither context covers the other write, so a
 * merge keeps both `milk` and `pear`.
 */
import type { Sibling, SiblingsRecord } from "./record.ts";
import {
  type Actor,
  compareDots,
  covers,
  join,
  NO_TIMESTAMP,
  type Timestamp,
  type VersionVector,
} from "./version.ts";

export const NO_SIBLINGS: SiblingsRecord = { kind: "siblings", latest: NO_TIMESTAMP, seen: [], values: [] };

/** The record after a client that has seen `context` writes the sibling `written`. */
export function putSibling(record: SiblingsRecord, context: VersionVector, written: Sibling): SiblingsRecord {
  const { actor, timestamp } = written;
  return {
    kind: "siblings",
    latest: later(record.latest, timestamp),
    seen: join(join(record.seen, context), [{ actor, timestamp }]),
    values: [...record.values.filter((value) => !covers(context, value)), written].sort(compareDots),
  };
}

/** Deletes the values that the client has seen, according to its `context`. All other values stay. */
export function deleteSiblings(
  record: SiblingsRecord,
  context: VersionVector,
  actor: Actor,
  timestamp: Timestamp,
): SiblingsRecord {
  return {
    kind: "siblings",
    latest: later(record.latest, timestamp),
    seen: join(join(record.seen, context), [{ actor, timestamp }]),
    values: record.values.filter((value) => !covers(context, value)),
  };
}

/**
 * Merges the records of two replicas. A value stays if both records have it, or if the other record has not
 * seen it yet. If the other record has seen the value and no longer has it, a later write or deletion has
 * replaced it there.
 */
export function mergeSiblings(a: SiblingsRecord, b: SiblingsRecord): SiblingsRecord {
  const onlyA = a.values.filter((value) => !has(b, value) && !covers(b.seen, value));
  const fromB = b.values.filter((value) => has(a, value) || !covers(a.seen, value));
  return {
    kind: "siblings",
    latest: later(a.latest, b.latest),
    seen: join(a.seen, b.seen),
    values: [...onlyA, ...fromB].sort(compareDots),
  };
}

function has(record: SiblingsRecord, { actor, timestamp }: Sibling): boolean {
  return record.values.some((value) => value.actor === actor && value.timestamp === timestamp);
}

function later(a: Timestamp, b: Timestamp): Timestamp {
  return a > b ? a : b;
}
