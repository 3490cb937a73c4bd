/**
 * What `found` lacks of `released`, one line for each difference: every field must still be there, with a
 * value of the same type. More fields are fine, and so are other values. Every element of an array must have
 * the fields of the first one that was released. On either side, `null` and an empty array tell nothing.
 */
export function missingFields(released: unknown, found: unknown, path = "answer"): string[] {
  if (found === undefined) return [`${path} is missing`];
  if (released === null || found === null) return [];
  if (typeOf(released) !== typeOf(found)) return [`${path} is ${typeOf(found)}, and was ${typeOf(released)}`];
  if (Array.isArray(released) && Array.isArray(found)) {
    if (released.length === 0) return [];
    return found.flatMap((element, i) => missingFields(released[0], element, `${path}[${i}]`));
  }
  if (typeof released !== "object") return [];
  const fields = found as Record<string, unknown>;
  return Object.entries(released as object).flatMap(([name, value]) =>
    value === undefined ? [] : missingFields(value, fields[name], `${path}.${name}`),
  );
}

function typeOf(value: unknown): string {
  if (Array.isArray(value)) return "an array";
  if (value instanceof Uint8Array) return "bytes";
  return typeof value === "bigint" ? "number" : typeof value;
}
