import { describeIndex } from "../index-info.ts";
import type { ItemPage } from "./source.ts";

/** Puts `prefix` before each key of a source. */
export async function* withKeyPrefix(
  itemPages: Iterable<ItemPage> | AsyncIterable<ItemPage>,
  prefix: Uint8Array,
): AsyncGenerator<ItemPage, void> {
  for await (const itemPage of itemPages) yield prefixed(itemPage, prefix);
}

/** A generator, because the importer must read each value before the source produces the next item. */
function* prefixed(itemPage: ItemPage, prefix: Uint8Array): ItemPage {
  for (const item of itemPage) {
    if (item.kind === "index") {
      const reason = `${describeIndex(item.name)}: --key-prefix renames the keys that it covers`;
      yield { kind: "refused", keyspace: item.keyspace, reason };
    } else yield item.kind === "key" ? { ...item, key: Buffer.concat([prefix, item.key]) } : item;
  }
}
