/** The keys of a hash slot. Keys are stored in byte order, so these commands read the slot's whole shard. */
import { SLOTS } from "../../../../protocol/limits.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { integer } from "../../../redis/arguments.ts";
import { CommandError, LOADING } from "../../../redis/errors.ts";
import type { Reply } from "../../../redis/reply.ts";
import type { Scanning } from "../../../redis/scan/scan.ts";
import { ALL_KEYS, scanRange, scanSeries } from "../../../redis/scan/scan.ts";
import type { Translation } from "../../../redis/translation.ts";
import type { ServerContext } from "../context.ts";

export function countKeysInSlot(args: Arguments, server: ServerContext): Translation {
  const slot = integer(args[2]!);
  if (slot < 0 || slot >= SLOTS) throw new CommandError("ERR Invalid slot");
  return scanSeries(function* () {
    let count = 0;
    yield* scanSlot(server, slot, () => void count++);
    return (reply: Reply) => reply.integer(count);
  });
}

export function getKeysInSlot(args: Arguments, server: ServerContext): Translation {
  const slot = integer(args[2]!);
  const keysMax = integer(args[3]!);
  if (slot < 0 || slot >= SLOTS || keysMax < 0) throw new CommandError("ERR Invalid slot or number of keys");
  return scanSeries(function* (keep) {
    const found: Uint8Array[] = [];
    if (keysMax > 0)
      yield* scanSlot(server, slot, (key) => (found.push(keep(key)) < keysMax ? undefined : "stop"));
    return found;
  });
}

function scanSlot(
  { cluster }: ServerContext,
  slot: number,
  visit: (key: Uint8Array) => "stop" | undefined,
): Scanning<unknown> {
  const topology = cluster.topology();
  if (topology === undefined) throw new CommandError(LOADING);
  const shard = shardOfSlot(slot, topology.shards.length);
  return scanRange({ ...ALL_KEYS, shard }, ({ key }) => (slotOf(key) === slot ? visit(key) : undefined));
}
