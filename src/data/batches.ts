import type { Work } from "./work-meter.ts";

/** A batch is sorted without a check of the clock, and its items are in memory together. */
const BATCH_ITEMS_MAX = 128 * 1024;
const BATCH_BYTES_MAX = 8 * 1024 * 1024;

/** The elements of a bulk write. A source may produce `undefined` for other work, which is only metered. */
export type Elements<Element> = Iterable<Element | undefined>;

/**
 * Divides elements into the batches in which a tree takes them. An array must not contain `undefined`. It is
 * in memory already, so it is divided only if it has too many elements.
 */
export function inBatches<Element>(
  elements: Elements<Element>,
  bytesOf: (element: Element) => number,
  work: Work,
): Iterable<readonly Element[]> {
  return Array.isArray(elements) && elements.length <= BATCH_ITEMS_MAX
    ? [elements]
    : collect(elements, bytesOf, work);
}

export function lengthOf({ length }: Uint8Array): number {
  return length;
}

function* collect<Element>(
  elements: Elements<Element>,
  bytesOf: (element: Element) => number,
  work: Work,
): Generator<Element[], void> {
  let batch: Element[] = [];
  let bytes = 0;
  for (const element of elements) {
    work.chargeBytes();
    if (element === undefined) continue;
    bytes += bytesOf(element);
    if (batch.push(element) < BATCH_ITEMS_MAX && bytes < BATCH_BYTES_MAX) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}
