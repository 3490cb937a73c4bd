/**
 * This folder has JSON documents. A document is stored as canonical text (`normalize.ts`) after the header of
 * a collection, and has no pages. A path selects ranges of that text, and an edit is a list of splices, so
 * the log holds only the change. For example, `JSON.SET user:1 $.age 37` does this:
 *
 *     const document = openDocument(transaction, key);
 *     const [age] = select(parsePath(path), document.root, work);
 *     editDocument(transaction, key, document, [replacing(age.start, age.end, value)], "json.set");
 *
 * Only this file uses a transaction.
 */
import type { Splice } from "../../../protocol/log/mutations.ts";
import { emptyHeader, encodeMetadata, STATE_OFFSET, typeOf } from "../collection-header.ts";
import { wrongType } from "../errors.ts";
import type { EventName } from "../events.ts";
import { noteRead } from "../note-read.ts";
import type { KeyEntry, Transaction } from "../transaction.ts";
import { lengthOf, partOf, splicedPartOf } from "../value-parts.ts";
import type { Work } from "../work-meter.ts";
import { isStatic, type Path } from "./path.ts";
import { select } from "./select.ts";
import { coalesced, growthOf } from "./splices.ts";
import { checkedSize, rootOf, type Value } from "./text.ts";

export interface Document {
  /** Its text is borrowed until the next call of a method of the transaction. */
  readonly root: Value;
  readonly entry: KeyEntry;
}

const HEADER = emptyHeader("json");
/** About the size of a splice in the log, without its key and its value. */
const SPLICE_BYTES = 24;
/**
 * A splice may move the rest of the text in memory. One edit moves at most about this many bytes, or has at
 * most about `FEW_SPLICES`.
 */
const MOVED_BYTES_MAX = 64 * 1024 * 1024;
const FEW_SPLICES = 8;
/** Scanning the last of these shares of a text takes about half as long as joining all its chunks. */
const PREFIX_SHARES = [1 / 256, 1 / 16];

/**
 * Returns `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if it has another type. Pass
 * `path` if only its matches are used: the root's text may then end anywhere behind them.
 */
export function openDocument(transaction: Transaction, key: Uint8Array, path?: Path): Document | undefined {
  const entry = transaction.get(key);
  if (entry === undefined) return undefined;
  if (typeOf(entry) !== "json") throw wrongType();
  noteRead(transaction, key);
  const prefix =
    entry.lacksValue && path !== undefined ? prefixFor(path, entry, transaction.work) : undefined;
  return { root: rootOf(prefix ?? entry.value.subarray(STATE_OFFSET)), entry };
}

/** The beginning of a text that is stored in chunks, if it has the only match of the path. */
function prefixFor(path: Path, entry: KeyEntry, work: Work): Uint8Array | undefined {
  const { segments } = path;
  const countsFromEnd = segments.some((segment) => segment.kind === "indexes" && segment.indexes[0]! < 0);
  if (segments.length === 0 || countsFromEnd || !isStatic(path)) return undefined;
  for (const share of PREFIX_SHARES) {
    const prefix = partOf(entry, STATE_OFFSET, STATE_OFFSET + Math.ceil(lengthOf(entry) * share));
    const [match] = select(path, rootOf(prefix), work);
    // A scan that meets the cut ends at or behind it.
    if (match !== undefined && match.end < prefix.length) return prefix;
  }
  return undefined;
}

/** Replaces whatever the key holds with a copy of `text`, which must be a result of `normalizeJson`. */
export function writeDocument(
  transaction: Transaction,
  key: Uint8Array,
  text: Uint8Array,
  deadline: number,
  event: EventName,
): void {
  transaction.putCollection(key, encodeMetadata(HEADER, text), deadline, event);
}

/**
 * Applies the splices to a document that was just opened. Does nothing if there are none. Throws `JsonError`
 * if the document would become too large.
 */
export function editDocument(
  transaction: Transaction,
  key: Uint8Array,
  { root: { text }, entry }: Document,
  splices: readonly Splice[],
  event: EventName,
): void {
  if (splices.length === 0) return;
  const textBytes = lengthOf(entry) - STATE_OFFSET;
  const size = checkedSize(textBytes + growthOf(splices), transaction.limits);
  const splicesMax = Math.max(FEW_SPLICES, MOVED_BYTES_MAX / size);
  const gapMin = Math.max(
    key.length + SPLICE_BYTES,
    splices.length > splicesMax ? textBytes / splicesMax : 0,
  );
  const joined = splices.length === 1 ? splices : coalesced(text, splices, gapMin, transaction.work);
  const counted = entry.revision === transaction.revision ? textBytes : 0;
  // The text may come from a cache. Applying the splices reads the stored chunks, and must not meet damage.
  if (entry.lacksValue)
    for (const splice of joined) splicedPartOf(entry, { ...splice, offset: STATE_OFFSET + splice.offset });
  // The splices are applied from the end, so that the offsets of the others stay valid. Those that shrink the
  // text go first, because a restore from a backup checks the limit of a value after each splice.
  const logged: Splice[] = [];
  const shrinking: Splice[] = [];
  let removed = 0;
  for (const { offset, length, value } of joined) {
    if (value.length >= length) logged.push({ offset: STATE_OFFSET + offset - removed, length, value });
    else shrinking.push({ offset: STATE_OFFSET + offset, length, value });
    removed += Math.max(0, length - value.length);
  }
  for (const splice of shrinking) logged.push(splice);
  transaction.work.chargeBytes(logged.length * size);
  transaction.editMetadata(key, logged.reverse(), Math.max(0, size - counted), event);
}
