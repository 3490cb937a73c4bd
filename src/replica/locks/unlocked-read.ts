import { isKeyNeed, type Need, type ReadKeys } from "../../../protocol/client/participant-requests.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf } from "../../data/field-expiry.ts";
import type { ReadTime } from "../read/read-transaction.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import { Overlay } from "../write/overlay.ts";
import { foundKey, readPage, readScan } from "./locked-data.ts";
import { respond } from "./participant-responses.ts";

/**
 * Answers the needs from the applied state, without taking locks. If one of the keys is locked, the response
 * has no revision and no results.
 */
export function readUnlocked(
  { data, locks }: Pick<KeyValueMachine, "data" | "locks">,
  request: ReadKeys,
  time: Readonly<ReadTime>,
): ClientResponse {
  const { needs } = request;
  const isLocked = (need: Need): boolean =>
    isKeyNeed(need)
      ? locks.hasKey(need.shard, need.keyspace, need.key)
      : need.kind !== "page" && locks.hasAnyKey(need.shard, need.keyspace);
  if (needs.some(isLocked)) return respond([], [time.logMs], () => undefined);
  const applied = new Overlay(data);
  return respond(needs, [time.logMs, data.revision], (need) => {
    const { shard, keyspace } = need;
    if (!hasShard(data.shards, shard)) return undefined;
    if (need.kind === "shard") return { kind: "shard" };
    if (need.kind === "page") return readPage(applied, need);
    if (need.kind === "scan") return readScan(applied, need, time.logMs);
    const entry = data.get(shard, keyspace, need.key);
    const exists = entry !== undefined && !hasExpired(endOf(entry), time.clockMs);
    const unchanged = need.tokens.map((token) => data.isUnchanged(shard, keyspace, need.key, exists, token));
    if (exists && !request.isNoTouch) data.touch(shard, keyspace, need.key);
    return foundKey(applied, need, entry, unchanged);
  });
}
