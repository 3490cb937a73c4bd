/** Tells the excluded keys of the cluster, which an import must leave alone, from the keys of its copy. */
import { fromUtf8 } from "../../../lib/bytes.ts";
import type { Exclusions } from "../../exclusions.ts";
import { type Words, wordsOf } from "./units.ts";

/** Runs commands in one database, and returns their replies. */
export type RunAll = (commands: readonly Words[]) => Promise<readonly unknown[]>;

export interface SortedKeys {
  readonly copied: Words;
  /** The keys that have an excluded type, but no excluded name. */
  readonly ofExcludedType: Words;
}

const PAGE_KEYS = 500;

/** Scans a database. The caller may delete the keys of a page before it takes the next one. */
export async function* sortedKeys(exclusions: Exclusions, run: RunAll): AsyncGenerator<SortedKeys, void> {
  let cursor = "0";
  do {
    const [[next, page]] = (await run([wordsOf("SCAN", cursor, "COUNT", PAGE_KEYS)])) as [
      [Uint8Array, Words],
    ];
    cursor = fromUtf8(next);
    const keys = page.filter((key) => !exclusions.hasName(key));
    const types =
      exclusions.hasTypes && keys.length > 0 ? await run(keys.map((key) => wordsOf("TYPE", key))) : [];
    const hasType = (_: unknown, at: number): boolean => exclusions.hasType(types[at] as string | undefined);
    yield { copied: keys.filter((key, at) => !hasType(key, at)), ofExcludedType: keys.filter(hasType) };
  } while (cursor !== "0");
}
