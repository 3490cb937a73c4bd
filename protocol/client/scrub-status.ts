/** What a node reports about its scrub, which verifies the checksums of all its files. */
import { list, number, optional, type RecordOf, record } from "../schema.ts";

export interface CompletedScrub extends RecordOf<typeof completed> {}
const completed = {
  /** A node numbers its passes in ascending order. */
  number,
  /** In milliseconds since the epoch. */
  endedMs: number,
  /** Includes the files that the node has replaced since. */
  damagedFiles: number,
  /** The files that the pass skipped after an error that does not mean damage, such as a denied access. */
  uncheckedFiles: number,
  /** The number of shards for which this node has compared all replicas. Other nodes compare other shards. */
  comparedShards: number,
  /** The shards whose replicas differ, without a majority for any of them. */
  disputedShards: list(number),
};

export interface RunningScrub extends RecordOf<typeof running> {}
const running = {
  number,
  checkedBytes: number,
  totalBytes: number,
  /** Present once the files are checked: the number of shards whose replicas the node has yet to compare. */
  shardsLeft: optional(number),
};

export interface ScrubStatus extends RecordOf<typeof scrub> {}
const scrub = {
  /** The time between two passes, or 0 if the node scrubs only on request. */
  intervalMs: number,
  last: optional(record<CompletedScrub>(completed)),
  running: optional(record<RunningScrub>(running)),
};
export const scrubStatusSchema = record<ScrubStatus>(scrub);
