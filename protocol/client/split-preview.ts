/** What a split would change. Nothing is split. */
import { list, node, number, type RecordOf, record, text } from "../schema.ts";
import { BOOL, SHARD } from "./body-items.ts";
import { adminRequest, arrayBody, type RequestOf } from "./declare-request.ts";
import type { RequestContext } from "./request-context.ts";

/** The commands that would span groups, estimated from samples of the last minute. */
export interface SpanningTraffic extends RecordOf<typeof spanningTraffic> {}
const spanningTraffic = {
  /** The commands with keys, and those of them that would span groups. */
  commands: number,
  spanning: number,
  /**
   * Commonest first. The commands of a transaction count as `MULTI`, and those of a pipeline as `pipeline`.
   */
  kinds: list(record({ name: text, commands: number })),
  /** Likewise, if the user may list their keys. `prefix` has one character per byte, as in Latin-1. */
  prefixes: list(record({ keyspace: text, prefix: text, commands: number })),
};

export interface SplitPreview extends RecordOf<typeof splitPreview> {}
const splitPreview = {
  /** The number of groups afterwards, including those of the automatic splits that would follow. */
  groups: number,
  /**
   * The share of all shards, from 0 to 1, and the estimated bytes that each node stores now and afterwards.
   */
  nodes: list(record({ id: node, share: number, bytes: number, shareAfter: number, bytesAfter: number })),
  traffic: record<SpanningTraffic>(spanningTraffic),
  /** The nodes whose traffic is missing, because they have not answered. */
  missing: list(node),
};
export const splitPreviewSchema = record<SplitPreview>(splitPreview);

/**
 * Asks what a new group that begins at the shard `at` would change. The response is a value that holds a
 * `SplitPreview`. With `isLocal`, that covers only the receiver's own clients.
 */
export interface PreviewSplit extends RequestOf<typeof previewSplit>, RequestContext {}
export const previewSplit = adminRequest({
  type: 108,
  target: "node",
  needsShards: true,
  body: arrayBody("previewSplit", { at: SHARD, isLocal: BOOL }),
});
