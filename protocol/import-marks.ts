/**
 * What nodes read in the import marks of `flotilla import --follow`. The rest of a mark is opaque to them.
 */

/** While the version of a mark begins with this, only the import may write. */
export const READ_ONLY_VERSION = "read-only:";

export type ImportKind = "none" | "writable" | "readOnly";

/** `mark` is empty if there is none. */
export function importKindOf(mark: string): ImportKind {
  return mark === "" ? "none" : mark.startsWith(READ_ONLY_VERSION) ? "readOnly" : "writable";
}

/** When the import wrote a mark, by its own wall clock; 0: the mark does not say. */
export function savedMsOf(mark: string): number {
  return Number(/"savedMs":(\d{1,15})/.exec(mark)?.[1] ?? 0);
}
