import type { ShardId } from "../../../protocol/ids.ts";
import type { Components } from "../../../src/node/components.ts";
import { decodeMeta } from "../../../src/replica/group-meta.ts";
import { iterateWhole } from "../../../src/replica/state/chunks/whole-rows.ts";
import { DATA_PREFIX_BYTES, EngineKeys, SECTIONS } from "../../../src/replica/state/engine-keys.ts";
import type { MachineDump } from "../../../src/replica/state/machine-dump.ts";

/** Replicas with the same applied index must have the same digest. */
export interface ReplicaDigest {
  readonly appliedIndex: number;
  readonly digest: string;
}

const KEYS = new EngineKeys();

/**
 * Hashes the replicated state of a shard, including what clients cannot read: deadlines, revisions, sessions
 * and their stored replies. `undefined`: the node has no replica of the shard.
 */
export function digestOfReplica({ host, engine }: Components, shard: ShardId): ReplicaDigest | undefined {
  const replica = host.replicaOf(shard);
  if (replica === undefined) return undefined;
  const { applied, bank, logTimeMs, dump } = decodeMeta(replica.metaForSeal());
  const [gte, lt] = KEYS.span(shard, bank);
  const { xxHash32 } = Bun.hash;
  const hashes = {
    keys: 0,
    values: 0,
    deadlines: 0,
    revisions: 0,
    state: xxHash32(JSON.stringify(withoutCounters(dump), withBigInts)),
  };
  using entry = iterateWhole(engine, { gte, lt, now: logTimeMs });
  // Each replica chooses its own chunks. `stored-chunks.ts` checks them.
  while (entry.next() && entry.key[DATA_PREFIX_BYTES]! < SECTIONS.directories) {
    hashes.keys = xxHash32(entry.key.subarray(DATA_PREFIX_BYTES), hashes.keys);
    hashes.values = xxHash32(entry.value, hashes.values + Number(entry.isCollection));
    hashes.deadlines = xxHash32(String(entry.expiresAt), hashes.deadlines);
    hashes.revisions = xxHash32(String(entry.revision), hashes.revisions);
  }
  return { appliedIndex: applied, digest: JSON.stringify(hashes) };
}

function withBigInts(_name: string, value: unknown): unknown {
  return typeof value === "bigint" ? String(value) : value;
}

/** Each replica finishes its counters at a time of its own. `key-counters.ts` compares them with the data. */
function withoutCounters(dump: unknown): unknown {
  return (dump as unknown[]).flatMap((item): readonly unknown[] =>
    Object.hasOwn(Object(item), "counters") ? ((item as MachineDump).receipts ?? []) : [item],
  );
}
