/** The content of the import marks, and what the marks of all shards say together. */

import type { OmissionKind } from "../../items.ts";
import { JobError } from "../../job.ts";
import type { AppliedRange } from "./applied-ranges.ts";
import type { InexactType } from "./inexact-types.ts";
import type { StreamPosition } from "./unit-reader.ts";

export interface Position extends StreamPosition {
  readonly replicationId: string;
}

/**
 * A reason to check the copy at the cut-over:
 *
 * - `foreignWrites`: the cluster has accepted the writes of other clients at some time.
 * - `hiddenChanges`: the source has run a command whose changes it may not propagate.
 * - `groups`: the copy has streams, whose consumer groups the source does not propagate exactly.
 * - `deadlines`: the stream has not told all deadlines exactly.
 * - an `InexactType`: the keys of that type may differ from those of the source.
 */
export type Doubt = "foreignWrites" | "hiddenChanges" | "groups" | "deadlines" | InexactType;

export interface CopyState {
  /** Identifies the copy. Each snapshot begins a new one. */
  readonly copy: number;
  /** `mirroring`: the copy follows keyspace notifications. It has no positions. */
  readonly phase: "loading" | "following" | "mirroring" | "complete";
  /** The address of a mirror's source. */
  readonly source?: string;
  /** The `run_id` of each primary of a mirror's source. */
  readonly runIds?: string;
  /** Changes when hash slots of the source move. */
  readonly layout: string;
  readonly savedMs: number;
  /** The ids of the databases that the copy uses, except database 0. Missing from marks of version 0.4.0. */
  readonly keyspaces?: readonly number[];
  /** The result of `encodeFilterDefaults` when the copy began. Missing from marks before version 0.6.0. */
  readonly filterDefaults?: string;
  /** Whether a run has reported an omission of the kind `altered`. Missing before version 0.6.0. */
  readonly mayDiffer?: boolean;
  /** The other kinds of omissions that the runs have reported. */
  readonly omitted?: readonly OmissionKind[];
  readonly doubts?: readonly Doubt[];
  /** The aliases of search indexes that the stream has named. Redis cannot list its aliases. */
  readonly aliases?: readonly string[];
  /** See `Exclusions.fingerprint`. */
  readonly exclusions?: string | undefined;
  /** By primary: all writes before this position are applied. */
  readonly positions: readonly Position[];
}

export interface Mark {
  readonly state: CopyState;
  /** The writes that were applied together with this shard's mark. */
  readonly applied: readonly AppliedRange[];
}

/** `broken`: a shard was flushed, or a run ended while it replaced the marks. */
export type FoundCopy = Mark | "none" | "broken";

const FORMAT = 2;

/** The text of a mark after its version. */
export function encodeMark({ state, applied }: Mark): string {
  return JSON.stringify([FORMAT, state, applied]);
}

export function decodeMark(text: string): Mark {
  if (!text.startsWith(`[${FORMAT},`))
    throw new JobError(
      "BAD_INPUT",
      "the cluster holds an unfinished import of another version of Flotilla; continue it with that version",
    );
  const [, state, applied] = JSON.parse(text) as [number, CopyState, AppliedRange[]];
  return { state, applied };
}

/** `marks`: by shard. */
export function copyOf(marks: readonly (Mark | undefined)[]): FoundCopy {
  const present = marks
    .filter((mark) => mark !== undefined)
    .sort((a, b) => b.state.savedMs - a.state.savedMs);
  const [latest] = present;
  if (latest === undefined) return "none";
  if (marks[0]?.state.phase === "complete") return marks[0];
  if (present.length < marks.length || present.some(({ state }) => state.copy !== latest.state.copy))
    return "broken";
  const following = present.map(({ state }) => state).filter(({ phase }) => phase === "following");
  if (following.length === 0) return latest;
  const positions = following[0]!.positions.map((_, primary) =>
    following.map((state) => state.positions[primary]!).reduce((a, b) => (b.offset > a.offset ? b : a)),
  );
  const applied = present.flatMap((mark) => beyond(positions, mark.applied));
  return { state: { ...following[0]!, positions }, applied };
}

/** The ranges that the positions do not cover. */
export function beyond(positions: readonly Position[], applied: readonly AppliedRange[]): AppliedRange[] {
  return applied.filter(
    ([primary, , lastId]) => lastId >= (positions[primary]?.offset ?? Number.POSITIVE_INFINITY),
  );
}
