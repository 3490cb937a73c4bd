/** What a node reports about damage on its disk. */
import { boolean, list, number, optional, type RecordOf, record, text } from "../schema.ts";

export interface DamageFinding extends RecordOf<typeof finding> {}
const finding = {
  /** The folder in the data directory: `engine`, `quorum` or `raft-log`. */
  store: text,
  /** The name of the file in that folder. Empty if the finding concerns no single file. */
  file: text,
  what: text,
  /** When the node found it, in milliseconds since the epoch. */
  timeMs: number,
  /**
   * Present if no file is damaged, but the data of these shards differs from that of the majority. Only an
   * operator starts a rebuild for such a finding.
   */
  differingShards: optional(list(number)),
};
export const damageFindingSchema = record<DamageFinding>(finding);

/** A disk error that has ended the node's process. */
export interface DiskFailure extends RecordOf<typeof failure> {}
const failure = { message: text, timeMs: number };
export const diskFailureSchema = record<DiskFailure>(failure);

export interface RebuildStatus extends RecordOf<typeof rebuild> {}
const rebuild = {
  /** Whether the node has set its files aside, and copies the data from other nodes. */
  isRunning: boolean,
  /** The number of groups whose data the node lacks. */
  groupsLeft: number,
  /**
   * Why the rebuild cannot begin or continue now, as a sentence that includes the remedy, if there is one.
   */
  obstacle: optional(text),
  /** Whether the obstacle remains until an operator acts. */
  needsOperator: optional(boolean),
};

export interface DamageStatus extends RecordOf<typeof damage> {}
const damage = {
  /** The damage that no rebuild or repair has removed yet. */
  findings: list(damageFindingSchema),
  rebuild: optional(record<RebuildStatus>(rebuild)),
  /** The folders in which rebuilds have kept old files, because these may hold the last copy of some data. */
  lostFolders: optional(list(text)),
  /** Present until an operator clears it. */
  failure: optional(diskFailureSchema),
};
export const damageStatusSchema = record<DamageStatus>(damage);
