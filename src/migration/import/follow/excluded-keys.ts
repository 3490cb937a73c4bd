/** Tells the excluded keys of the cluster, which an import must leave alone, from the keys of its copy. */
import { keyAfter } from "../../../../protocol/key-after.ts";
import type { Exclusions } from "../../exclusions.ts";
import { type Words, wordsOf } from "./units.ts";

export interface SortedKeys {
  readonly copied: Uint8Array[];
  /** The keys that have an excluded type, but no excluded name. */
  readonly ofExcludedType: Uint8Array[];
}

/** Lists the shard of `shardKey` in pages. `run` returns the reply to a command. */
export async function* sortedKeys(
  exclusions: Exclusions,
  shardKey: Uint8Array,
  run: (command: Words) => Promise<unknown>,
): AsyncGenerator<SortedKeys, void> {
  for (let start: Uint8Array | undefined = new Uint8Array(); start !== undefined; ) {
    const listed = (await run(wordsOf("IMPORTMARK", shardKey, "LIST", start))) as (Uint8Array | string)[];
    if (listed.length === 0) return;
    const page: SortedKeys = { copied: [], ofExcludedType: [] };
    for (let at = 0; at < listed.length; at += 2) {
      const [key, type] = listed.slice(at, at + 2) as [Uint8Array, string];
      if (!exclusions.hasName(key)) page[exclusions.hasType(type) ? "ofExcludedType" : "copied"].push(key);
    }
    yield page;
    start = keyAfter(listed.at(-2) as Uint8Array);
  }
}
