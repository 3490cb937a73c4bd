/** Bugs of the Raft log on disk, and of what depends on it. */
import { type Mutant, mutant } from "./mutant.ts";

const LOG_STORE = "src/replica/log/log-store.ts";

export const LOG_STORE_MUTANTS: readonly Mutant[] = [
  mutant(
    "log-is-not-synced",
    LOG_STORE,
    "      await segment.file.sync();\n",
    "      await Promise.resolve();\n",
  ),
  mutant(
    "failed-sync-is-ignored",
    LOG_STORE,
    "      throw syncFailed(segment.path, error);\n",
    "      if (error === undefined) throw error;\n",
  ),
  mutant(
    "segment-directory-is-not-synced",
    LOG_STORE,
    "      if (spare !== undefined) fs.rename(spare, path);\n      this.#syncDirectory();\n",
    "      if (spare !== undefined) fs.rename(spare, path);\n",
  ),
  mutant(
    "new-segment-without-votes",
    LOG_STORE,
    "      writeHardState(record, group, { ...log.hardState, commit });\n      if (log.floor",
    "      if (log.floor",
  ),
  mutant(
    "segments-are-deleted-before-their-marks-are-durable",
    LOG_STORE,
    "while (this.#segments[0]!.number < this.#droppableBelow) {",
    "while (this.#segments[0]!.number < this.#oldestNeeded()) {",
  ),
  mutant(
    "overwritten-tail-stays",
    "src/replica/log/group-log.ts",
    "    this.#locations.length = place;\n    this.#locations.push(location);\n",
    "    this.#locations[place] = location;\n",
  ),
  mutant(
    "log-is-compacted-before-the-tables-are-durable",
    "src/replica/log-compactor.ts",
    "logIndex(Math.min(flushedIndex, needed, ",
    "logIndex(Math.min(needed, ",
  ),
  mutant(
    "new-segment-commits-entries-that-are-being-replaced",
    LOG_STORE,
    "Math.min(log.hardState.commit, log.lastIndexBefore(number))",
    "log.hardState.commit",
  ),
  mutant(
    "snapshot-counts-before-it-is-durable",
    "src/replica/snapshot/snapshot-installer.ts",
    "const installing = { output, isDurable: false };\n",
    "const installing = { output, isDurable: true };\n    done();\n",
  ),
  mutant(
    "wiped-node-keeps-its-identity",
    "src/cluster/membership/membership.ts",
    "if (known !== undefined && known !== hello.incarnation) {",
    "if (known === null) {",
  ),
];
