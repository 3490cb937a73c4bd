/** Bugs of the storage engine, and of how a node keeps the engine and the Raft log in step. */
import { type Mutant, mutant } from "./mutant.ts";

export const ENGINE_MUTANTS: readonly Mutant[] = [
  mutant(
    "manifest-is-not-synced",
    "src/storage/manifest/manifest.ts",
    "  log.write(record.bytes, record.length);\n  await log.sync();\n",
    "  log.write(record.bytes, record.length);\n",
  ),
  mutant(
    "table-directory-is-not-synced",
    "src/storage/manifest/manifest.ts",
    "    if (edit.added.some(isNew)) await syncOrFail(this.#fs.syncDirectory(this.#directory), this.#directory);\n",
    "    isNew;\n",
  ),
  mutant(
    "table-is-not-synced",
    "src/storage/table/table-writer.ts",
    "    this.#handle.syncNow();\n    this.#handle.close();\n",
    "    this.#handle.close();\n",
  ),
  {
    name: "memtable-is-dropped-before-its-table-exists",
    file: "src/storage/compaction/flusher.ts",
    edits: [
      { find: "const oldest = this.#sealed[0]!;", replace: "const oldest = this.#sealed.shift()!;" },
      {
        find: "    this.#sealed.shift();\n    this.#host.flushed(oldest);",
        replace: "    this.#host.flushed(oldest);",
      },
    ],
  },
  mutant(
    "tombstone-is-dropped-too-early",
    "src/storage/compaction/visibility.ts",
    "if (entry.tombstone && stripe === 0 && this.#deeper !== undefined && !this.#isDeeper()) return false;",
    "if (entry.tombstone && stripe === 0 && this.#deeper !== undefined) return false;",
  ),
  mutant(
    "merge-keeps-the-older-version",
    "src/storage/compaction/compaction-input.ts",
    "return order !== 0 ? order : other.sequence - entry.sequence;",
    "return order !== 0 ? order : entry.sequence - other.sequence;",
  ),
  mutant(
    "range-delete-is-forgotten",
    "src/storage/compaction/visibility.ts",
    "return stripe > 0 || this.#deeper === undefined || this.#isDeeperRange(start, end);",
    "return stripe > 0;",
  ),
  mutant(
    "reads-the-oldest-of-level-0-first",
    "src/storage/levels.ts",
    "...level0!.map((table) => new SortedRun(0, [table])),",
    "...level0!.toReversed().map((table) => new SortedRun(0, [table])),",
  ),
];
