/**
 * Indents JSON, and undoes that. Only the white space between tokens changes. `JSON.stringify` would also
 * round large integers, drop duplicate keys, reorder numeric ones and rewrite escapes.
 */

/** The white space of JSON on one line. */
export interface JsonLayout {
  /** What follows each colon and comma. */
  readonly gap: "" | " ";
  /** What follows the last token. */
  readonly end: string;
}

/** The size of the indented text grows with the square of the depth. */
const DEPTH_MAX = 32;

/** `undefined`: the text is no JSON object or array, or is nested too deeply. */
export function indentJson(text: string): string | undefined {
  if (!isJsonContainer(text)) return undefined;
  const tokens = tokensOf(text);
  let indented = "";
  let depth = 0;
  for (const [at, token] of tokens.entries()) {
    const previous = tokens[at - 1];
    const isFirst = previous === "{" || previous === "[";
    const isClosing = token === "}" || token === "]";
    if (isClosing) depth--;
    if (isFirst !== isClosing || previous === ",") indented += `\n${"  ".repeat(depth)}`;
    indented += token === ":" ? ": " : token;
    if ((token === "{" || token === "[") && ++depth > DEPTH_MAX) return undefined;
  }
  return indented;
}

/** Puts JSON on one line. `undefined`: the text is not JSON. */
export function joinJson(text: string, { gap, end }: JsonLayout): string | undefined {
  if (!isJson(text)) return undefined;
  const spaced = tokensOf(text).map((token) => (token === ":" || token === "," ? token + gap : token));
  return spaced.join("") + end;
}

/** The layout with which `joinJson` restores exactly this text, if there is one. */
export function layoutOf(text: string): JsonLayout | undefined {
  const end = text.slice(text.trimEnd().length);
  const layouts = (["", " "] as const).map((gap) => ({ gap, end }));
  return layouts.find((layout) => joinJson(text, layout) === text);
}

/** Whether the text is a JSON object or array. */
export function isJsonContainer(text: string): boolean {
  return /^\s*[[{]/.test(text) && isJson(text);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Splits valid JSON into strings, punctuation, numbers and literals. */
function tokensOf(text: string): string[] {
  const tokens: string[] = [];
  const start = /[\w.+-]+|\S/g;
  for (let found = start.exec(text); found !== null; found = start.exec(text)) {
    if (found[0] === '"') {
      let at = start.lastIndex;
      while (text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
      start.lastIndex = at + 1;
    }
    tokens.push(text.slice(found.index, start.lastIndex));
  }
  return tokens;
}
