/** Requests about the function libraries and the search indexes, which nodes read under one lease. */

import { BOOL, encodedObject, NODE, TEXT } from "./body-items.ts";
import { adminRequest, arrayBody, type RequestOf } from "./declare-request.ts";
import { functionChangeSchema } from "./function-libraries.ts";
import { indexChangeSchema } from "./search-indexes.ts";

/** Changes the function libraries. Succeeds once no node can use the former ones. */
export interface ChangeFunctions extends RequestOf<typeof changeFunctions> {}
const changeFunctions = adminRequest({
  type: 62,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: arrayBody("changeFunctions", {
    change: encodedObject(functionChangeSchema, "change"),
    forwarded: BOOL,
  }),
  describe: () => "change of the function libraries",
});

/**
 * Returns the `FunctionCatalog`, or `unchanged` if it has `version`. `node` may use it for
 * `FUNCTION_LEASE_MS`, or until it gets `RedisClients` with the subject `revokeFunctions`.
 */
export interface ReadFunctions extends RequestOf<typeof readFunctions> {}
const readFunctions = adminRequest({
  type: 63,
  target: "administration",
  needsShards: false,
  body: arrayBody("readFunctions", { node: NODE, version: TEXT, forwarded: BOOL }),
  describe: () => "read of the function libraries",
});

/** Changes the search indexes. Succeeds once no node can use the former definitions. */
export interface ChangeIndexes extends RequestOf<typeof changeIndexes> {}
const changeIndexes = adminRequest({
  type: 96,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: arrayBody("changeIndexes", { change: encodedObject(indexChangeSchema, "change"), forwarded: BOOL }),
  describe: () => "change of the search indexes",
});

export const FUNCTION_REQUESTS = { changeFunctions, readFunctions, changeIndexes };
