/**
 * Branded ids, terms and log indexes, so that the type checker finds mix-ups. Only this file casts to them.
 */
declare const brand: unique symbol;
type Brand<Base, Name extends string> = Base & { readonly [brand]: Name };

/** A node's name, such as `n1`. It has 1 to 64 characters of `A-Z a-z 0-9 . _ -`. */
export type NodeId = Brand<string, "NodeId">;
/**
 * The id of a Raft group, below 2^16. The system group has the id 0. A group that begins at shard n has the
 * id n + 1.
 */
export type GroupId = Brand<number, "GroupId">;
/** In a cluster of n shards, the ids are 0 to n - 1. */
export type ShardId = Brand<number, "ShardId">;
/**
 * Keyspaces are numbered from 1, and no number is used again. The keyspace `default` has no id: `undefined`
 * stands for it.
 */
export type KeyspaceId = Brand<number, "KeyspaceId">;
/** A Raft term (Raft §5.1). Terms start at 0, and term 0 has no leader. */
export type Term = Brand<number, "Term">;
/** A position in a Raft log. The first entry has index 1. */
export type LogIndex = Brand<number, "LogIndex">;

const KEYSPACE_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
export const DEFAULT_KEYSPACE = "default";

/** 1 to 64 characters of `A-Z a-z 0-9 . _ -`, the first a letter or a digit. */
export function isKeyspaceName(text: string): boolean {
  return KEYSPACE_NAME.test(text);
}

const NODE_ID = /^[A-Za-z0-9._-]{1,64}$/;

export function isNodeId(text: string): text is NodeId {
  return NODE_ID.test(text);
}
/** Casts without validating, so `text` must already have been checked, for example by `isNodeId`. */
export const nodeId = (text: string): NodeId => text as NodeId;
export const groupId = (value: number): GroupId => value as GroupId;
export const shardId = (value: number): ShardId => value as ShardId;
export const keyspaceId = (value: number): KeyspaceId => value as KeyspaceId;
export const term = (value: number): Term => value as Term;
export const logIndex = (value: number): LogIndex => value as LogIndex;

export const SYSTEM_GROUP = groupId(0);
export const TERM_ZERO = term(0);
export const INDEX_ZERO = logIndex(0);

/** The group whose first shard is `shard`. */
export const groupOfShard = (shard: ShardId): GroupId => groupId(shard + 1);
/** The first shard of a group. */
export const shardOfGroup = (group: GroupId): ShardId => shardId(group - 1);
export const nextTerm = (value: Term): Term => term(value + 1);
export const indexPlus = (index: LogIndex, by: number): LogIndex => logIndex(index + by);
