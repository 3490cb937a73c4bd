/** Every kind of keyspace, and every state of a key in it. */
import type { Client, KeyspaceOptions } from "../../src/client/client.ts";
import { eventually } from "../support/eventually.ts";

const KEYSPACES = {
  default: undefined,
  raft: {},
  colocated: { colocated: true },
  lww: { mode: "quorum", conflicts: "lww" },
  siblings: { mode: "quorum", conflicts: "siblings" },
  counter: { mode: "quorum", conflicts: "counter" },
} as const satisfies Record<string, KeyspaceOptions | undefined>;

export type KeyspaceKind = keyof typeof KEYSPACES;
export type KeyState = "missing" | "present" | "expiring" | "expired" | "deleted";

export const KEYSPACE_KINDS = Object.keys(KEYSPACES) as KeyspaceKind[];
export const RAFT_KINDS = ["default", "raft", "colocated"] as const;
/** The value of a present key, and the expiry time of an expiring one. */
export const VALUE = "7";
export const EXPIRES_AT_MS = 8_000_000_000_000;

/** A refusal names the setting of the keyspace that causes it. */
export const REFUSAL = /\b(raft|leaderless|siblings|counters?)\b/;

export function statesIn(kind: KeyspaceKind): KeyState[] {
  const withExpiry: KeyState[] = kind === "counter" ? [] : ["expiring", "expired"];
  return ["missing", "present", "deleted", ...withExpiry];
}

export const isLive = (state: KeyState): boolean => state === "present" || state === "expiring";

/** Creates a keyspace that is named after its kind. */
export async function createKeyspaceOf(client: Client, kind: KeyspaceKind): Promise<Client> {
  if (kind !== "default") await client.createKeyspace(kind, KEYSPACES[kind]);
  return client.keyspace(kind);
}

/** Brings a key that was never written into `state`. */
export async function prepareKey(client: Client, key: string, state: KeyState): Promise<void> {
  if (state === "missing") return;
  if (state === "expired") {
    await client.put(key, VALUE, { ttlMs: 1 });
    await eventually(`${key} expires`, async () => !(await client.exists(key)));
    return;
  }
  if (client.keyspaceName === "counter") await client.increment(key, BigInt(VALUE));
  else await client.put(key, VALUE, state === "expiring" ? { expiresAtMs: EXPIRES_AT_MS } : {});
  if (state === "deleted") await client.delete(key);
}
