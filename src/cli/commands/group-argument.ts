/**
 * An argument that names a Raft group: by its range of shards, as `status` shows it, or by any one of them.
 */

import { rangeOf } from "../../../protocol/client/shard-rows.ts";
import { formatRange, type ShardRange, shardRange } from "../../../protocol/shard-range.ts";
import { type Client, FlotillaError } from "../../client/client.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { shardOf } from "./arguments.ts";

type GroupArgument = ShardRange | number | undefined;

/** Parses a range of at least two shards, such as `0-31`. */
export function parseRange(text: string): ShardRange | undefined {
  const [, first, last] = /^(\d{1,4})-(\d{1,4})$/.exec(text) ?? [];
  return Number(first) < Number(last) ? shardRange(Number(first), Number(last) + 1) : undefined;
}

export function parseGroup(bytes: Uint8Array | undefined): GroupArgument {
  return bytes && (parseRange(fromUtf8(bytes)) ?? shardOf(bytes));
}

/**
 * Returns a shard of the group. A range must match exactly: after a split, the command would act on only a
 * part of it.
 */
export async function resolveShard(client: Client, group: GroupArgument): Promise<number | undefined> {
  if (typeof group !== "object") return group;
  // The status asks the replicas, so it shows a split sooner than the topology of one node.
  const groups = (await client.status()).shards.map(rangeOf);
  if (groups.some(({ first, end }) => first === group.first && end === group.end)) return group.first;
  const message = `${formatRange(group)} are not one group; name one that ring lists`;
  throw new FlotillaError("BAD_REQUEST", message, "notDone");
}
