/** Bugs of the drafts: the collections that a leader keeps decoded. */
import { type Mutant, mutant } from "./mutant.ts";

const CACHE = "src/data/draft-cache.ts";
const DECODED = "src/data/decoded-collection.ts";
const DRAFTS = "src/replica/write/drafts.ts";
const EXECUTOR = "src/replica/write/executor.ts";
const OVERLAY = "src/replica/write/overlay.ts";
const TRANSACTION = "src/replica/write/write-transaction.ts";

export const PAGE_CACHE_MUTANTS: readonly Mutant[] = [
  mutant(
    "evicted-draft-loses-its-pending-writes",
    DRAFTS,
    "if (!draft.isReplaced) this.lost",
    "if (false) this.lost",
  ),
  mutant(
    "rollback-leaves-drafted-writes-unindexed",
    OVERLAY,
    "this.#indexDrafted();\n    this.#index.clear();",
    "this.#index.clear();",
  ),
  mutant(
    "watch-ignores-drafts",
    OVERLAY,
    "if (this.#pendingDraft(shard, keyspace, key) !== undefined) return true;",
    "",
  ),
  mutant("scan-ignores-drafts", OVERLAY, "ScanPage {\n    this.#indexDrafted();", "ScanPage {"),
  mutant(
    "damaged-draft-hides-its-pending-writes",
    OVERLAY,
    "needsRoot) this.#indexDrafted();",
    "needsRoot) {}",
  ),
  mutant("replaced-draft-is-indexed-late", OVERLAY, "?.isReplaced === false", " !== undefined"),
  mutant("draft-survives-a-rollback", OVERLAY, "this.drafts.undo(mutations[i]!);", ";"),
  mutant(
    "draft-survives-a-restore",
    EXECUTOR,
    "this.#overlay.drafts.clear();\n    const outcome",
    "const outcome",
  ),
  mutant(
    "draft-survives-a-term",
    EXECUTOR,
    "this.#overlay.drafts.clear();\n    this.#overlay",
    "this.#overlay",
  ),
  mutant("draft-survives-a-flush", DRAFTS, 'if (mutation.kind === "clear")', "if (false)"),
  mutant(
    "draft-survives-a-put",
    DRAFTS,
    "else this.#replace(draft);",
    'else if (mutation.kind !== "put") this.#replace(draft);',
  ),
  mutant("draft-has-its-old-deadline", DRAFTS, "draft.deadline = mutation.deadline;", ""),
  mutant("draft-never-expires", TRANSACTION, "endOfKey(draft.deadline, fieldExpiryIn(draft.header))", "0"),
  mutant("damaged-draft-is-used-again", TRANSACTION, " || draft.isEdited", ""),
  mutant(
    "evicted-page-loses-its-pending-edits",
    DECODED,
    "this.missingRevision = Math.max(this.missingRevision, page.revision);",
    "",
  ),
  mutant(
    "buffer-of-a-cached-page-is-reused",
    CACHE,
    "page.owner === undefined ? page.release() : undefined",
    "page.release()",
  ),
  mutant(
    "draft-grows-without-a-charge",
    CACHE,
    "const bytes = page.memoryBytes",
    "const bytes = page.chargedBytes || page.memoryBytes",
  ),
  mutant(
    "drafts-exceed-their-memory",
    CACHE,
    "this.#bytes > this.#bytesMax",
    "this.#bytes > 2 * this.#bytesMax",
  ),
  mutant("read-uses-a-pending-draft", DRAFTS, " && draft.revision <= this.appliedRevision", ""),
  mutant("read-uses-a-newer-draft", DECODED, " || this.revision !== revision", ""),
  mutant("read-uses-a-damaged-draft", DECODED, "this.isEdited || ", ""),
  mutant(
    "paused-cursor-holds-a-page-of-a-draft",
    "src/data/tree/tree.ts",
    "this.#toRank(isReverse ? to - 1 : from)",
    'this.#toRank(isReverse ? to - 1 : from, "lookup")',
  ),
  mutant(
    "overlay-repeats-an-applied-edit",
    "src/replica/write/pending-value.ts",
    "this.#edits = this.#edits.filter(({ revision }) => revision > applied);",
    "if (this.#edits.every(({ revision }) => revision <= applied)) this.#edits = [];",
  ),
];
