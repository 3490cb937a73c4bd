import type { Field, Source } from "./definition.ts";
import type { Selection } from "./selection.ts";

/** The part of a command that the leader of each group executes. */
export interface Task extends Selection {
  /**
   * How many of the first hits are wanted. With `undefined`, all are, in no particular order, and the leader
   * produces them only as they are read.
   */
  readonly count: number | undefined;
  /** Without a field, hits are ordered by their scores. */
  readonly sortField: Field | undefined;
  readonly isDescending: boolean;
  readonly needsScores: boolean;
  /** The values to return for each hit, and whether the document's other content follows them. */
  readonly outputs: readonly Output[];
  readonly outputsAll: boolean;
}

export interface Output {
  readonly name: string;
  readonly source: Source;
}
