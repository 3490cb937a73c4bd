/** What the memory of a node's account is used for. The values are indexes into arrays of byte counts. */
export const USE = {
  /** The fixed cost of open connections. */
  connections: 0,
  /** Received bytes that are not parsed yet. */
  input: 1,
  /** Large requests that are arriving, and all requests in flight. */
  requests: 2,
  /** Replies that are expected, being assembled, or waiting for earlier replies. */
  replies: 3,
  /** Replies that clients have not read. */
  output: 4,
  /** Published messages and invalidations that clients have not read. */
  messages: 5,
  transactions: 6,
  subscriptions: 7,
  watchedKeys: 8,
  trackedKeys: 9,
  /** The state of long reads, such as SORT, a search or a backup, between two parts of their reply. */
  pausedReads: 10,
  /** Cached scripts and the positions of SCAN cursors. */
  scriptsAndCursors: 11,
  /** The queues to other nodes, and the requests that they have forwarded. */
  peers: 12,
  /** Requests that wait until their client reads, a blocking command ends, or their reply has memory. */
  readAhead: 13,
  /** What clients have set with CLIENT SETNAME and CLIENT SETINFO. */
  clientNames: 14,
  /** The part of the search indexes that exceeds the memory which no share has. */
  searchIndexes: 15,
} as const;

export type UseName = keyof typeof USE;
export type Use = (typeof USE)[UseName];
export const USE_NAMES = Object.keys(USE) as readonly UseName[];

/**
 * Whether the memory belongs to requests and their replies, and so returns once the client has read those.
 */
export function isWork(use: Use): boolean {
  return use >= USE.requests && use <= USE.messages;
}
