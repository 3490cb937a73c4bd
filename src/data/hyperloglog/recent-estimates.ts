/**
 * PFCOUNT is a read, so it cannot store its estimate in the value, as Redis does. Instead, the node remembers
 * some dense sketches with their estimates. Comparing a sketch costs far less than counting its registers,
 * and equal bytes have equal estimates, so nothing needs to be invalidated.
 */
import { equalBytes } from "../../lib/bytes.ts";
import { xxh32Of } from "../../lib/hash.ts";
import { estimate } from "./estimate.ts";
import { histogramOf, isDense } from "./format.ts";

/** Each slot takes 12 KiB, once it is used. */
const SLOTS = 64;
const slots = new Map<number, { readonly sketch: Uint8Array; count: bigint }>();

/** The key only selects the slot. Throws `CorruptSketch`. */
export function estimateOf(key: Uint8Array, sketch: Uint8Array): bigint {
  if (!isDense(sketch)) return estimate(histogramOf(sketch));
  const index = xxh32Of(key, 0, key.length) % SLOTS;
  let slot = slots.get(index);
  if (slot !== undefined && equalBytes(slot.sketch, sketch)) return slot.count;
  slot ??= { sketch: new Uint8Array(sketch.length), count: 0n };
  slot.count = estimate(histogramOf(sketch));
  slot.sketch.set(sketch);
  slots.set(index, slot);
  return slot.count;
}
