/** Requests that look for damage, and that deal with it. */

import { choice, NODE } from "./body-items.ts";
import { adminRequest, arrayBody, type RequestOf } from "./declare-request.ts";

/**
 * The receiver passes the request on to `node`. `scrub` begins a pass of the scrub, and returns its number.
 * `clearFailure` makes the node forget the disk error that has ended an earlier process.
 */
export interface MaintainDisk extends RequestOf<typeof maintainDisk> {}
const maintainDisk = adminRequest({
  type: 85,
  receiverFeature: "scrubs",
  target: "node",
  needsShards: false,
  changesCluster: () => true,
  body: arrayBody("maintainDisk", { node: NODE, action: choice("the action", ["scrub", "clearFailure"]) }),
  describe: ({ action, node }) => `${action} on ${node}`,
});

export const DAMAGE_REQUESTS = { maintainDisk };
