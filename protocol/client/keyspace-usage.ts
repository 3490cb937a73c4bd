/** The sizes of keyspaces, as each node reports them in its status and as clients add them up. */
import { boolean, list, number, optional, type RecordOf, record, text } from "../schema.ts";
import { type SizeLimit, sizeLimitSchema } from "./keyspaces.ts";

/**
 * The size of a keyspace of the mode `raft`. In the status of a node, it covers the groups that the node
 * leads.
 */
export interface KeyspaceUsage extends RecordOf<typeof keyspaceUsage> {}
const keyspaceUsage = {
  name: text,
  /** Includes expired keys that are not deleted yet. */
  keys: number,
  /** Of keys and values, counted once. */
  bytes: number,
  /** Whether `keys` and `bytes` come from the engine's tables, in which overwritten keys may count again. */
  isEstimate: boolean,
  limit: optional<SizeLimit | undefined>(sizeLimitSchema),
  redeliver: optional<boolean | undefined>(boolean),
  /**
   * The size that it would have if all Raft groups held as much as the fullest one. That group is full when
   * this reaches the limit.
   */
  peakBytes: number,
  /** Whether it has refused a write in the last minute. */
  isRefusing: boolean,
  /** Since the start of the nodes. */
  evictedKeys: number,
  refusedWrites: number,
};

export interface NodeKeyspaces extends RecordOf<typeof nodeKeyspaces> {}
const nodeKeyspaces = {
  /** Of the node's metadata about keyspaces. */
  version: number,
  /** The age of the estimates. A status starts to renew them. Missing until the first ones are complete. */
  ageMs: optional(number),
  /** The number of shards that the node leads. */
  shards: number,
  usage: list(record<KeyspaceUsage>(keyspaceUsage)),
};
export const nodeKeyspacesSchema = record<NodeKeyspaces>(nodeKeyspaces);
