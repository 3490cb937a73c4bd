/**
 * CSV with a header, as spreadsheets and databases write it. Each row is a string, or a hash of its cells.
 */
import { type CsvError, Parser } from "csv-parse";
import { parse } from "csv-parse/sync";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { utf8 } from "../../lib/bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import { type Item, Refusal, type Value } from "../items.ts";
import type { Job, JobError } from "../job.ts";
import { DATABASE_COLUMN, DatabaseColumn } from "./database-column.ts";
import { hasNamedColumns, type ItemPage, mayHaveRows, type SourceOptions } from "./source.ts";
import { badInput, lineBreaksIn, peek, readText, startingWith } from "./text-file.ts";
import { expiryOf, NO_EXPIRY } from "./time-to-live.ts";

interface Header {
  readonly names: readonly string[];
  readonly keyAt: number;
  /** `undefined`: whole rows become hashes. */
  readonly valueAt: number | undefined;
  readonly ttlAt?: number;
  /** -1: the file has no such column. */
  readonly databaseAt: number;
  /** The positions of the columns that are imported. */
  readonly used: readonly number[];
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
/**
 * As many as a spreadsheet has columns. Further delimiters count as text, so that the limit of a row applies
 * to them.
 */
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
): AsyncGenerator<ItemPage, void> {
  const pieces = readText(path, job, options.encoding);
  try {
    const start = await peek(pieces, ({ length }) => length >= HEADER_CHARACTERS_MAX);
    const header = withTtlColumn(findHeader(start, options), options);
    const unused = [...header.names.keys()].filter(
      (at) => at !== header.databaseAt && !header.used.includes(at),
    );
    // With --value-column, the user has chosen to leave the other columns out.
    const chosen =
      options.valueColumn === undefined ? [] : unused.splice(0).flatMap((at) => header.names[at] || []);
    if (chosen.length > 0)
      job.warn(`without --whole-rows, these columns are not imported: ${shorten(chosen.join(", "))}`);
    yield* readRows(startingWith(start.slice(header.end), pieces), header, new Set(unused), job);
  } finally {
    await pieces.return();
  }
}

/**
 * The header is the first line that has both columns, with any delimiter. That of whole rows has the column
 * of the keys and any other. Lines above it are titles.
 */
function findHeader(start: string, options: SourceOptions): Header {
  const { keyColumn = "key", valueColumn = "value", delimiter, hasWholeRows } = options;
  let widest = { names: [] as string[], line: 1 };
  let ofRows: Header | undefined;
  let line = 0;
  for (const { 0: text, index } of start.matchAll(/[^\r\n]*(?:\r\n?|\n|$)/g)) {
    if (++line > HEADER_LINES_MAX) break;
    for (const candidate of delimiter === undefined ? DELIMITERS : [delimiter]) {
      const names = cellsOf(text, candidate);
      if (names.length > widest.names.length) widest = { names, line };
      const keyAt = columnOf(names, keyColumn, line);
      if (keyAt < 0) continue;
      const unquoted = text.replaceAll(/"[^"]*"/g, '""');
      const isPadded = unquoted.includes(`${candidate} `) || unquoted.includes(` ${candidate}`);
      const databaseAt =
        hasWholeRows || hasNamedColumns(options)
          ? -1
          : names.findIndex((name) => plainName(name) === DATABASE_COLUMN);
      const header = {
        names,
        keyAt,
        databaseAt,
        delimiter: candidate,
        isPadded,
        line,
        end: index + text.length,
      };
      const valueAt = hasWholeRows ? -1 : columnOf(names, valueColumn, line);
      if (valueAt >= 0) return { ...header, valueAt, used: [keyAt, valueAt] };
      const used = [...names.keys()].filter((at) => names[at] !== "");
      if (used.length > 1) ofRows ??= { ...header, valueAt: undefined, used };
      if (ofRows !== undefined && hasWholeRows) return withDistinctNames(ofRows);
    }
  }
  if (ofRows !== undefined && mayHaveRows(options)) return withDistinctNames(ofRows);
  const found =
    widest.names.length === 0
      ? "the file is empty"
      : `this line has ${shorten(JSON.stringify(widest.names))}`;
  const second = hasWholeRows || mayHaveRows(options) ? "at least one other" : `"${valueColumn}"`;
  throw badInput(
    widest.line,
    `found no header with the columns "${keyColumn}" and ${second}; ${found}. Add a header, or name the column of the keys with --key-column. Each row then becomes a hash, unless --value-column names one column`,
  );
}

function withTtlColumn(header: Header, { ttlColumn }: SourceOptions): Header {
  if (ttlColumn === undefined) return header;
  const { names, line } = header;
  const ttlAt = columnOf(names, ttlColumn, line);
  if (ttlAt < 0)
    throw badInput(line, `the header has no column "${ttlColumn}", only ${shorten(JSON.stringify(names))}`);
  return { ...header, ttlAt, used: [...new Set([...header.used, ttlAt])] };
}

function withDistinctNames(header: Header): Header {
  const seen = new Set<string>();
  for (const name of header.used.map((at) => header.names[at]!)) {
    if (seen.has(name))
      throw badInput(header.line, `two columns have the name "${shorten(name)}"; rename one of them`);
    seen.add(name);
  }
  return header;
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

/** Each `unused` column is reported once it has text, because lines often end with delimiters. */
async function* readRows(
  pieces: AsyncIterable<string>,
  header: Header,
  unused: Set<number>,
  job: Job,
): AsyncGenerator<ItemPage, void> {
  const items: Item[] = [];
  const databases = new DatabaseColumn(job);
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
        job,
        databases,
      );
      if (item !== undefined) items.push(item);
      if (item?.kind === "key") last = { cells: record, line };
      if (!hasSpacedKey && item?.kind === "key" && /^\s|\s$/.test(record[header.keyAt]!)) {
        hasSpacedKey = true;
        job.warn(`line ${line}: the key begins or ends with a space; spaces are kept, also in later keys`);
      }
      for (const at of item?.kind === "key" ? unused : []) {
        if (!record[at]?.trim()) continue;
        unused.delete(at);
        job.omissions.add("skipped", { line }, reasonOfUnused(header.names[at]!, at));
      }
      line++;
      for (const cell of record) line += lineBreaksIn(cell);
      return null;
    },
  });
  // The callbacks report errors.
  parser.on("error", () => undefined).resume();
  const feed = async (piece?: string): Promise<ItemPage> => {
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

function reasonOfUnused(name: string, at: number): string {
  return name === ""
    ? `column ${at + 1} has no name in the header, so it is not imported`
    : `the column "${shorten(name)}" is not imported; --whole-rows imports it, --ttl-column reads expiry times from it, and --value-column value leaves it out`;
}

/**
 * The lenient parser ends an unclosed cell at the next quote, which may be many rows later. It then keeps the
 * opening quote.
 */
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
  header: Header,
  line: number,
  job: Job,
  databases: DatabaseColumn,
): Item | undefined {
  const { names, keyAt, ttlAt, databaseAt, used, delimiter } = header;
  if (cells.every((cell) => cell.trim() === "")) return undefined;
  // Files that were joined repeat the header.
  if (used.every((at) => cells[at]?.trim() === names[at])) return undefined;
  const refused = (reason: string): Item => ({ kind: "refused", line, reason });
  const counts = `the row has ${cells.length} of the header's ${names.length} cells`;
  if (used.some((at) => at >= cells.length)) return refused(counts);
  if (cells.length > names.length && cells.slice(names.length).some((cell) => cell !== ""))
    return refused(
      `the row has ${cells.length} cells, but the header has ${names.length}; put quotes around a cell that contains ${JSON.stringify(delimiter)}`,
    );
  const key = cells[keyAt]!;
  if (key === "") return refused("the key is empty");
  try {
    const expiry = ttlAt === undefined ? NO_EXPIRY : expiryOf(cells[ttlAt]!, job);
    return {
      kind: "key",
      keyspace: databaseAt < 0 ? undefined : databases.keyspaceOf(cells[databaseAt], line),
      key: utf8(key),
      value: valueOfRow(cells, header),
      ...expiry,
      line,
    };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return refused(error.message);
  }
}

function valueOfRow(cells: readonly string[], { names, valueAt, used }: Header): Value {
  if (valueAt !== undefined) return { type: "string", bytes: utf8(cells[valueAt]!) };
  return { type: "hash", elements: used.map((at) => [utf8(names[at]!), utf8(cells[at]!)] as const) };
}
