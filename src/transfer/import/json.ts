/**
 * JSON Lines, and JSON with an array of records or an object of keys. The content tells them apart, and all
 * are read piece by piece.
 */
import { shorten } from "../../lib/printable-text.ts";
import { type Item, Refusal } from "../items.ts";
import type { Job } from "../job.ts";
import { plainName } from "./csv.ts";
import type { JsonRecord } from "./json-records.ts";
import { recordsOrRows, rows } from "./json-rows.ts";
import { JsonRules } from "./json-rules.ts";
import { longValuesOf, Oversized, refuseOversized } from "./json-size.ts";
import { fieldOf, MemberScanner, spansOf } from "./json-text.ts";
import { bytesOf, exactValue } from "./json-values.ts";
import type { ItemPage, Source, SourceOptions } from "./source.ts";
import { badInput, lineBreaksIn, peek, RECORD_CHARACTERS_MAX, readText, startingWith } from "./text-file.ts";

const START_CHARACTERS = 16 * 1024 * 1024;
const TOO_LONG = `the record has more than ${RECORD_CHARACTERS_MAX} characters`;
/** A line that is a whole object, followed by another line. */
const LINES = /^\s*\{[^\r\n]*\}[ \t]*[\r\n]\s*\{/;
/** The start of a field whose value is an array of objects, up to the bracket. */
const ROWS_FIELD = /^\s*("[^"]*")\s*:\s*\[(?=\s*\{)/;
const ROWS_START_CHARACTERS = 1024 * 1024;

/** `format` decides about a file that has a single object. */
export function jsonSource(format: "json" | "jsonl"): Source {
  return async function* (path, job, options) {
    const file = readText(path, job, options.encoding);
    try {
      const start = await peek(file, (text) => text.length >= START_CHARACTERS || hasSecondLine(text));
      if (start.trim() === "") throw badInput(1, "the file is empty");
      const pieces = startingWith(start, file);
      // `membersOfFile` names the fault of a .json file that begins with other text.
      const hasArray = format === "json" ? !/^\s*\{/.test(start) : /^\s*\[/.test(start);
      if (hasArray) yield* recordsOrRows(job, membersOfFile(pieces), options);
      else if (format === "json" && !LINES.test(start))
        yield* (options.hasWholeRows ? rowsOfObject : keysOfObject)(pieces, job, options);
      else yield* recordsOrRows(job, linesOf(pieces), options);
    } finally {
      await file.return();
    }
  };
}

/** The search for a line break comes first, because it is far faster on a long line. */
function hasSecondLine(text: string): boolean {
  return (text.includes("\n") || text.includes("\r")) && /\S[ \t]*[\r\n]\s*\S/.test(text);
}

/**
 * The rows of a file with one object are its first array of objects, as in `{"users": [...]}`, or else its
 * fields.
 */
async function* rowsOfObject(
  file: AsyncGenerator<string, void>,
  job: Job,
  options: SourceOptions,
): AsyncGenerator<ItemPage, void> {
  const start = await peek(file, ({ length }) => length >= ROWS_START_CHARACTERS);
  const pieces = startingWith(start, file);
  const brace = start.indexOf("{");
  const fieldStarts = [1, ...spansOf(start.slice(brace)).map(([, end]) => end + 1)].map((at) => brace + at);
  const at = fieldStarts.find((from) => ROWS_FIELD.test(start.slice(from)));
  if (at === undefined) return yield* rows(job, membersOfFile(pieces), options, true);
  const [label, name] = ROWS_FIELD.exec(start.slice(at))!;
  const noteOthers = (): void =>
    job.warn(`the rows are in the field ${shorten(name!)}; the file's other fields are not imported`);
  yield* rows(
    job,
    membersOfFile(pieces, { from: at + label.length, hasOthers: at > brace + 1, noteOthers }),
    options,
  );
}

/** Each field of the file's one object is a key. Warns if the user has probably meant something else. */
async function* keysOfObject(
  pieces: AsyncIterable<string>,
  job: Job,
  options: SourceOptions,
): AsyncGenerator<ItemPage, void> {
  const { keyColumn, valueColumn, ttlColumn } = options;
  if (ttlColumn !== undefined)
    throw badInput(1, "the file is one object, so --ttl-column needs --whole-rows");
  const rules = new JsonRules(job, options);
  const hasColumns = keyColumn !== undefined || valueColumn !== undefined;
  if (hasColumns)
    job.warn(
      "the file is one object, so each of its fields becomes a key, and --key-column and --value-column are ignored; to import records, make their array the whole file, or pass --whole-rows",
    );
  const unseen = new Set(hasColumns ? [] : ["key", "value"]);
  const noteName = (name: string): void => {
    if (unseen.size > 0 && unseen.delete(plainName(name)) && unseen.size === 0)
      job.warn(
        'the file is one object, so its fields "key" and "value" become two keys; to import it as one record, put it between [ and ]',
      );
  };
  for await (const page of membersOfFile(pieces)) yield keysOf(page, rules, noteName);
}

async function* linesOf(pieces: AsyncIterable<string>): AsyncGenerator<JsonRecord[], void> {
  let line = 1;
  let rest = "";
  let endedWithReturn = false;
  const recordsOf = (lines: readonly string[]): JsonRecord[] =>
    lines.map((text) => ({ json: text.trim(), line: line++ })).filter(({ json }) => json !== "");
  for await (const piece of pieces) {
    const text: string = endedWithReturn && piece.startsWith("\n") ? piece.slice(1) : piece;
    endedWithReturn = text.endsWith("\r");
    const lines = text.split(text.includes("\r") ? /\r\n?|\n/ : "\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    yield recordsOf(lines);
    if (rest.length > RECORD_CHARACTERS_MAX) throw badInput(line, TOO_LONG);
  }
  yield recordsOf([rest]);
}

/** An array that is a field of the file's object. */
interface InnerArray {
  /** The offset of its first member in the first piece. */
  readonly from: number;
  /** Whether other fields precede it. */
  readonly hasOthers: boolean;
  /** Called at the end of the object if it has other fields. */
  noteOthers(): void;
}

/** The members of the array or object that the file holds, or those of `inner`. */
async function* membersOfFile(
  pieces: AsyncIterable<string>,
  inner?: InnerArray,
): AsyncGenerator<JsonRecord[], void> {
  const scanner = new MemberScanner();
  let state: "before" | "inside" | "after" = "before";
  let isBehindInner = false;
  let hasOthers = inner?.hasOthers;
  let line = 1;
  let rest = "";
  /** Counts the lines of `text`, and returns the line of its first token. */
  const pass = (text: string): number => {
    const first = line + lineBreaksIn(text.slice(0, Math.max(0, text.search(/\S/))));
    line += lineBreaksIn(text);
    return first;
  };
  for await (const piece of pieces) {
    const page: JsonRecord[] = [];
    let from = 0;
    if (state === "before") {
      from = piece.search(/\S/) + 1;
      const first = pass(from === 0 ? piece : piece.slice(0, from));
      if (from === 0) continue;
      if (!"[{".includes(piece[from - 1]!)) throw badInput(first, "the file must begin with [ or {");
      if (inner !== undefined) pass(piece.slice(from, inner.from));
      from = inner?.from ?? from;
      state = "inside";
    }
    while (state === "inside") {
      const end = scanner.next(piece, from);
      if (end < 0) break;
      const text = rest + piece.slice(from, end);
      const record = { json: text.trim(), line: pass(text) };
      if (isBehindInner) hasOthers ||= record.json !== "";
      else if (record.json !== "") page.push(record);
      if (piece[end] !== ",") {
        if (inner === undefined || isBehindInner) state = "after";
        isBehindInner = true;
      }
      rest = "";
      from = end + 1;
    }
    const tail = piece.slice(from);
    if (state === "inside") rest += tail;
    else {
      const first = pass(tail);
      if (tail.trim() !== "") throw badInput(first, "text follows the end of the JSON value");
    }
    yield page;
    if (rest.length > RECORD_CHARACTERS_MAX) throw badInput(pass(rest), TOO_LONG);
  }
  if (state === "inside")
    throw badInput(pass(rest), "the file ends before this value, or the outermost bracket, is closed");
  if (hasOthers) inner?.noteOthers();
}

function* keysOf(
  members: readonly JsonRecord[],
  rules: JsonRules,
  noteName: (name: string) => void,
): ItemPage {
  for (const { json, line } of members) {
    const object = `{${json}}`;
    try {
      for (const long of longValuesOf(object)) refuseOversized(long, 0);
      JSON.parse(object);
    } catch (error) {
      if (!(error instanceof Oversized)) throw badInput(line, shorten((error as Error).message));
      yield { kind: "refused", line, reason: error.message };
      continue;
    }
    const [name, value] = fieldOf(json);
    noteName(name);
    if (value !== "null" || rules.keeps(null, line)) yield keyOf(name, value, line);
  }
}

function keyOf(name: string, json: string, line: number): Item {
  try {
    const key = bytesOf(name);
    return {
      kind: "key",
      keyspace: undefined,
      key,
      value: { type: "string", bytes: bytesOf(exactValue(json, 0)) },
      expiresAtMs: undefined,
      line,
    };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return { kind: "refused", line, reason: error.message };
  }
}
