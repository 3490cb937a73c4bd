/**
 * The kinds of faults, by their names on the command line. A change of their order changes the runs of all
 * seeds.
 */
export const FAULT_KINDS = [
  /** Raft and gossip messages are lost, duplicated or reordered, or the network is slow. */
  "loss",
  "duplicate",
  "reorder",
  "delay",
  /** Some nodes can't reach some others, in one direction or both, for up to a few seconds. */
  "partition",
  /** Nodes are cut off one after the other, and reconnected in another order. */
  "swizzle",
  /** Connections break, and one side may not notice. */
  "disconnect",
  /** One or more processes crash, between two disk operations or during one. */
  "crash",
  /** Like a crash, but the disk also loses what was not synced. */
  "powerloss",
  /** A node is down for several seconds, while the others go on. */
  "outage",
  /**
   * A fault hits a node just when it sends or receives an important message, such as a vote, or while it
   * deletes or installs data.
   */
  "triggered",
  /** A node is stopped in an orderly way, and started again. */
  "restart",
  /** A process pauses. Its network may stay away for longer. */
  "pause",
  /** A machine is suspended: its monotonic clock does not advance. */
  "suspend",
  /** A monotonic clock runs fast or slow. */
  "drift",
  /** A wall clock is set to another time, while a node runs or between two starts. */
  "jump",
  /** Far more requests arrive than the queues have room for. */
  "overload",
  /** Syncs take up to 300 ms. */
  "slowdisk",
  /** One sync fails. */
  "fsync",
  /** A disk has room for a few more kilobytes. */
  "diskfull",
  /** One bit of a file flips. */
  "bitflip",
  /** A block of a file is overwritten with a block that belongs elsewhere. */
  "misdirect",
  /** A node loses its disk and restarts with an empty one. */
  "diskloss",
  /** Nodes join, are drained and are removed, and replicas are added, promoted, demoted and removed. */
  "members",
  /** Leaders are told to transfer their leadership. */
  "transfer",
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

/** Faults after which a node may never start again. */
export const DAMAGING: readonly FaultKind[] = ["bitflip", "misdirect", "diskloss"];
