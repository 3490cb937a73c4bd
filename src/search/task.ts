import type { LeaderPlan } from "./aggregate/steps.ts";
import { type Definition, type Field, type Source, sourceOf } from "./definition.ts";
import type { Highlight } from "./highlight.ts";
import type { Selection } from "./selection.ts";
import type { Distance } from "./vector/neighbors.ts";
import type { Words } from "./words.ts";

/** The part of a command that the leader of each group executes. */
export interface Task extends Selection {
  /**
   * How many of the first hits are wanted. With `undefined`, all are, in no particular order, and the leader
   * produces them only as they are read.
   */
  readonly count: number | undefined;
  /**
   * Without it, hits are ordered by their scores. With `nearest`, the leader orders them by their distance
   * instead, and only reports this value as `Hit.finalValue`.
   */
  readonly order: Field | Distance | undefined;
  readonly isDescending: boolean;
  readonly needsScores: boolean;
  /** The values to return for each hit, and whether the document's other content follows them. */
  readonly outputs: readonly Output[];
  readonly outputsAll: boolean;
  /** A field of a hash that `outputsAll` leaves out. */
  readonly hiddenName?: string | undefined;
  /** Whether `outputsAll` has a hash's own field of the same name as an output that has no value. */
  readonly showsShadowed?: boolean;
  readonly highlight?: Highlight | undefined;
  /** If set, the key of each hit is a tag of this field, and no document. */
  readonly tagField?: Field;
  /** The steps of an aggregation that reduce the matches before they are sent. Only without a `count`. */
  readonly plan?: LeaderPlan | undefined;
}

export interface Output {
  readonly name: string;
  readonly source: Source | Field | Distance;
}

/**
 * Parses `identifier [AS name] ...`. An identifier is a distance, a field of the index, any field of a hash,
 * or a path of a JSON document. Otherwise it has no source.
 */
export function* parseOutputs(
  words: Words,
  { fieldsByName, type }: Definition,
  { distances }: Selection,
  normalize = (identifier: string): string => identifier,
): Iterable<{
  readonly identifier: string;
  readonly name: string;
  readonly source: Output["source"] | undefined;
}> {
  while (!words.isDone) {
    const identifier = normalize(words.next());
    const name = words.take("AS") ? words.next() : identifier;
    const known = distances.get(identifier) ?? fieldsByName.get(identifier);
    const isReadable = type === "hash" || identifier.startsWith("$");
    yield {
      identifier,
      name,
      source: known ?? (isReadable ? sourceOf(identifier, type) : undefined),
    };
  }
}

/** The source as dialect 3 returns it. */
export function withAllValues(source: Output["source"]): Output["source"] {
  return "vector" in source ? source : { ...source, selectsAll: true };
}
