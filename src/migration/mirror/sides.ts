/** What each direction of a mirror provides. */
import type { RdbVersion } from "../../redis/rdb/value-writer.ts";
import type { Words } from "../import/follow/units.ts";
import type { Job } from "../job.ts";
import type { MirrorBacklog } from "./backlog.ts";
import type { Store } from "./store.ts";

/**
 * Connects to both stores. From then on, the feed lists each change of the source in `backlog`. The signal of
 * `job` ends all that the sides have started.
 */
export type OpenSides = (job: Job, backlog: MirrorBacklog, resources: DisposableStack) => Promise<Sides>;

export interface Sides {
  readonly source: Store;
  readonly feed: Feed;
  readonly target: Store;
  readonly writer: Writer;
  /** Copies the definitions of search indexes, or reports that they are left out. */
  copyIndexes(): Promise<void>;
}

export interface Feed {
  /**
   * Resolves when the backlog lists all changes that the source had made at the call. Throws if some may be
   * lost. `isFinal`: the result decides whether the copy is complete.
   */
  catchUp(isFinal: boolean): Promise<void>;
  /**
   * Yields the keys that may differ from `target`, of a type that the feed has put into
   * `MirrorBacklog.scans`.
   */
  keysOfType?(database: number, type: string, target: Store): AsyncIterable<Words>;
}

/** All methods throw if the mirror has lost its right to write. */
export interface Writer {
  /** The newest version of payloads that the target is known to read. */
  readonly payloadVersion: RdbVersion;
  /** Returns the error of each write that the target has refused. Such a write may be applied in part. */
  write(database: number, writes: readonly KeyWrite[]): Promise<(string | undefined)[]>;
  /** Runs a FUNCTION command, and returns its error. */
  changeFunctions(command: Words): Promise<string | undefined>;
  /** Throws if the target may have lost keys, or other clients have written to it. */
  verify(): Promise<void>;
}

export interface KeyWrite {
  readonly key: Uint8Array;
  readonly commands: readonly Words[];
}
