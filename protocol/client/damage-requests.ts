/** Requests that look for damage, and that deal with it. */

import { choice, NODE, SHARD, UINT } from "./body-items.ts";
import { adminRequest, arrayBody, type RequestOf } from "./declare-request.ts";

/**
 * The receiver passes the request on to `node`. `scrub` begins a pass of the scrub, and returns its number.
 * `clearFailure` makes the node forget the disk error that has ended an earlier process. `rebuild`
 * makes it copy its data again from the other nodes.
 */
export interface MaintainDisk extends RequestOf<typeof maintainDisk> {}
const maintainDisk = adminRequest({
  type: 85,
  target: "node",
  needsShards: false,
  changesCluster: () => true,
  body: arrayBody("maintainDisk", {
    node: NODE,
    action: choice("the action", ["scrub", "clearFailure", "rebuild"]),
  }),
  describe: ({ action, node }) => `${action} on ${node}`,
});

/**
 * A step in the comparison of a shard's replicas; only between nodes.
 *
 * - `begin`: the leader logs the command `digest` with the `token`, and returns the index of the entry.
 * - `read`: a member hashes the next part of the shard. It returns `false` until it has applied the entry at
 *   `index`, then `true` while more is left, and finally the digest. No value means that it takes no part.
 * - `readFast`: the same at the rate of `flotilla verify`.
 * - `agrees`, `differs`: whether the member's digest is that of the majority.
 * - `disputed`: the digests differ, and none has a majority.
 */
export interface CompareShard extends RequestOf<typeof compareShard> {}
const compareShard = adminRequest({
  type: 86,
  target: "node",
  needsShards: true,
  body: arrayBody("compareShard", {
    action: choice("the action", ["begin", "read", "agrees", "differs", "disputed", "readFast"]),
    shard: SHARD,
    token: UINT,
    index: UINT,
  }),
  describe: ({ shard }) => `comparing the replicas of shard ${shard}`,
});

export const DAMAGE_REQUESTS = { maintainDisk, compareShard };
