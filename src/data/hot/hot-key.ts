import type { ShardId } from "../../../protocol/ids.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { KeyEntry } from "../transaction.ts";
import { TREE_PAGE_BYTES } from "../tree/balance.ts";
import { decodeSmallHash, type SmallHash } from "./small-hash.ts";

/**
 * The decoded value of a key: a short string, a small hash, `MISSING`, or `OTHER` for anything else. Texts
 * have one character for each byte.
 */
export type HotValue = string | SmallHash | typeof MISSING | typeof OTHER;

export const MISSING = 0;
export const OTHER = 1;
export const STRING_BYTES_MAX = TREE_PAGE_BYTES;

/** A key as the leader's pending writes leave it. Only `HotKeys` changes its value. */
export class HotKey {
  readonly name: string;
  readonly key: Uint8Array;
  readonly shard: ShardId;
  value: HotValue = MISSING;
  deadline = 0;
  revision = 0;
  /** The permissions that were last found to allow both reading and writing the key. */
  allowedBy: object | undefined = undefined;

  constructor(name: string, key: Uint8Array, shard: ShardId) {
    this.name = name;
    this.key = key;
    this.shard = shard;
  }
}

export function decodeValue({ value, isCollection }: KeyEntry): HotValue {
  if (isCollection) return decodeSmallHash(value) ?? OTHER;
  return value.length <= STRING_BYTES_MAX ? nameOfBytes(value) : OTHER;
}
