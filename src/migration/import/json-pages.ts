/** Cuts the pieces of a JSON file into pages of records, each with its line. It does not validate them. */
import { MemberScanner } from "./json-text.ts";
import { badInput, lineBreaksIn, RECORD_CHARACTERS_MAX, startingWith } from "./text-file.ts";

export interface JsonRecord {
  readonly json: string;
  readonly line: number;
}

export type Pages = AsyncGenerator<readonly JsonRecord[], void>;

const TOO_LONG = `the record has more than ${RECORD_CHARACTERS_MAX} characters`;

/** The first records, and all pages including them. */
export async function peekRecords(pages: Pages): Promise<[first: readonly JsonRecord[], all: Pages]> {
  for (;;) {
    const { done, value } = await pages.next();
    if (done) return [[], pages];
    if (value.length > 0) return [value, startingWith(value, pages)];
  }
}

export async function* linesOf(pieces: AsyncIterable<string>): Pages {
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

/** Objects that follow one another, on any number of lines. */
export async function* objectsOf(pieces: AsyncIterable<string>): Pages {
  const scanner = new MemberScanner(true);
  const lines = new LineCounter();
  let rest = "";
  for await (const piece of pieces) {
    const page: JsonRecord[] = [];
    let from = 0;
    for (let end = scanner.next(piece, from); end >= 0; end = scanner.next(piece, from)) {
      const text = rest + piece.slice(from, end + 1);
      page.push({ json: text.trim(), line: lines.pass(text) });
      rest = "";
      from = end + 1;
    }
    rest += piece.slice(from);
    yield page;
    if (rest.length > RECORD_CHARACTERS_MAX) throw badInput(lines.pass(rest), TOO_LONG);
  }
  if (rest.trim() !== "") throw badInput(lines.pass(rest), "the file ends before this record is closed");
}

/** An array that is a field of the file's object. */
interface InnerArray {
  /** The offset of its first member in the first piece. */
  readonly from: number;
  /** Called with the text of each field that follows the array. */
  noteField(member: string): void;
}

/** The members of the array or object that the file holds, or those of `inner`. */
export async function* membersOfFile(pieces: AsyncIterable<string>, inner?: InnerArray): Pages {
  const scanner = new MemberScanner();
  let state: "before" | "inside" | "after" = "before";
  let isBehindInner = false;
  const lines = new LineCounter();
  let rest = "";
  for await (const piece of pieces) {
    const page: JsonRecord[] = [];
    let from = 0;
    if (state === "before") {
      from = piece.search(/\S/) + 1;
      const first = lines.pass(from === 0 ? piece : piece.slice(0, from));
      if (from === 0) continue;
      if (!"[{".includes(piece[from - 1]!)) throw badInput(first, "the file must begin with [ or {");
      if (inner !== undefined) lines.pass(piece.slice(from, inner.from));
      from = inner?.from ?? from;
      state = "inside";
    }
    while (state === "inside") {
      const end = scanner.next(piece, from);
      if (end < 0) break;
      const text = rest + piece.slice(from, end);
      const record = { json: text.trim(), line: lines.pass(text) };
      if (record.json !== "") {
        if (isBehindInner) inner?.noteField(record.json);
        else page.push(record);
      }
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
      const first = lines.pass(tail);
      if (tail.trim() !== "") throw badInput(first, "text follows the end of the JSON value");
    }
    yield page;
    if (rest.length > RECORD_CHARACTERS_MAX) throw badInput(lines.pass(rest), TOO_LONG);
  }
  if (state === "inside")
    throw badInput(lines.pass(rest), "the file ends before this value, or the outermost bracket, is closed");
}

/** Counts the lines of the texts that pass through it. */
class LineCounter {
  #line = 1;

  /** Returns the line of the first token of `text`. */
  pass(text: string): number {
    const first = this.#line + lineBreaksIn(text.slice(0, Math.max(0, text.search(/\S/))));
    this.#line += lineBreaksIn(text);
    return first;
  }
}
