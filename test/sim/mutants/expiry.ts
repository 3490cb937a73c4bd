/** Bugs of keys that expire. */
import { type Mutant, mutant } from "./mutant.ts";

export const EXPIRY_MUTANTS: readonly Mutant[] = [
  mutant(
    "snapshot-without-deadlines",
    "src/replica/snapshot/snapshot-sender.ts",
    "DATA_PREFIX_BYTES), iterator)",
    "DATA_PREFIX_BYTES), { value: iterator.value, expiresAt: 0, revision: iterator.revision, isCollection: false })",
  ),
  mutant(
    "reads-expire-by-the-leaders-clock",
    "src/replica/read/read-path.ts",
    "time.checksClockExpiry = checksClockExpiry && time.clockMs > time.logMs;",
    "time.checksClockExpiry = false;\n      time.logMs = Math.max(time.logMs, time.clockMs);",
  ),
  mutant(
    "engine-drops-by-the-latest-log",
    "src/replica/seal-tracker.ts",
    "if (group !== SYSTEM_GROUP && timeMs < earliest) earliest = timeMs;",
    "if (group !== SYSTEM_GROUP) earliest = Math.max(earliest === Number.POSITIVE_INFINITY ? 0 : earliest, timeMs);",
  ),
  mutant(
    "keys-expire-early",
    "src/data/deadlines.ts",
    "lifetimeInLog(ms,",
    "lifetimeInLog(Math.ceil(ms / 2),",
  ),
  mutant("keys-expire-late", "src/data/deadlines.ts", "lifetimeInLog(ms,", "lifetimeInLog(ms + 3000,"),
  mutant(
    "leader-stamps-entries-with-its-own-clock",
    "src/cluster/replicas/replica-factory.ts",
    "        clock: this.#deps.clock,\n",
    "        clock: env.clock,\n",
  ),
  mutant(
    "field-expiry-forgets-a-hash",
    "src/replica/write/executor.ts",
    "expiry.putBack(keyspaceShardOf(shard, keyspace), deadline, key);",
    ";",
  ),
  mutant("field-expiry-keeps-its-row", "src/data/collection.ts", " || movesRow", ""),
  mutant(
    "field-expires-by-the-leaders-clock",
    "src/replica/read/read-transaction.ts",
    "mayExpireBetween(fieldExpiryOf(entry), this.#logMs, this.#overdueMs)",
    "false",
  ),
  mutant(
    "hash-outlives-its-last-field",
    "src/data/field-expiry.ts",
    "fields === undefined || fields.hasPersistentFields",
    "true",
  ),
  mutant(
    "edited-field-deadline-is-not-noted",
    "src/replica/state/group-data.ts",
    "this.#noteDeadline(fields?.last ?? 0);",
    "void 0;",
  ),
  mutant(
    "counter-misses-an-expiry",
    "src/replica/state/group-data.ts",
    "const movedBytes = this.#delete(this.#changing(mutation), mutation);",
    `const movedBytes = 0;
        if (mutation.event === "expired") this.#buffer.delete(this.#changing(mutation));
        else this.#delete(this.#changing(mutation), mutation);`,
  ),
];
