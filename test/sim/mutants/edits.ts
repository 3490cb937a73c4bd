/** Bugs of the edits that every replica applies: in the memtable, or to the chunks of a long value. */
import { type Mutant, mutant } from "./mutant.ts";

const MEMTABLE = "src/storage/memtable/memtable.ts";
const BUFFER = "src/replica/state/apply-buffer.ts";
const CHUNKS = "src/replica/state/chunks/chunks.ts";
const DATA = "src/replica/state/group-data.ts";

export const EDIT_MUTANTS: readonly Mutant[] = [
  mutant(
    "edit-ignores-the-newest-snapshot",
    MEMTABLE,
    "this.#writableNode(before, keepUpTo)",
    "this.#writableNode(before, keepUpTo - 1)",
  ),
  mutant(
    "edit-grows-beyond-its-place",
    MEMTABLE,
    "longest > capacity;",
    "longest > capacity + 1 || node !== before;",
  ),
  mutant(
    "edit-keeps-its-sequence-number",
    MEMTABLE,
    "attributes + length, sequence);",
    "attributes + length, before === 0 ? sequence : data.sequence(before));",
  ),
  mutant(
    "edit-keeps-its-revision",
    DATA,
    "before.expiresAt, this.revision)",
    "before.expiresAt, before.revision)",
  ),
  mutant(
    "edit-overtakes-a-batched-put",
    BUFFER,
    "this.commit();\n    return this.#engine.getEntry(key);",
    "if (this.#engine.getEntry(key) === undefined) this.commit();\n    return this.#engine.getEntry(key);",
  ),
  mutant("edits-cause-no-seal", MEMTABLE, "this.byteLength + this.#editedBytes", "this.byteLength"),
  mutant(
    "edit-stays-in-an-empty-span",
    "src/storage/iterator/empty-spans.ts",
    "if (this.#spans.length > 0) this.#cutAt(key, 0, key.length);",
    "",
  ),
  mutant("edit-is-counted-twice", DATA, "if (isCounted) this.counters.change(edit, before, -1);", ""),
  mutant("put-leaves-chunks-behind", CHUNKS, "this.#delete(directoryKey, unused);", ""),
  mutant("flush-leaves-chunks-behind", DATA, "sections.push(SECTIONS.directories, SECTIONS.chunks);", ";"),
  mutant(
    "restart-forgets-the-shards-with-chunks",
    "src/replica/state/key-value-machine.ts",
    "withChunks: [...this.data.withChunks],",
    "",
  ),
  mutant("joined-value-survives-a-raft-snapshot", DATA, "this.#buffer.chunks.joined.clear();", ""),
  mutant(
    "snapshot-reads-the-newest-chunks",
    DATA,
    "(key) => this.#lookUp(key, snapshot)",
    "(key) => this.#lookUp(key, undefined)",
  ),
  mutant("chunks-below-level-10", CHUNKS, " && this.isAllowed()", ""),
  mutant(
    "repair-keeps-chunks-of-different-ages",
    "src/node/repair/data-survey.ts",
    "this.#noteAge(value, row);",
    "",
  ),
];
