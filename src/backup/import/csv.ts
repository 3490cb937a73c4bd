/** CSV with a header, as spreadsheets and databases write it. Each row is a string. */
import { type CsvError, Parser } from "csv-parse";
import { parse } from "csv-parse/sync";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { utf8 } from "../../lib/bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import type { Item } from "../items.ts";
import type { Job, JobError } from "../job.ts";
import type { Batch, SourceOptions } from "./source.ts";
import { badInput, lineBreaksIn, peek, readText, startingWith } from "./text-file.ts";

interface Header {
  readonly names: readonly string[];
  readonly keyAt: number;
  readonly valueAt: number;
  readonly delimiter: string;
  /** Whether spaces surround the names, and so the cells. */
  readonly isPadded: boolean;
  readonly line: number;
  /** The offset of the first row. */
  readonly end: number;
}

const DELIMITERS = [",", ";", "\t", "|"];
const HEADER_LINES_MAX = 50;
const HEADER_CHARACTERS_MAX = 64 * 1024;
const ROW_BYTES_MAX = 4 * VALUE_BYTES_MAX;
/** As many as a spreadsheet has columns. Further delimiters count as text, so that the limit of a row applies to them. */
const EXTRA_CELLS_MAX = 16_384;
/** The label of a row that a spreadsheet adds below the data. */
const TOTALS =
  /^\s*(?:(?:grand |sub-?)?totals?|sum|summe|gesamt|gesamtergebnis|totale|totaal|somme)\s*:?\s*$/i;
const OPEN_QUOTE = "a quoted cell does not end; close it, and write a quote within it twice";

/** Names match whatever their letter case, and the spaces around them. */
export const plainName = (name: string): string => name.trim().normalize().toLowerCase();

export async function* csvSource(
  path: string,
  job: Job,
  options: SourceOptions,
): AsyncGenerator<Batch, void> {
  const pieces = readText(path, job, options.encoding);
  try {
    const start = await peek(pieces, ({ length }) => length >= HEADER_CHARACTERS_MAX);
    const header = findHeader(start, options);
    const unused = header.names.filter(
      (name, at) => name !== "" && at !== header.keyAt && at !== header.valueAt,
    );
    if (unused.length > 0) job.warn(`these columns are not imported: ${shorten(unused.join(", "))}`);
    yield* readRows(startingWith(start.slice(header.end), pieces), header, job);
  } finally {
    await pieces.return();
  }
}

/** The header is the first line that has both columns, with any delimiter. Lines above it are titles. */
function findHeader(
  start: string,
  { keyColumn = "key", valueColumn = "value", delimiter }: SourceOptions,
): Header {
  let widest = { names: [] as string[], line: 1 };
  let line = 0;
  for (const { 0: text, index } of start.matchAll(/[^\r\n]*(?:\r\n?|\n|$)/g)) {
    if (++line > HEADER_LINES_MAX) break;
    for (const candidate of delimiter === undefined ? DELIMITERS : [delimiter]) {
      const names = cellsOf(text, candidate);
      if (names.length > widest.names.length) widest = { names, line };
      const [keyAt, valueAt] = [keyColumn, valueColumn].map((name) => columnOf(names, name, line)) as [
        number,
        number,
      ];
      if (keyAt < 0 || valueAt < 0) continue;
      const unquoted = text.replaceAll(/"[^"]*"/g, '""');
      const isPadded = unquoted.includes(`${candidate} `) || unquoted.includes(` ${candidate}`);
      return { names, keyAt, valueAt, delimiter: candidate, isPadded, line, end: index + text.length };
    }
  }
  const found =
    widest.names.length === 0
      ? "the file is empty"
      : `this line has ${shorten(JSON.stringify(widest.names))}`;
  throw badInput(
    widest.line,
    `found no header with the columns "${keyColumn}" and "${valueColumn}"; ${found}. Add a header, or name the columns with --key-column and --value-column`,
  );
}

function cellsOf(line: string, delimiter: string): string[] {
  try {
    return parse(line, { delimiter, relax_quotes: true, trim: true })[0] ?? [];
  } catch {
    return [];
  }
}

function columnOf(names: readonly string[], wanted: string, line: number): number {
  const exact = names.includes(wanted);
  const matches = (name: string): boolean =>
    exact ? name === wanted : plainName(name) === plainName(wanted);
  if (names.filter(matches).length > 1) throw badInput(line, `two columns have the name "${wanted}"`);
  return names.findIndex(matches);
}

async function* readRows(
  pieces: AsyncIterable<string>,
  header: Header,
  job: Job,
): AsyncGenerator<Batch, void> {
  const items: Item[] = [];
  let line = header.line + 1;
  let hasSpacedKey = false;
  let last: { readonly cells: readonly string[]; readonly line: number } | undefined;
  let failure: JobError | undefined;
  const parser = new Parser({
    delimiter: header.delimiter,
    record_delimiter: ["\r\n", "\n", "\r"],
    trim: header.isPadded,
    relax_column_count: true,
    // Many programs leave a quote as it is in a cell that does not begin with one.
    relax_quotes: true,
    max_record_size: ROW_BYTES_MAX,
    ignore_last_delimiters: header.names.length + EXTRA_CELLS_MAX,
    raw: true,
    on_record: (row) => {
      const { record, raw } = row as unknown as { record: string[]; raw: string };
      if (record.some((cell) => hasSwallowedRows(cell, raw))) failure ??= badInput(line, OPEN_QUOTE);
      if (failure !== undefined) return null;
      const isCut = record.length === header.names.length + EXTRA_CELLS_MAX;
      const item = itemOf(
        isCut && hasNoText(record.at(-1)!, header) ? record.slice(0, -1) : record,
        header,
        line,
      );
      if (item !== undefined) items.push(item);
      if (item?.kind === "key") last = { cells: record, line };
      if (!hasSpacedKey && item?.kind === "key" && /^\s|\s$/.test(record[header.keyAt]!)) {
        hasSpacedKey = true;
        job.warn(`line ${line}: the key begins or ends with a space; spaces are kept, also in later keys`);
      }
      line++;
      for (const cell of record) line += lineBreaksIn(cell);
      return null;
    },
  });
  // The callbacks report errors.
  parser.on("error", () => undefined).resume();
  const feed = async (piece?: string): Promise<Batch> => {
    const error = await new Promise<unknown>((resolve) =>
      piece === undefined ? parser.end(resolve) : parser.write(piece, resolve),
    );
    if (error) failure ??= badInput(line, problemOf(error as CsvError));
    if (failure !== undefined) throw failure;
    return items.splice(0);
  };
  for await (const piece of pieces) yield await feed(piece);
  yield await feed();
  if (last !== undefined && [0, header.keyAt].some((at) => TOTALS.test(last!.cells[at]!)))
    job.warn(
      `line ${last.line}: the last row looks like a row of totals, but is imported as the key "${shorten(last.cells[header.keyAt]!)}"`,
    );
}

/** The lenient parser ends an unclosed cell at the next quote, which may be many rows later. It then keeps the opening quote. */
function hasSwallowedRows(cell: string, raw: string): boolean {
  return cell.startsWith('"') && /[\r\n]/.test(cell) && !raw.includes(`"${cell.replaceAll('"', '""')}"`);
}

/** Whether the part of a row that was not split has only empty cells. */
function hasNoText(rest: string, { delimiter, isPadded }: Header): boolean {
  const text = rest.replaceAll(delimiter, "").replaceAll('""', "");
  return (isPadded ? text.trim() : text) === "";
}

function problemOf({ code }: CsvError): string {
  if (code === "CSV_MAX_RECORD_SIZE") return `the row has more than ${ROW_BYTES_MAX} bytes, or ${OPEN_QUOTE}`;
  return code === "CSV_QUOTE_NOT_CLOSED" ? OPEN_QUOTE : "text follows the closing quote of a cell";
}

function itemOf(
  cells: readonly string[],
  { names, keyAt, valueAt, delimiter }: Header,
  line: number,
): Item | undefined {
  const key = cells[keyAt];
  const value = cells[valueAt];
  if (cells.every((cell) => cell.trim() === "")) return undefined;
  // Files that were joined repeat the header.
  if (key?.trim() === names[keyAt] && value?.trim() === names[valueAt]) return undefined;
  const refused = (reason: string): Item => ({ kind: "refused", line, reason });
  const counts = `the row has ${cells.length} of the header's ${names.length} cells`;
  if (key === undefined || value === undefined) return refused(counts);
  if (cells.length > names.length && cells.slice(names.length).some((cell) => cell !== ""))
    return refused(
      `the row has ${cells.length} cells, but the header has ${names.length}; put quotes around a cell that contains ${JSON.stringify(delimiter)}`,
    );
  if (key === "") return refused("the key is empty");
  return {
    kind: "key",
    keyspace: undefined,
    key: utf8(key),
    value: { type: "string", bytes: utf8(value) },
    expiresAtMs: undefined,
    line,
  };
}
