/** Bugs of requests and entries that wait for the disk. */
import { type Mutant, mutant } from "./mutant.ts";

const WRITE_QUEUE = "src/replica/write/write-queue.ts";

export const COLD_DISK_MUTANTS: readonly Mutant[] = [
  mutant("parked-write-is-overtaken", WRITE_QUEUE, "this.#parked.waitBefore(write) ??", ""),
  {
    name: "deposed-leader-proposes-a-parked-write",
    file: WRITE_QUEUE,
    edits: [
      { find: "    this.#unparkAll();\n    this.#refuse(", replace: "    this.#refuse(" },
      {
        find: "if (!this.#core.acceptsProposals) {",
        replace: "if (!this.#core.acceptsProposals && !this.#parked.hasReady) {",
      },
    ],
  },
  mutant(
    "parked-write-stays-with-the-parent",
    WRITE_QUEUE,
    "    this.#unparkAll();\n    if (child !== undefined) {",
    "    if (child !== undefined) {",
  ),
  // The entry counts as applied, because a gap in the indexes would stop the node at once.
  mutant(
    "follower-applies-past-an-entry-that-waits",
    "src/replica/entry-applier.ts",
    "proposed) === false) break;",
    "proposed) === false) {\nif (proposed !== undefined) break;\nthis.#apply(entry, nowMs, []);\ncontinue;\n}",
  ),
];
