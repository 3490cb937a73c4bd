/** A store with sections of one letter, such as `a001` to `a100`, for the tests of imports. */
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import type { DurableEngine, TableImport, WriteBatch } from "../../../src/storage/engine.ts";
import { openLsm } from "../../../src/storage/lsm.ts";
import type { LsmOptions } from "../../../src/storage/lsm-options.ts";
import { inlineBackground } from "../inline-background.ts";
import type { MemoryFileSystem } from "../memory-fs.ts";
import type { VirtualClock } from "../virtual-clock.ts";

export const DIRECTORY = "/d/store";
const silent = (): void => {};

/** Each job of the background thread takes a millisecond. */
export function openSections(
  fs: MemoryFileSystem,
  clock: VirtualClock,
  options: Partial<LsmOptions> = {},
): Promise<DurableEngine> {
  const background = inlineBackground(fs, () => new Promise((resolve) => clock.timer(1, resolve)));
  const log = { debug: silent, info: silent, warn: silent, error: silent };
  const sizes = {
    tableBytes: 4000,
    blockBytes: 256,
    sectionPrefixBytes: 1,
    largeSectionBytes: 2000,
    retryMs: 20,
  };
  return openLsm({ fs, clock, background, log }, DIRECTORY, { ...sizes, ...options });
}

export function rangeOfSection(letter: string): [gte: Uint8Array, lt: Uint8Array] {
  return [utf8(letter), Uint8Array.of(letter.charCodeAt(0) + 1)];
}

/** Puts `count` keys of a section, from the number `first` on. A value has 100 bytes. */
export function batchOf(
  engine: DurableEngine,
  letter: string,
  count: number,
  first = 0,
  text = letter,
): WriteBatch {
  const batch = engine.newBatch();
  for (let n = first; n < first + count; n++)
    batch.put(utf8(`${letter}${String(n).padStart(5, "0")}`), utf8(text.padEnd(100, ".")));
  return batch;
}

/**
 * Begins an import of `count` keys, a multiple of ten, into each section. Throws if a section is declined.
 */
export function importSections(engine: DurableEngine, letters: string, count: number): TableImport {
  const pending = engine.beginImport(silent);
  for (const letter of letters) {
    if (!pending.addRange(...rangeOfSection(letter))) throw new Error(`section ${letter} is not empty`);
    for (let n = 0; n < count; n += 10) pending.write(batchOf(engine, letter, 10, n));
  }
  return pending;
}

/** The number of keys by section. */
export function countSections(engine: DurableEngine): Record<string, number> {
  const counts: Record<string, number> = {};
  using iterator = engine.iterate({});
  while (iterator.next()) {
    const letter = fromUtf8(iterator.key)[0]!;
    counts[letter] = (counts[letter] ?? 0) + 1;
  }
  return counts;
}
