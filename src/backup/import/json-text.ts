/** Takes JSON apart without converting it, because `JSON.parse` rounds numbers and reorders fields. */

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const STRING_OR_SPACE = /\s+|"/g;

/** Finds the ends of the members of one array or object, whose text may come in pieces. It does not validate them. */
export class MemberScanner {
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** The index of the next comma between members or of the closing bracket; -1: there is none in this piece. */
  next(text: string, from: number): number {
    for (let at = from; at < text.length; at++) {
      const code = text.charCodeAt(at);
      if (this.#isEscaped) this.#isEscaped = false;
      else if (code === QUOTE) this.#isInString = !this.#isInString;
      else if (this.#isInString) this.#isEscaped = code === BACKSLASH;
      else if (code === 0x5b || code === 0x7b) this.#depth++;
      else if (code === 0x5d || code === 0x7d) {
        if (this.#depth === 0) return at;
        this.#depth--;
      } else if (code === COMMA && this.#depth === 0) return at;
    }
    return -1;
  }
}

/** The texts of the members of a valid array or object. */
export function membersOf(json: string): string[] {
  const text = json.trim();
  const scanner = new MemberScanner();
  const members: string[] = [];
  for (let from = 1; from < text.length; ) {
    const end = scanner.next(text, from);
    members.push(text.slice(from, end).trim());
    from = end + 1;
  }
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
