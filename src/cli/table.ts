import type { Look } from "./look.ts";

export interface TextTable {
  push(cells: readonly string[]): void;
  toString(): string;
}

export interface TableOptions {
  /** The columns that hold numbers. */
  readonly right?: readonly number[];
  /** The columns that a narrow terminal does without, the first one first. */
  readonly optional?: readonly number[];
}

/** Spaces between columns. */
export const GAP = 2;
/** The last column is not made narrower than this. */
const LAST_WIDTH_MIN = 12;

/**
 * An empty table, without borders so that more fits into a terminal of 80 x 24. In a narrow terminal it has
 * fewer columns, and the last one takes several lines.
 */
export function plainTable(
  head: readonly string[],
  { columns = Number.POSITIVE_INFINITY }: Pick<Look, "columns">,
  { right = [], optional = [] }: TableOptions = {},
): TextTable {
  const rows = [head];
  return {
    push: (cells) => void rows.push(cells),
    toString: () => {
      const widths = head.map((_, column) => Math.max(...rows.map((row) => Bun.stringWidth(row[column]!))));
      const widthOf = (shown: readonly number[]) =>
        shown.reduce((sum, column) => sum + widths[column]! + GAP, 0);
      let shown = [...head.keys()];
      for (const column of optional) {
        if (widthOf(shown) - GAP > columns) shown = shown.filter((each) => each !== column);
      }
      const last = shown.pop()!;
      const before = widthOf(shown);
      const room = Math.max(columns - before, LAST_WIDTH_MIN);
      return rows
        .flatMap((row) => {
          const cells = shown.map((column) => padded(row[column]!, widths[column]!, right.includes(column)));
          const start = cells.map((cell) => cell + " ".repeat(GAP)).join("");
          if (widths[last]! <= room) return [start + padded(row[last]!, widths[last]!, right.includes(last))];
          const [first, ...others] = Bun.wrapAnsi(row[last]!, room).split("\n");
          return [start + first, ...others.map((line) => " ".repeat(before) + line)];
        })
        .map((line) => line.trimEnd())
        .join("\n");
    },
  };
}

/** `padEnd` would count the escapes of colors, and wide characters as one column. */
function padded(cell: string, width: number, isRight: boolean): string {
  const space = " ".repeat(Math.max(0, width - Bun.stringWidth(cell)));
  return isRight ? space + cell : cell + space;
}
