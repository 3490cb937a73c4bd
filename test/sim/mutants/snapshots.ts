/**
 * Bugs of snapshot streams: parts that are lost or late, parts of an abandoned stream, streams that resume
 * after a disconnect, and the step that replaces a replica's data and log.
 */
import { type Mutant, mutant } from "./mutant.ts";

const RECEIVER = "src/replica/snapshot/snapshot-receiver.ts";
const SENDER = "src/replica/snapshot/snapshot-sender.ts";
const NO_DIGEST = { find: "if (digest !== part.digest) {", replace: "if (digest === -1) {" };

export const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  mutant(
    "abandoned-stream-leaves-its-data",
    "src/replica/snapshot/group-space.ts",
    "    this.clearInactive();\n    this.#writer = new",
    "    this.#writer?.cancel();\n    this.#writer = new",
  ),
  {
    name: "lost-snapshot-parts-go-unnoticed",
    file: RECEIVER,
    edits: [
      { find: "if (part.part !== stream.next) return", replace: "if (part.part < stream.next) return" },
      { find: "stream.next++", replace: "stream.next = part.part + 1" },
      NO_DIGEST,
    ],
  },
  {
    name: "new-stream-continues-an-abandoned-one",
    file: RECEIVER,
    edits: [
      {
        find: "if (stream.from === from && stream.term === term && stream.number === number) return stream;",
        replace: "if (stream.from === from && stream.term === term) return stream;",
      },
      NO_DIGEST,
    ],
  },
  mutant(
    "parts-lost-in-a-disconnect-are-not-resent",
    SENDER,
    "    for (const part of this.#window) this.#send(part);\n",
    "",
  ),
  mutant(
    "part-is-dropped-before-its-acknowledgement",
    SENDER,
    "this.#window[taken]!.part < next",
    "this.#window[taken]!.part <= next",
  ),
  mutant(
    "log-restarts-before-the-snapshot-is-durable",
    "src/replica/snapshot/snapshot-installer.ts",
    "    this.#installing = installing;\n",
    "    this.#installing = installing;\n    installing.isDurable = true;\n    done();\n",
  ),
  mutant(
    "old-log-survives-a-snapshot-and-a-crash",
    "src/replica/replica-recovery.ts",
    "if (base.index > log.compacted.index && log.term(base.index) !== base.term) {",
    "if (base.index < 0) {",
  ),
  mutant(
    "active-bank-is-not-persisted",
    "src/replica/applied-state.ts",
    "bank: this.#deps.space?.bank ?? 0,",
    "bank: 0,",
  ),
  mutant(
    "snapshot-refuses-the-longest-key",
    "src/replica/snapshot/snapshot-format.ts",
    "ENGINE_LIMITS.keyBytesMax - DATA_PREFIX_BYTES",
    "65_535",
  ),
];
