/**
 * A process that writes to an embedded store until it is killed. It has several writers with their own keys.
 * Each batch contains its writer's name and number. Acknowledged batches are printed at once, one per line.
 * The process stops when its standard input ends, so it never outlives a test.
 */
import { writeSync } from "node:fs";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { open, type Store } from "../../src/storage/open.ts";
import type { Change } from "./store-history.ts";

export const WRITERS = 6;
/** The key with the number of a writer's last batch. */
export const countKey = (writer: number): string => `writer${writer}/!count`;

/** Limits with which a few hundred batches cause tables, merges, and new logs and manifests. */
export const WRITER_OPTIONS = {
  memtableBytes: 32 * 1024,
  blockBytes: 512,
  tableBytes: 16 * 1024,
  walFileBytes: 24 * 1024,
  manifestBytes: 2 * 1024,
  level0Tables: 2,
  level1Bytes: 64 * 1024,
  levelSizeRatio: 4,
};

/** The changes of batch `number` of a writer, always the same. */
export function changesOf(writer: number, number: number): Change[] {
  const random = seededRandom(writer * 1_000_003 + number);
  const changes: Change[] = Array.from({ length: 1 + random.below(4) }, () => {
    const key = `writer${writer}/${random.below(300)}`;
    if (random.below(4) === 0) return { kind: "delete", key };
    return { kind: "put", key, value: `${number}.${"v".repeat(random.below(200))}` };
  });
  return [...changes, { kind: "put", key: countKey(writer), value: String(number) }];
}

async function write(store: Store, writer: number, isOver: () => boolean): Promise<void> {
  const found = store.getSync(utf8(countKey(writer)));
  for (let number = Number(found === undefined ? 0 : fromUtf8(found)) + 1; !isOver(); number++) {
    const batch = store.batch();
    for (const change of changesOf(writer, number)) {
      if (change.kind === "put") batch.put(utf8(change.key), utf8(change.value));
      else if (change.kind === "delete") batch.delete(utf8(change.key));
    }
    // Every fourth batch is not synced. A crash of the process loses none of them.
    await store.write(batch, { sync: number % 4 !== 0 });
    writeSync(1, `${writer} ${number}\n`);
  }
}

if (import.meta.main) {
  let isOver = false;
  process.stdin.on("close", () => {
    isOver = true;
  });
  process.stdin.resume();
  writeSync(1, "begins\n");
  await using store = await open(process.argv[2]!, WRITER_OPTIONS);
  await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(store, writer, () => isOver)));
}
