/** The locks and the commit records of a group as plain data, in its meta and in snapshots. */

import { ProtocolError } from "../../../protocol/errors.ts";
import { SHARDS_MAX } from "../../../protocol/limits.ts";
import { boolean, list, type Schema, whole } from "../../../protocol/schema.ts";
import type { PlainCommits } from "./commit-records.ts";
import type { PlainLocks } from "./lock-table.ts";

export type LocksDump = readonly [locks: PlainLocks, commits: PlainCommits, unused: boolean];

export const NO_LOCKS: LocksDump = [[], [0, []], true];

const count = whole(0, Number.MAX_SAFE_INTEGER);
const shard = whole(0, SHARDS_MAX - 1);
const hashes: Schema<number[] | null> = (value, path) =>
  value === null ? null : [...list(count)(value, path)];
const bytes: Schema<Uint8Array> = (value, path) => (value instanceof Uint8Array ? value : malformed(path));

/** Throws `ProtocolError` (BAD_REQUEST). */
export const locksDumpSchema: Schema<LocksDump> = tuple(
  list(tuple(shard, count, count, count, list(tuple(count, hashes)))),
  tuple(count, list(tuple(count, count, list(shard), bytes, count, boolean))),
  boolean,
);

function tuple<Items extends readonly unknown[]>(
  ...schemas: { readonly [Index in keyof Items]: Schema<Items[Index]> }
): Schema<Readonly<Items>> {
  return (value, path) => {
    if (!Array.isArray(value) || value.length !== schemas.length) malformed(path);
    return schemas.map((schema, index) => schema(value[index], path)) as unknown as Items;
  };
}

function malformed(path: string): never {
  throw new ProtocolError("BAD_REQUEST", `malformed dump: ${path}`);
}
