/**
 * Tells the writes of the source's clients from the deletions that the source sends when keys or fields
 * expire. Both look alike in the stream.
 */
import { nameOfBytes } from "../../../lib/bytes.ts";
import { settled } from "../../retries.ts";
import { inBlocks } from "./blocks.ts";
import type { Target } from "./target.ts";
import { type Unit, type Words, weightOf, wordsOf } from "./units.ts";

const DELETIONS = ["DEL", "UNLINK", "HDEL"];
const NO_DEADLINE = -1;

/**
 * The time from which expiry alone explains all of these writes, by their deadlines in the copy. `Infinity`:
 * it never does. The units must not be applied yet.
 */
export async function dueTimeOf(units: readonly Unit[], target: Target): Promise<number> {
  if (units.some(({ writes }) => writes.some(({ name }) => !DELETIONS.includes(name))))
    return Number.POSITIVE_INFINITY;
  let dueMs = 0;
  for (const [database, own] of Map.groupBy(units, (unit) => unit.database)) {
    for (const block of inBlocks(questionsAbout(own), (args) => weightOf({ name: "", args }))) {
      const replies = await settled(block.map((args) => target.run<number | number[]>(args, database)));
      for (const time of replies.flat())
        dueMs = Math.max(dueMs, time === NO_DEADLINE ? Number.POSITIVE_INFINITY : Number(time));
    }
  }
  return dueMs;
}

/** The commands that return the deadlines of what the units delete. */
function* questionsAbout(units: readonly Unit[]): Generator<Words, void> {
  // When the last field of a hash expires, Valkey also deletes the key, which has no deadline.
  const hashes = new Set<string>();
  for (const { name, args, keys } of units.flatMap(({ writes }) => writes)) {
    if (name === "HDEL") {
      hashes.add(nameOfBytes(args[1]!));
      yield wordsOf("HPEXPIRETIME", args[1]!, "FIELDS", args.length - 2).concat(args.slice(2));
    } else for (const key of keys) if (!hashes.has(nameOfBytes(key))) yield wordsOf("PEXPIRETIME", key);
  }
}
