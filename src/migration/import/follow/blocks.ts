/** Packs writes into the blocks that the target receives. */
import { CALL_BYTES_MAX, KEY_BYTES_MAX } from "../../../../protocol/limits.ts";
import { clearing, type Database } from "./target.ts";
import { type Words, type Write, wordsOf } from "./units.ts";

/** A node serves no other request during a block. */
const BLOCK_WEIGHT = 256 * 1024;
/** An MSET of this many small SETs stays within the limits of a command. */
const MERGED_SETS_MAX = Math.floor(CALL_BYTES_MAX / KEY_BYTES_MAX);

/** Divides items into runs that each end as soon as they have the weight of a block. */
export function* inBlocks<Item>(
  items: Iterable<Item>,
  weigh: (item: Item) => number,
): Generator<Item[], void> {
  let block: Item[] = [];
  let weight = 0;
  for (const item of items) {
    block.push(item);
    weight += weigh(item);
    if (weight < BLOCK_WEIGHT) continue;
    yield block;
    [block, weight] = [[], 0];
  }
  if (block.length > 0) yield block;
}

/**
 * `origins` has the write of each command. Consecutive plain SETs become one MSET, which takes both sides far
 * less time.
 */
export function commandsOf(
  writes: readonly Write[],
  database: Database,
): { commands: Words[]; origins: Write[] } {
  const commands: Words[] = [];
  const origins: Write[] = [];
  let strings: Uint8Array[] | undefined;
  for (const write of writes) {
    const { name, args } = write;
    // A command that may exceed a limit stays alone, so that an error names its key.
    const isPlainSet =
      name === "SET" && args.length === 3 && args[1]!.length + args[2]!.length <= KEY_BYTES_MAX;
    if (isPlainSet && strings !== undefined && strings.length < 2 * MERGED_SETS_MAX) {
      strings.push(args[1]!, args[2]!);
      continue;
    }
    strings = isPlainSet ? wordsOf("MSET", args[1]!, args[2]!) : undefined;
    for (const command of name === "FLUSHDB" ? database.shardKeys.map(clearing) : [strings ?? args]) {
      commands.push(command);
      origins.push(write);
    }
  }
  return { commands, origins };
}
