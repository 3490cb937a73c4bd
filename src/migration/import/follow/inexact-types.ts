import { KEY_TYPE_ROWS } from "../../../../protocol/key-types.ts";
import { ArraySource } from "../../../redis/rdb/byte-source.ts";
import { typeNameOf } from "../../../redis/rdb/found-value.ts";
import { RDB_TYPE } from "../../../redis/rdb/value.ts";
import { upper, type Words } from "./units.ts";

/**
 * The types whose keys the stream does not reproduce exactly:
 *
 * - Redis 8.8 does not propagate a VADD that changes an existing element of a vector set.
 * - The counts of a Top-K list depend on random numbers.
 * - A cuckoo filter depends on the source's `cf-*` settings, and Redis compacts larger ones than the target.
 */
export const INEXACT_TYPES = ["vectorset", "topk", "cuckoo"] as const;
export type InexactType = (typeof INEXACT_TYPES)[number];

const VECTOR_SET = KEY_TYPE_ROWS.vectorset.redisName;

/** The type of the command's key, if it may differ from the source from now on. */
export function inexactTypeOf([name, , type, payload]: Words): InexactType | undefined {
  const command = upper(name);
  if (/^TOPK\.(ADD|INCRBY)$/.test(command)) return "topk";
  if (/^CF\.(ADD|INSERT|RESERVE|DEL)/.test(command)) return "cuckoo";
  const isVectorSet =
    command === "RESTORE" && payload?.[0] === RDB_TYPE.module
      ? typeNameOf(RDB_TYPE.module, new ArraySource(payload.subarray(1))) === VECTOR_SET
      : command === "VADD" || (command === "LOADCHUNK" && upper(type).toLowerCase() === VECTOR_SET);
  return isVectorSet ? "vectorset" : undefined;
}
