/** Requests that read and write keys. `messages.ts` has the unions of all requests and responses. */

import type { KeyspaceId, ShardId } from "../ids.ts";
import type { CollectionType } from "../key-types.ts";
import type { RequestContext } from "./request-context.ts";

/**
 * `linearizable`: reads the latest acknowledged write (ReadIndex, Raft thesis §6.4). `stale`: reads what the
 * node's replica has applied, which is a prefix of the history, and says how old that is. `lease`: like
 * `linearizable`, but the leader relies on its clock instead of asking a majority (thesis §6.4.1), if the
 * cluster was started with a bound on clock drift.
 */
export type RaftConsistency = "linearizable" | "stale" | "lease";

/** How many replicas of a leaderless keyspace answer a request: one, a majority, all, or a number of them. */
export type QuorumLevel = "one" | "quorum" | "all" | number;

/**
 * In a leaderless keyspace `stale` means `one`, and the other words of Raft mean the keyspace's default. In a
 * keyspace of the mode `raft` a `QuorumLevel` means `linearizable`.
 */
export type Consistency = RaftConsistency | QuorumLevel;

/**
 * Makes a write happen once, however often it is sent (Raft thesis §6.3). `session`: the answer to
 * `openSession` of the same shard, 0 for none. `sequence`: the number of the write in its session, from 1.
 * `acknowledgedBelow`: the client has received the answers to all lower sequences, so the shard may forget
 * their results.
 */
export interface SessionStamp {
  readonly session: number;
  readonly sequence: number;
  readonly acknowledgedBelow: number;
}

export const NO_SESSION: SessionStamp = { session: 0, sequence: 0, acknowledgedBelow: 0 };

/** A request on keys. */
export interface InKeyspace extends RequestContext {
  /** The keyspace of the keys; `undefined`: `default`. */
  readonly keyspace?: KeyspaceId | undefined;
  /** For writes to leaderless keyspaces. */
  readonly quorum?: QuorumWrite | undefined;
}

export interface QuorumWrite {
  /** How many replicas have to acknowledge the write; `undefined`: as many as the keyspace says. */
  readonly level: QuorumLevel | undefined;
  /**
   * What the client has read of the key: the `context` of the answer. The write replaces that and leaves
   * concurrent values.
   */
  readonly context: Uint8Array | undefined;
}

/** When a put takes effect. */
export type PutCondition = "always" | "ifAbsent" | "ifPresent";

export interface Put extends InKeyspace {
  readonly kind: "put";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly condition: PutCondition;
}

/**
 * How a write changes the key's deadline, the time at which the key expires. `clear`: removes it; `keep`:
 * leaves it; `after`: sets it to this many milliseconds after the write, by the clock of the shard's log;
 * `at`: sets it to this many milliseconds after the Unix epoch. A deadline that is not in the future deletes
 * the key.
 */
export type Expiry = "clear" | "keep" | "after" | "at";

/** A put with all options. `put` takes fewer bytes, and clears the deadline. */
export interface PutWith extends InKeyspace {
  readonly kind: "putWith";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly condition: PutCondition;
  readonly expiry: Expiry;
  /** 0 for `clear` and `keep`. */
  readonly expiryMs: number;
  /** Answer with the old value, whether the put took effect or not. */
  readonly answersOld: boolean;
}

/** `expire` takes effect only if all conditions hold that are `true` here. */
export interface DeadlineCondition {
  /** The key has no deadline. */
  readonly ifNone: boolean;
  /** The key has a deadline. */
  readonly ifSome: boolean;
  /** The new deadline is later than the old one. No deadline counts as the latest. */
  readonly ifLater: boolean;
  /** The new deadline is earlier than the old one. */
  readonly ifEarlier: boolean;
}

export const ANY_DEADLINE: DeadlineCondition = {
  ifNone: false,
  ifSome: false,
  ifLater: false,
  ifEarlier: false,
};

/** Sets or clears the deadline of an existing key. */
export interface Expire extends InKeyspace {
  readonly kind: "expire";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly expiry: Exclude<Expiry, "keep">;
  readonly expiryMs: number;
  readonly condition: DeadlineCondition;
  /** Answer with the key's value. */
  readonly answersOld: boolean;
}

export interface Delete extends InKeyspace {
  readonly kind: "delete";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
}

/** Adds `delta` to the key's value, a decimal integer of 64 bits. A missing key counts as 0. */
export interface Increment extends InKeyspace {
  readonly kind: "increment";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly delta: bigint;
}

/** Sets `value` if the key's value is `expected`. `undefined` stands for a missing key in both. */
export interface CompareAndSet extends InKeyspace {
  readonly kind: "compareAndSet";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly expected: Uint8Array | undefined;
  readonly value: Uint8Array | undefined;
}

/**
 * Several puts that happen together or not at all. There is at least one, and the first key determines the
 * leader and the session.
 */
export interface Batch extends InKeyspace {
  readonly kind: "batch";
  readonly stamp: SessionStamp;
  readonly entries: readonly KeyValue[];
}

/** Deletes all keys of the keyspace in one shard. */
export interface Clear extends InKeyspace {
  readonly kind: "clear";
  readonly stamp: SessionStamp;
  readonly shard: ShardId;
}

/**
 * Redis commands that the leader of the key's shard runs one after the other, as one entry of the shard's
 * log. The response is a value that holds their replies. Nodes send this to each other.
 */
export interface Call extends InKeyspace {
  readonly kind: "call";
  readonly stamp: SessionStamp;
  /** Names the shard. The commands may use other keys of that shard. */
  readonly key: Uint8Array;
  /** Encoded by `call-codec.ts`. */
  readonly commands: Uint8Array;
  /** The version of Redis' protocol in which to answer. */
  readonly protocolVersion: 2 | 3;
}

export interface OpenSession extends RequestContext {
  readonly kind: "openSession";
  readonly shard: ShardId;
}

export interface Get extends InKeyspace {
  readonly kind: "get";
  readonly key: Uint8Array;
  readonly consistency: Consistency;
}

/** A get whose response also has the key's revision. */
export interface GetWithRevision extends InKeyspace {
  readonly kind: "getWithRevision";
  readonly key: Uint8Array;
  readonly consistency: Consistency;
}

export interface Exists extends InKeyspace {
  readonly kind: "exists";
  readonly key: Uint8Array;
  readonly consistency: Consistency;
}

/**
 * At most `limit` keys in byte order, from `start` (included) to `end` (excluded; `undefined`: to the last
 * key).
 */
export interface Scan extends InKeyspace {
  readonly kind: "scan";
  readonly start: Uint8Array;
  readonly end: Uint8Array | undefined;
  readonly limit: number;
  readonly keysOnly: boolean;
  /** Also returns the keys of collections, with their types. Otherwise the scan skips them. */
  readonly withTypes?: true | undefined;
  readonly consistency: Consistency;
  /** Only this shard, as nodes ask each other; `undefined`: all shards, merged. */
  readonly shard: ShardId | undefined;
  /**
   * Extends the scan from `shard` up to this shard (excluded). Fails with CROSS_SHARD unless one Raft group
   * serves them all.
   */
  readonly shardEnd?: ShardId | undefined;
  /**
   * Reads this snapshot instead of the current data. The same node must have opened it with `openSnapshot` of
   * the same shard.
   */
  readonly snapshot?: number | undefined;
}

/**
 * Opens a snapshot of the shard for scans, on the node that serves this request. It lasts for `leaseMs`, and
 * each scan of it starts the lease again. It survives a change of the leader, but not a restart of the node.
 */
export interface OpenSnapshot extends InKeyspace {
  readonly kind: "openSnapshot";
  readonly shard: ShardId;
  /** From 1 to SNAPSHOT_LEASE_MS_MAX. */
  readonly leaseMs: number;
  readonly consistency: Consistency;
}

/**
 * When a key expires: in how many milliseconds, by the clock of the answering node (`left`), or at how many
 * milliseconds after the Unix epoch (`at`). The answer is an integer; -1: never, -2: there is no such key.
 *
 * `common` belongs to feature level 10. It is like `at`, but gives `NO_COMMON_DEADLINE` if the key's siblings
 * have different deadlines, or if one read cannot return them all.
 */
export interface Ttl extends InKeyspace {
  readonly kind: "ttl";
  readonly key: Uint8Array;
  readonly form: "left" | "at" | "common";
  readonly consistency: Consistency;
}

export const NO_COMMON_DEADLINE = -3n;

/** Where the engine looks for a key, and what it finds: `cli explain`. */
export interface Explain extends InKeyspace {
  readonly kind: "explain";
  readonly key: Uint8Array;
  readonly consistency: Consistency;
}

/** A `Call` whose commands only read. */
export interface Query extends InKeyspace {
  readonly kind: "query";
  readonly key: Uint8Array;
  readonly commands: Uint8Array;
  readonly protocolVersion: 2 | 3;
  readonly consistency: Consistency;
}

export interface KeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Only in a scan with types: the key holds a collection, and `value` is empty. */
  readonly type?: CollectionType;
}
