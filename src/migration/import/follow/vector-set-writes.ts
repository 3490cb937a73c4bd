import { KEY_TYPE_ROWS } from "../../../../protocol/key-types.ts";
import { ArraySource } from "../../../redis/rdb/byte-source.ts";
import { typeNameOf } from "../../../redis/rdb/found-value.ts";
import { RDB_TYPE } from "../../../redis/rdb/value.ts";
import { upper, type Words } from "./units.ts";

const TYPE = KEY_TYPE_ROWS.vectorset.redisName;

export function mayCreateVectorSet([name, , type, payload]: Words): boolean {
  const command = upper(name);
  if (command === "LOADCHUNK") return upper(type).toLowerCase() === TYPE;
  if (command !== "RESTORE" || payload?.[0] !== RDB_TYPE.module) return command === "VADD";
  return typeNameOf(RDB_TYPE.module, new ArraySource(payload.subarray(1))) === TYPE;
}
