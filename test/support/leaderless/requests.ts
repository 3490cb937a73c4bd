/** Requests for the key `k` of a `LeaderlessCluster`. */
import { ANY_DEADLINE, type Get, NO_SESSION, type QuorumWrite } from "../../../protocol/messages.ts";
import type { KeyWrite } from "../../../src/leaderless/changes.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { KEYSPACE } from "./leaderless-cluster.ts";

const TARGET = { stamp: NO_SESSION, key: utf8("k"), keyspace: KEYSPACE } as const;

export const GET: Get = { kind: "get", key: TARGET.key, consistency: "quorum", keyspace: KEYSPACE };

/** Without `quorum`, this and the following writes are those of a Redis client. */
export function put(value: string, quorum?: QuorumWrite): KeyWrite {
  return { ...TARGET, kind: "put", value: utf8(value), condition: "always", quorum };
}

export function putExpiring(value: string, expiryMs: number, quorum?: QuorumWrite): KeyWrite {
  const expiry = { expiry: "after", expiryMs, answersOld: false } as const;
  return { ...TARGET, ...expiry, kind: "putWith", value: utf8(value), condition: "always", quorum };
}

export function remove(quorum?: QuorumWrite): KeyWrite {
  return { ...TARGET, kind: "delete", quorum };
}

export function increment(delta: bigint): KeyWrite {
  return { ...TARGET, kind: "increment", delta };
}

export function expire(expiryMs: number): KeyWrite {
  return { ...TARGET, kind: "expire", expiry: "after", expiryMs, condition: ANY_DEADLINE, answersOld: false };
}
