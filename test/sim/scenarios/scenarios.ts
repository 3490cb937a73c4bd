/** What a run can be about, by the names of the command line. */
export const SCENARIOS = [
  /** A mix of everything. Most runs are like this. */
  "any",
  /** Nodes are drained and undrained in quick succession, so replicas leave nodes and return. */
  "churn",
  /**
   * A replica returns to a node while another member of its group is down. The two then meet with an old
   * configuration.
   */
  "rejoin",
  /** A founder loses its disk before all founders have met. */
  "bootstrap",
  /** Snapshots are streamed all the time, and interrupted. */
  "snapshots",
  /** Leaders change faster than they replicate their entries (figure 8 of the Raft paper). */
  "figure-8",
  /**
   * Leaders lose their leadership, or must keep it, while clients read by their leases. Few other faults
   * happen.
   */
  "leader-loss",
  /** A majority is healthy all the time, whatever happens to the rest: every client must be served soon. */
  "availability",
  /**
   * One wall clock after the other is wrong, but one at a time. Keys and sessions must expire in time all the
   * same.
   */
  "wrong-clock",
  /**
   * Leaderless keyspaces without repairs, on nodes that can't always reach each other: each write must reach
   * all replicas by itself.
   */
  "hints",
  /**
   * A replaced node gets its shards back before it learns that it had lost them. Deleted leaderless keys must
   * stay deleted.
   */
  "late-return",
  /** A majority loses its disks for good, and an operator recovers the cluster from the rest. */
  "lost-majority",
  /**
   * A short run in which groups split, with faults and moves at the steps of each split. It fails unless a
   * group splits.
   */
  "splits",
  /**
   * Like `splits`, with transactions across groups, skewed clocks, and faults between their locks, commits
   * and finishes.
   */
  "transactions",
  /**
   * Watchers follow conditional transactions, flushes and expiry in small pages, and resume from any token,
   * while groups split.
   */
  "watch",
  /** The same writes are backed up, and restored into new clusters. */
  "backup",
  /**
   * With writes in flight, requests are repeated, a leader is deposed and returns, one leads from a snapshot,
   * and all lose power.
   */
  "writes",
  /**
   * Only producers and blocked workers run, with and without redelivery. The network records which replies
   * reach their sockets.
   */
  "queues",
  /** Clients send slowly, read late or leave, on healthy nodes with tiny windows and little memory. */
  "gates",
] as const;

/**
 * In the scenarios `splits`, `transactions` and `queues`, the cluster has data by this time, and splits and
 * faults begin.
 */
export const SPLITS_FROM_MS = 900;

export type Scenario = (typeof SCENARIOS)[number];
