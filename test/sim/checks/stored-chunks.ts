import { nameOfBytes } from "../../../src/lib/bytes.ts";
import { chunksIn, headOf } from "../../../src/replica/state/chunks/chunk-format.ts";
import {
  chunkKeyOf,
  DATA_PREFIX_BYTES,
  directoryKeyOf,
  partsOf,
  SECTIONS,
  shardOfEngineKey,
} from "../../../src/replica/state/engine-keys.ts";
import { keyspaceShardOf } from "../../../src/replica/state/keyspace-shards.ts";
import type { Engine, ScanRange } from "../../../src/storage/engine.ts";

/** Checks that a range has exactly the directories and chunks that its heads need. */
export function problemOfChunks(
  engine: Engine,
  range: ScanRange,
  withChunks: ReadonlySet<number>,
): string | undefined {
  /** By engine key: the length of a directory's value, or of a chunk. */
  const expected = new Map<string, number>();
  using row = engine.iterate(range);
  while (row.next()) {
    const { key, value } = row;
    const section = key[DATA_PREFIX_BYTES]!;
    const head = section < SECTIONS.pages ? headOf(row.isCollection, value) : undefined;
    const name = nameOfBytes(key);
    if (head !== undefined) {
      if (!withChunks.has(keyspaceShardOf(shardOfEngineKey(key), partsOf(key).keyspace)))
        return `\`withChunks\` omits the value ${JSON.stringify(name)}`;
      expected.set(nameOfBytes(directoryKeyOf(key)), head.length);
    } else if (section >= SECTIONS.directories) {
      const chunks = section === SECTIONS.directories ? chunksIn(value) : [];
      const length = chunks.at(-1)?.end ?? value.length;
      if (expected.get(name) !== length)
        return `the row ${JSON.stringify(name)} stands for ${length} bytes, but should for ${expected.get(name) ?? "none"}`;
      expected.delete(name);
      for (const { number, start, end } of chunks)
        expected.set(nameOfBytes(chunkKeyOf(key, number)), end - start);
    }
  }
  const [missing] = expected.keys();
  return missing === undefined ? undefined : `the row ${JSON.stringify(missing)} of a long value is missing`;
}
