import type { Batch } from "./source.ts";

/** Puts `prefix` before each key of a source. */
export async function* withKeyPrefix(
  batches: Iterable<Batch> | AsyncIterable<Batch>,
  prefix: Uint8Array,
): AsyncGenerator<Batch, void> {
  for await (const batch of batches) yield prefixed(batch, prefix);
}

/** A generator, because the importer must read each value before the source produces the next item. */
function* prefixed(batch: Batch, prefix: Uint8Array): Batch {
  for (const item of batch)
    yield item.kind === "key" ? { ...item, key: Buffer.concat([prefix, item.key]) } : item;
}
