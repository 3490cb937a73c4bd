/** Compares JSON values, for filters and JSON.ARRINDEX. */
import { compareBytes } from "../../lib/bytes.ts";
import type { Work } from "../work-meter.ts";
import { numberOf } from "./number.ts";
import {
  bytesOf,
  contentOf,
  firstChild,
  isContainer,
  isTrue,
  kindOf,
  latin1Of,
  membersByName,
  nameOf,
  nextSibling,
  type Value,
} from "./text.ts";

/**
 * Whether two values are equal, whatever the order of their members. `1` and `1.0` are equal `byValue`, but
 * not `byType`.
 */
export function isEqual(a: Value, b: Value, numbers: "byValue" | "byType", work: Work): boolean {
  const kind = kindOf(a);
  if (kind !== kindOf(b)) return false;
  if (kind === "number") {
    const [x, y] = [numberOf(a), numberOf(b)];
    return typeof x === typeof y ? x === y : numbers === "byValue" && Number(x) === Number(y);
  }
  const size = a.end - a.start;
  if (size === b.end - b.start) {
    work.chargeBytes(size);
    if (compareBytes(bytesOf(a), bytesOf(b)) === 0) return true;
  }
  if (!isContainer(a)) return false;
  const members = kind === "object" ? membersByName(b, work) : undefined;
  let other = firstChild(b, work);
  for (let child = firstChild(a, work); child !== undefined; child = nextSibling(child, work)) {
    const counterpart = members === undefined ? other : members.get(latin1Of(nameOf(child)));
    if (other === undefined || counterpart === undefined) return false;
    if (!isEqual(child, counterpart, numbers, work)) return false;
    other = nextSibling(other, work);
  }
  return other === undefined;
}

/** Negative, zero or positive. NaN for arrays, objects, and values of different kinds. */
export function orderOf(a: Value, b: Value, work: Work): number {
  switch (kindOf(a) === kindOf(b) ? kindOf(a) : undefined) {
    case "number": {
      const [x, y] = [numberOf(a), numberOf(b)];
      return typeof x === "bigint" && typeof y === "bigint" ? Number(x - y) : Number(x) - Number(y);
    }
    case "string":
      return compareBytes(contentOf(a, work), contentOf(b, work));
    case "boolean":
      return Number(isTrue(a)) - Number(isTrue(b));
    case "null":
      return 0;
    default:
      return Number.NaN;
  }
}
