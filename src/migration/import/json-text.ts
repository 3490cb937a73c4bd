/** Takes JSON apart without converting it, because `JSON.parse` rounds numbers and reorders fields. */

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const SLICE_CHARACTERS = 256 * 1024;
const STRING_OR_SPACE = /\s+|"/g;

/**
 * Finds the ends of the members of one array or object, whose text may come in pieces. It does not validate
 * them.
 */
export class MemberScanner {
  readonly #isSequence: boolean;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** `isSequence`: no commas separate the members, so `next` returns the closing bracket of each. */
  constructor(isSequence = false) {
    this.#isSequence = isSequence;
  }

  /**
   * The index of the next comma between members or of the closing bracket; -1: there is none in this piece.
   */
  next(text: string, from: number): number {
    for (let at = from; at < text.length; at++) {
      const code = text.charCodeAt(at);
      if (this.#isEscaped) this.#isEscaped = false;
      else if (code === QUOTE) this.#isInString = !this.#isInString;
      else if (this.#isInString) this.#isEscaped = code === BACKSLASH;
      else if (code === 0x5b || code === 0x7b) this.#depth++;
      else if (code === 0x5d || code === 0x7d) {
        if (this.#depth === 0) return at;
        if (--this.#depth === 0 && this.#isSequence) return at;
      } else if (code === COMMA && this.#depth === 0) return at;
    }
    return -1;
  }
}

/** Where each member of an array or object begins and ends, one at a time. The text need not be valid. */
export function* spansOf(json: string): Generator<[from: number, end: number], void> {
  const scanner = new MemberScanner();
  for (let from = 1, end = 0; end === 0 || json[end] === ","; from = end + 1) {
    end = scanner.next(json, from);
    if (end >= 0) yield [from, end];
  }
}

/** Cuts an array or object at its members into smaller ones, which are all valid if it is. */
export function* slicesOf(json: string): Generator<string, void> {
  const [open, close] = json.startsWith("[") ? "[]" : "{}";
  let start = 1;
  for (const [from, end] of spansOf(json)) {
    if (from === start || end - start <= SLICE_CHARACTERS) continue;
    yield `${open}${json.slice(start, from - 1)}${close}`;
    start = from;
  }
  yield open + json.slice(start);
}

/** The texts of the members of a valid array or object. */
export function membersOf(json: string): string[] {
  const text = json.trim();
  const members = Array.from(spansOf(text), ([from, end]) => text.slice(from, end).trim());
  return members[0] === "" ? [] : members;
}

/** The name of a valid member of an object, and the text of its value. */
export function fieldOf(member: string): [name: string, json: string] {
  const end = stringEnd(member, 0);
  return [JSON.parse(member.slice(0, end)), member.slice(member.indexOf(":", end) + 1).trim()];
}

/** Valid JSON without the white space between its tokens. */
export function compact(json: string): string {
  const pattern = new RegExp(STRING_OR_SPACE);
  let result = "";
  let from = 0;
  for (let match = pattern.exec(json); match !== null; match = pattern.exec(json)) {
    if (match[0] === '"') pattern.lastIndex = stringEnd(json, match.index);
    else {
      result += json.slice(from, match.index);
      from = pattern.lastIndex;
    }
  }
  return result + json.slice(from);
}

function stringEnd(json: string, start: number): number {
  let at = start + 1;
  while (json.charCodeAt(at) !== QUOTE) at += json.charCodeAt(at) === BACKSLASH ? 2 : 1;
  return at + 1;
}
