import type { Consistency, Keyspace } from "../messages.ts";

/**
 * Why a keyspace cannot keep the consistency that a caller has asked for. A node cannot check this, because a
 * request without a choice also carries `linearizable`.
 */
export function faultOfConsistency(
  keyspace: Keyspace | undefined,
  asked: Consistency | undefined,
): string | undefined {
  if (keyspace?.mode !== "quorum" || (asked !== "linearizable" && asked !== "lease")) return undefined;
  return `keyspace ${keyspace.name} is leaderless, so the consistency cannot be ${asked}; use one, quorum, all or a number`;
}
