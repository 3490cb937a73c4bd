/**
 * Redis 8.8 does not count the attributes that `VADD ... CAS` adds to a vector set. If its count is 0, DUMP
 * and RDB files have no attributes at all.
 */
import { KEY_TYPE_ROWS } from "../../../../protocol/key-types.ts";
import { shorten } from "../../../lib/printable-text.ts";
import { type FoundValue, inputOf } from "../../../redis/rdb/found-value.ts";
import { readModuleId } from "../../../redis/rdb/module-codec.ts";
import { RDB_TYPE } from "../../../redis/rdb/value.ts";
import { lacksAttributes } from "../../../redis/rdb/vector-sets-codec.ts";
import { ErrorReply } from "./redis-link.ts";
import type { Caller } from "./typed-reads.ts";

const HIDDEN =
  "Redis leaves the attributes out of DUMP, because they were added with CAS; add a temporary element with attributes and without CAS, and run the command again";

export function mayHideAttributes(found: FoundValue): boolean {
  if (found.type !== RDB_TYPE.module) return false;
  const input = inputOf(found);
  const { name, encoding } = readModuleId(input);
  return name === KEY_TYPE_ROWS.vectorset.redisName && lacksAttributes(input, encoding);
}

/**
 * For a set that `mayHideAttributes`. `undefined`: it has none. Any element with attributes passes the
 * filter.
 */
export async function problemOfAttributes(caller: Caller, key: Uint8Array): Promise<string | undefined> {
  let reply = await caller.call("VRANDMEMBER", key);
  if (reply instanceof Uint8Array)
    reply = await caller.call("VSIM", key, "ELE", reply, "COUNT", "1", "FILTER", "1", "TRUTH");
  if (reply instanceof ErrorReply)
    return `DUMP may lack attributes, and the check has failed: ${shorten(reply.text)}`;
  return Array.isArray(reply) && reply.length > 0 ? HIDDEN : undefined;
}
