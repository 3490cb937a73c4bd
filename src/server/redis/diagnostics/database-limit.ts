/** The size limit of a database, in the terms of Redis' `maxmemory`. */
import type { SizeLimit } from "../../../../protocol/client/keyspaces.ts";
import { DEFAULT_KEYSPACE } from "../../../../protocol/ids.ts";
import type { ServerContext } from "../context.ts";

export interface DatabaseLimit {
  readonly maxmemory: number;
  readonly policy: string;
  /** The size of the database, which is what the limit applies to. */
  readonly usedBytes: number;
}

const POLICIES: Readonly<Record<SizeLimit["whenFull"], string>> = {
  refuse: "noeviction",
  evict: "allkeys-lru",
  "evict-expiring": "volatile-lru",
};

/**
 * Returns `undefined` if the database has no limit. A node's status covers only the groups that the node
 * leads, so `usedBytes` is an estimate unless it leads all `shards`.
 */
export function limitOfDatabase(
  { ownStatus, shards }: ServerContext,
  database = "0",
): DatabaseLimit | undefined {
  const status = ownStatus();
  const keyspaces = status?.hasSizeLimits ? status.keyspaces : undefined;
  const usage = keyspaces?.usage.find(
    ({ name }) => name === (database === "0" ? DEFAULT_KEYSPACE : database),
  );
  if (usage?.limit === undefined) return undefined;
  const usedBytes = keyspaces!.shards === shards ? usage.bytes : usage.peakBytes;
  return { maxmemory: usage.limit.bytes, policy: POLICIES[usage.limit.whenFull], usedBytes };
}
