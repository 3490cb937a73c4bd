/** The patterns of SORT's options BY and GET, which name a string or a field of a hash for each element. */

import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import { typeOf } from "../../data/collection-header.ts";
import { openHash } from "../../data/hash.ts";
import { noteRead } from "../../data/note-read.ts";
import type { Transaction } from "../../data/transaction.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";

export type SortPattern =
  | { readonly kind: "element" | "nothing" }
  | { readonly kind: "key"; readonly prefix: string; readonly suffix: string; readonly field?: Uint8Array };

/**
 * `#` is the element itself. Otherwise the element replaces the first `*`, and `->field` may follow the key.
 */
export function parseSortPattern(argument: Uint8Array): SortPattern {
  const text = nameOfBytes(argument);
  if (text === "#") return { kind: "element" };
  const star = text.indexOf("*");
  if (star < 0) return { kind: "nothing" };
  const prefix = text.slice(0, star);
  const arrow = text.indexOf("->", star);
  if (arrow < 0 || arrow + 2 === text.length) return { kind: "key", prefix, suffix: text.slice(star + 1) };
  return { kind: "key", prefix, suffix: text.slice(star + 1, arrow), field: argument.subarray(arrow + 2) };
}

/** The key that the pattern names for an element, if such a key can exist. */
export function keyFor(pattern: SortPattern, element: string): Uint8Array | undefined {
  if (pattern.kind !== "key") return undefined;
  const name = pattern.prefix + element + pattern.suffix;
  return name.length > KEY_BYTES_MAX ? undefined : bytesOfName(name);
}

/** A key of another type counts as missing. The result is borrowed until the next call on the transaction. */
export function lookUp(
  transaction: Transaction,
  pattern: SortPattern,
  element: string,
): Uint8Array | undefined {
  transaction.work.chargeBytes(element.length);
  if (pattern.kind !== "key") return pattern.kind === "element" ? bytesOfName(element) : undefined;
  const key = keyFor(pattern, element);
  const entry = key && transaction.get(key);
  if (entry === undefined) return undefined;
  noteRead(transaction, key!);
  if (pattern.field === undefined) return entry.isCollection ? undefined : entry.value;
  return typeOf(entry) === "hash" ? openHash(transaction, key!)!.get(pattern.field) : undefined;
}
