/**
 * Divides the test files into parts. A part is what one `bun test` process runs: a slow file, or the quick
 * files of a folder, which would otherwise spend most of their time loading the same modules.
 */

export interface Part {
  /** The path of the file or the folder. */
  readonly name: string;
  readonly files: readonly string[];
  /** The part's duration in an earlier run, or `undefined` if the part is new. */
  readonly usualSeconds: number | undefined;
}

export const isSlow = (file: string): boolean => file.endsWith(".slow.test.ts");

/**
 * Returns the parts in the order in which they should start. The longest come first, so that no core idles at
 * the end of the run. A new part could be of any length, so it counts as the longest.
 */
export function partsOf(files: readonly string[], usualSeconds: Readonly<Record<string, number>>): Part[] {
  const length = (part: Part): number => part.usualSeconds ?? Number.MAX_SAFE_INTEGER;
  return [...Map.groupBy(files.toSorted(), nameOfPart)]
    .map(([name, members]) => ({ name, files: members, usualSeconds: usualSeconds[name] }))
    .sort((a, b) => length(b) - length(a));
}

function nameOfPart(file: string): string {
  return isSlow(file) ? file : /^(?:src\/|test\/)?[^/]+/.exec(file)![0];
}
