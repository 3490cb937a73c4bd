/** Results go to standard output, and progress goes to standard error. */
import { plainTable } from "../../src/cli/table.ts";

/** `undefined` is a figure that was not measured. */
export type Cell = string | number | undefined;
type Rows = readonly (readonly Cell[])[];

/** Shows the progress. On a terminal, each text replaces the previous one. */
export function tell(progress: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r${progress}\u001b[K`);
  else if (progress !== "") process.stderr.write(`${progress}\n`);
}

export function report(...lines: readonly string[]): void {
  tell("");
  console.log(lines.join("\n"));
}

/** Prints a line of JSON, with numbers rounded to hundredths. */
export function reportJson(figures: object): void {
  report(
    JSON.stringify(figures, (_, value) => (typeof value === "number" ? Number(value.toFixed(2)) : value)),
  );
}

/** A table for terminals. Columns that have numbers are aligned to the right. */
export function tableOf(head: readonly string[], rows: Rows): string {
  const right = [...head.keys()].filter((column) => rows.some((row) => typeof row[column] !== "string"));
  const table = plainTable(head, {}, { right });
  for (const row of rows) table.push(row.map(textOf));
  return table.toString();
}

/** The first column is aligned to the left, and the others to the right. */
export function markdownTable(head: readonly string[], rows: Rows): string {
  const rule = head.map((_, column) => (column === 0 ? "---" : "---:"));
  return [head, rule, ...rows].map((row) => `| ${row.map(textOf).join(" | ")} |`).join("\n");
}

export function formatNumber(value: number): string {
  const digits = Number.isInteger(value) || value >= 100 ? 0 : value >= 10 ? 1 : 2;
  return value.toLocaleString("en-US", { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

function textOf(cell: Cell): string {
  return typeof cell === "number" ? formatNumber(cell) : (cell ?? "-");
}
