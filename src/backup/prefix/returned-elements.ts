import type { Receipt } from "../../data/receipts.ts";
import type { ScoredMember } from "../../data/sorted-set.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { RdbValue } from "../../redis/rdb/value.ts";

/** The value after `putBack` has returned the key's `receipts`, which are in the order of the pops. */
export function withReturned(value: RdbValue, receipts: readonly Receipt[]): RdbValue {
  if (receipts.length === 0) return value;
  const taken = (from: Receipt["source"]): ScoredMember[] =>
    receipts.flatMap(({ source, elements }) => (source === from ? elements : []));
  if (value.type === "zset") return { ...value, elements: withMissing(value.elements, taken("zset")) };
  if (value.type !== "list") return value;
  const [left, right] = [taken("left"), taken("right").reverse()];
  return { ...value, elements: between(left, value.elements, right) };
}

function* between(
  left: readonly ScoredMember[],
  list: Iterable<Uint8Array>,
  right: readonly ScoredMember[],
): Generator<Uint8Array> {
  for (const { member } of left) yield member;
  yield* list;
  for (const { member } of right) yield member;
}

function* withMissing(
  members: Iterable<ScoredMember>,
  taken: readonly ScoredMember[],
): Generator<ScoredMember> {
  const missing = new Map(taken.map((element) => [nameOfBytes(element.member), element]));
  for (const element of members) {
    missing.delete(nameOfBytes(element.member));
    yield element;
  }
  yield* missing.values();
}
