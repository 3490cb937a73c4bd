/** Bugs of the edits that every replica applies: in the memtable, or to a resident string. */
import { type Mutant, mutant } from "./mutant.ts";

const MEMTABLE = "src/storage/memtable/memtable.ts";
const BUFFER = "src/replica/state/apply-buffer.ts";
const VALUES = "src/replica/state/resident-values.ts";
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
    "resident-values-survive-a-raft-snapshot",
    DATA,
    "to the old data.\n    this.writeBack();",
    "to the old data.",
  ),
  mutant(
    "resident-values-survive-their-replica",
    "src/replica/replica-host.ts",
    "this.#deps.buffer.beforeSeal();",
    "",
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
    "raft-snapshot-lacks-resident-values",
    "src/replica/snapshot/group-space.ts",
    "this.#group.writeBack();",
    "",
  ),
];
