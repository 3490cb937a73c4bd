/** Bugs of the bounds on queues. */
import { type Mutant, mutant } from "./mutant.ts";

const FORWARDER = "src/routing/forwarder.ts";

export const WAITING_MUTANTS: readonly Mutant[] = [
  mutant(
    "write-queue-is-unbounded",
    "src/replica/replica.ts",
    "if (writes.isFull) {",
    "if (writes.waiting < 0) {",
  ),
  mutant(
    "forward-queue-is-unbounded",
    FORWARDER,
    "if (this.#heldBytes > 0 && this.#heldBytes + bytes > this.#deps.limits.bytesMax) {",
    "if (this.#heldBytes < 0) {",
  ),
  mutant(
    "oldest-read-waits-for-the-window",
    "src/server/redis/connection/scheduler.ts",
    "isQuery && pending !== this.#queue[0] && ",
    "isQuery && ",
  ),
  mutant("reply-queue-never-shrinks", "src/net/buffered-connection.ts", "    this.#protocol.trim();\n", ""),
  mutant("forwarded-bytes-are-never-released", FORWARDER, "    this.#heldBytes -= pending.bytes;\n", ""),
];
