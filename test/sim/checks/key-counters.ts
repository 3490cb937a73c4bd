/** Starts the key counters of a replica, and compares those that are complete with a scan. */

import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { storedBytesOf } from "../../../src/data/collection-header.ts";
import { hasExpired } from "../../../src/data/deadlines.ts";
import { endOf } from "../../../src/data/field-expiry.ts";
import { decodeMeta } from "../../../src/replica/group-meta.ts";
import { iterateWhole } from "../../../src/replica/state/chunks/whole-rows.ts";
import { DATA_PREFIX_BYTES, EngineKeys, partsOf, SECTIONS } from "../../../src/replica/state/engine-keys.ts";
import { holdsReceipts } from "../../../src/replica/state/hidden-keyspaces.ts";
import type { SimulatedMachine } from "../world/machine.ts";

interface Counts {
  keys: number;
  expired: number;
  expiring: number;
  bytes: number;
}

const KEYS = new EngineKeys();

/**
 * Each counter advances by at most `entries`, so that writes and faults meet unfinished ones too. Returns the
 * problems.
 */
export function checkKeyCounters(machine: SimulatedMachine, shard: ShardId, entries: number): string[] {
  if (!machine.hasIntactData || machine.describe(shard, 0) === undefined) return [];
  const { host, engine } = machine.components!;
  const replica = host.replicaOf(shard);
  if (replica === undefined) return [];
  const { bank, logTimeMs } = decodeMeta(replica.metaForSeal());
  const [gte, lt] = KEYS.span(shard, bank);
  const scanned = new Map<KeyspaceId | undefined, Counts>([[undefined, noCounts()]]);
  using entry = iterateWhole(engine, { gte, lt, now: logTimeMs });
  while (entry.next() && entry.key[DATA_PREFIX_BYTES]! < SECTIONS.pages) {
    const { keyspace, key } = partsOf(entry.key);
    // Nodes do not count receipts, and so would not update such a counter.
    if (holdsReceipts(keyspace)) continue;
    const counts = scanned.get(keyspace) ?? noCounts();
    scanned.set(keyspace, counts);
    counts.keys++;
    if (hasExpired(endOf(entry), logTimeMs)) counts.expired++;
    if (entry.expiresAt !== 0) counts.expiring++;
    counts.bytes += key.length + storedBytesOf(entry);
  }
  return [...scanned].flatMap(([keyspace, counts]) => {
    const counter = replica.machine!.data.counters.use(shard, keyspace);
    if (counter.advance(logTimeMs, logTimeMs, { entries }) !== "done") return [];
    const { keys, expiring, bytes } = counter;
    const found = JSON.stringify({ keys, expired: counter.expiredAt(logTimeMs), expiring, bytes });
    const expected = JSON.stringify(counts);
    if (found === expected) return [];
    return `${machine.name}: shard ${shard}, keyspace ${keyspace ?? 0}: the counter has ${found}, but a scan finds ${expected}`;
  });
}

function noCounts(): Counts {
  return { keys: 0, expired: 0, expiring: 0, bytes: 0 };
}
