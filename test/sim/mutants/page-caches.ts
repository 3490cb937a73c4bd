/**
 * Bugs of the resident pages and values of every replica, and of the collections that a leader keeps decoded.
 */
import { type Mutant, mutant } from "./mutant.ts";

const BUFFER = "src/replica/state/apply-buffer.ts";
const VALUES = "src/replica/state/resident-values.ts";
const DATA = "src/replica/state/group-data.ts";
const EXECUTOR = "src/replica/write/executor.ts";
const KEPT = "src/replica/write/kept-collections.ts";
const TRANSACTION = "src/replica/write/write-transaction.ts";

export const PAGE_CACHE_MUTANTS: readonly Mutant[] = [
  mutant(
    "kept-collection-survives-a-restore",
    EXECUTOR,
    "this.#transaction.forgetDecoded();\n    const outcome",
    "const outcome",
  ),
  mutant("resident-page-survives-a-put", DATA, "residentPages.delete(keyspaceShard, id, mutation.page);", ""),
  mutant("seal-lacks-resident-pages", DATA, "this.#buffer.beforeSeal();", "this.#buffer.absorbedBytes = 0;"),
  mutant(
    "raft-snapshot-lacks-resident-pages",
    "src/replica/snapshot/group-space.ts",
    "this.#group.writeBack();",
    "",
  ),
  mutant(
    "long-read-lacks-resident-pages",
    DATA,
    "this.writeBack();\n    return this.#buffer.reader().snapshot();",
    "return this.#buffer.reader().snapshot();",
  ),
  mutant("long-read-sees-resident-pages", DATA, "snapshot === undefined\n", "true\n"),
  mutant(
    "resident-pages-survive-a-raft-snapshot",
    "src/replica/state/group-data.ts",
    "to the old data.\n    this.writeBack();",
    "to the old data.",
  ),
  mutant("copy-lacks-resident-pages", DATA, "this.writeBack();\n    const [, lt]", "const [, lt]"),
  mutant("resident-pages-survive-a-flush", DATA, "if (forgotten.length > 0) this.writeBack();", ""),
  mutant("resident-pages-survive-their-collection", DATA, "residentPages.deleteAll(keyspaceShard, id);", ""),
  mutant(
    "resident-page-survives-its-deletion",
    DATA,
    "this.#buffer.residentPages.delete(keyspaceShardOf(shard, keyspace), id, page);",
    "",
  ),
  mutant(
    "resident-pages-survive-their-replica",
    "src/replica/replica-host.ts",
    "this.#deps.buffer.beforeSeal();",
    "",
  ),
  mutant(
    "evicted-page-is-not-written",
    "src/replica/state/resident-pages.ts",
    "} else this.#evict(frame);",
    "} else this.#free(frame);",
  ),
  mutant("hot-pages-cause-no-seal", BUFFER, " + this.absorbedBytes", ""),
  mutant(
    "draft-keeps-rolled-back-edits",
    VALUES,
    "this.applied, OWN_BUFFERS, this.#changed)",
    "this.applied, OWN_BUFFERS)",
  ),
  mutant(
    "resident-value-survives-a-put",
    BUFFER,
    "this.residentValues.delete(key);\n    this.#batch.put(",
    "this.#batch.put(",
  ),
  mutant(
    "scan-lacks-resident-values",
    BUFFER,
    "range.snapshot === undefined ? having(range) : engine",
    "engine",
  ),
  mutant("evicted-value-is-not-written", VALUES, "this.#evict(oldest);", "this.#remove(oldest);"),
  mutant("seal-lacks-resident-values", BUFFER, "    this.residentValues.writeBack();\n", ""),
  mutant(
    "kept-collection-survives-a-rollback",
    TRANSACTION,
    "#savepoint) this.forgetDecoded();",
    "#savepoint) {}",
  ),
  mutant(
    "kept-collection-survives-a-term",
    EXECUTOR,
    "this.#transaction.forgetDecoded();\n    this.#overlay",
    "this.#overlay",
  ),
  mutant(
    "kept-collection-survives-a-flush",
    KEPT,
    'if (kind === "clear") byKey.clear();',
    'if (kind === "clear") return;',
  ),
  mutant("kept-collection-survives-a-put", KEPT, 'kind === "put" || ', ""),
  mutant("kept-collection-has-its-old-deadline", KEPT, "decoded.deadline = mutation.deadline;", ""),
  mutant(
    "kept-collection-never-expires",
    TRANSACTION,
    "endOfKey(decoded.deadline, fieldExpiryIn(decoded.header))",
    "0",
  ),
  mutant("damaged-collection-is-used-again", KEPT, " || found.isEdited", ""),
  mutant(
    "evicted-page-loses-its-pending-edits",
    "src/data/decoded-collection.ts",
    "this.missingRevision = Math.max(this.missingRevision, page.revision);",
    "",
  ),
  mutant(
    "buffer-of-a-kept-page-is-reused",
    "src/data/tree/kept-pages.ts",
    "page.owner === undefined ? page.release() : undefined",
    "page.release()",
  ),
  mutant(
    "overlay-repeats-an-applied-edit",
    "src/replica/write/pending-value.ts",
    "this.#edits = this.#edits.filter(({ revision }) => revision > applied);",
    "if (this.#edits.every(({ revision }) => revision <= applied)) this.#edits = [];",
  ),
];
