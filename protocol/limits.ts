/** All limits of the protocol. A test compares them with the table in `README.md`. */

/** Longest key. */
export const KEY_BYTES_MAX = 65_535;
/** Longest value that every cluster accepts. `step-limits.ts` raises this limit and the next ones. */
export const VALUE_BYTES_MAX = 8 * 1024 * 1024;
/** Longest string, hash value, list element or JSON document in any cluster. */
export const LARGE_VALUE_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Longest list of commands of a call or a query, and the most bytes that a step of a call may change and
 * answer. A step can store a value of the largest size and also publish or return it.
 */
export const STEP_BYTES_MAX = 17 * 1024 * 1024;
/** The most bytes that a `transaction` may change and answer. */
export const CALL_BYTES_MAX = 12 * 1024 * 1024;
/** Longest frame of a request that is no write, as its length field counts it. A batch must fit into one. */
export const CLIENT_FRAME_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Longest frame between the replicas of leaderless keyspaces. An append of a step of `STEP_BYTES_MAX` fits.
 */
export const PEER_FRAME_BYTES_MAX = 20 * 1024 * 1024;
/** Longest frame between nodes, and to a client. */
export const LARGE_FRAME_BYTES_MAX = 512 * 1024 * 1024;
/** Longest body of a peer's hello. It is small, since the sender is not known yet. */
export const HELLO_BYTES_MAX = 64 * 1024;
/** Longest body of a gossip message. */
export const GOSSIP_BODY_BYTES_MAX = 64 * 1024;
/** A gossip message names at most this many nodes that suspect a member. */
export const GOSSIP_SUSPECTORS_MAX = 8;
/** A scan's answer ends at this many entries, or when their keys and values reach this many bytes. */
export const SCAN_ENTRIES_MAX = 10_000;
export const SCAN_BYTES_MAX = 4 * 1024 * 1024;
/** Longest lease of a snapshot. */
export const SNAPSHOT_LEASE_MS_MAX = 600_000;
/** The maximum number of keys in one batch. */
export const BATCH_KEYS_MAX = 10_000;
/** The maximum number of comparisons of a transaction, and of operations in each of its two lists. */
export const TRANSACTION_ITEMS_MAX = 1024;
/** The maximum number of revisions that a comparison may list. */
export const REVISIONS_MAX = 64;
/** The maximum number of keys and prefixes in one request for changes. */
export const WATCH_FILTERS_MAX = 128;
/** The maximum number of keyspaces at one time, and the highest keyspace id. */
export const KEYSPACES_MAX = 1024;
export const KEYSPACE_ID_MAX = 2 ** 32 - 1;
/** Redis protocol: most arguments of a command, and the longest inline command. */
export const RESP_ARGUMENTS_MAX = 1024 * 1024;
export const RESP_INLINE_BYTES_MAX = 64 * 1024;
/** Number of slots, as in Redis Cluster. */
export const SLOTS = 16_384;
/** The maximum number of shards of a cluster. */
export const SHARDS_MAX = 1024;
/** The maximum number of voters of a shard, and of learners. */
export const REPLICAS_MAX = 16;
