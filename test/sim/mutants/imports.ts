/** Bugs of the import of finished tables, in the engine and in the receiver of a snapshot. */
import { type Mutant, mutant } from "./mutant.ts";

const IMPORT = "src/storage/import/table-import.ts";
const COMPACTOR = "src/storage/compaction/compactor.ts";
const LSM = "src/storage/lsm.ts";

export const IMPORT_MUTANTS: readonly Mutant[] = [
  mutant(
    "import-goes-beneath-a-range-tombstone",
    "src/storage/levels.ts",
    "tables.some(isDeleting))) return true;",
    "tables.some(isDeleting))) return false;",
  ),
  mutant("import-goes-beneath-a-memtable", LSM, "isInMemtable ||", ""),
  mutant(
    "import-overtakes-the-memtable",
    LSM,
    "const flushed = this.#flush();\n    const sequence",
    "const flushed = 0;\n    const sequence",
  ),
  mutant(
    "sequence-numbers-of-an-import-are-used-again",
    "src/storage/manifest/catalog.ts",
    "Math.max(last, table.largestSequence)",
    "last",
  ),
  mutant("import-keeps-the-empty-spans", LSM, "this.#emptySpans.clear(++this.#sequence);", ""),
  mutant("import-that-is-cancelled-late-stays", IMPORT, "host.deleteRanges(this.ranges);", ";"),
  mutant("cancelled-import-leaves-its-files", IMPORT, "host.writer.remove(table);", ";"),
  mutant("import-waits-for-a-long-merge", COMPACTOR, "() => requestStop(this.#stop))", "() => {})"),
  mutant("tables-span-large-sections", COMPACTOR, "...largeSections(tables, this.#limits), ", ""),
  mutant(
    "deletion-of-sections-moves-down-as-one-table",
    "src/storage/compaction/compaction-policy.ts",
    "table.rangeTombstones > 0 ? LEVELS : level + 2",
    "level + 2",
  ),
  mutant(
    "last-part-is-acknowledged-before-the-import",
    "src/replica/snapshot/snapshot-receiver.ts",
    'importing === undefined ? "finished" : "finishing"',
    '"finished"',
  ),
];
