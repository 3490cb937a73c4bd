/**
 * The names of the files in a store's directory. All kinds share one sequence of numbers, and a number is
 * never used twice.
 */
export type FileKind = "table" | "wal" | "manifest";

/** Names the current manifest. */
export const CURRENT = "CURRENT";
/** Locked while the directory is open. */
export const LOCK = "LOCK";
/** For files that are renamed when they are complete, and for test writes. */
export const TEMPORARY_SUFFIX = ".tmp";

const NAME = /^(\d{6,15})\.(table|wal|manifest)$/;

/** `000012.table` */
export function fileName(number: number, kind: FileKind): string {
  return `${String(number).padStart(6, "0")}.${kind}`;
}

export function filePath(directory: string, number: number, kind: FileKind): string {
  return `${directory}/${fileName(number, kind)}`;
}

/** The number and kind in a name, or `undefined` for any other name. */
export function parseFileName(name: string): { number: number; kind: FileKind } | undefined {
  const match = NAME.exec(name);
  return match === null ? undefined : { number: Number(match[1]), kind: match[2] as FileKind };
}
