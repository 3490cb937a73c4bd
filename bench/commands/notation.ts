/**
 * The notation of the cases. A case is a line of commands, which semicolons separate:
 *
 *     (SREM <a> 20*[<m>]); SADD <a> 20*[<m>]
 *
 * - Commands in parentheses are not timed. They prepare or restore the data, so that a case can repeat
 *   forever, and leaves the data at its size. In a pipeline, all requests finish one such phase before the
 *   next begins.
 * - `20*[...]` repeats words for 20 scattered elements, and `20+[...]` for the first 20. `size` is a count
 *   too.
 * - `PLACEHOLDERS` lists the names in angle brackets. Single quotes enclose a word with blanks.
 * - `GET|STRLEN <a>` stands for two cases.
 * - A case whose replies are all null, zero or empty has failed, unless it ends with `-> 0`.
 */
import { valueAt } from "../load/payloads.ts";
import type { RawCommand } from "../load/redis-load.ts";

export interface Case {
  /** The timed commands. */
  readonly text: string;
  readonly phases: readonly { readonly isTimed: boolean; readonly commands: readonly Template[] }[];
  readonly mayFindNothing: boolean;
}

export type Template = (request: Request) => RawCommand;
type Word = RawCommand[number];

export interface Request {
  /** Rises with each request to a server. */
  readonly number: number;
  readonly size: number;
  /** How many keys each of `<a>` and `<b>` stands for. */
  readonly keys: number;
  /** Further placeholders. */
  readonly constants: Readonly<Record<string, Word>>;
  /**
   * If present, the request concerns these elements instead of scattered ones, and `size` repeats only them.
   */
  readonly part?: { readonly first: number; readonly count: number };
}

export const PIPELINE_MAX = 32;
/** A prime, so that successive multiples visit all elements before one repeats. */
const STRIDE = 7919;

const PLACEHOLDERS: Readonly<Record<string, (request: Request, element: number) => Word>> = {
  // The keys that hold the data, and a key that no other request of the pipeline uses.
  a: ({ number, keys }) => `a:${number % keys}`,
  b: ({ number, keys }) => `b:${number % keys}`,
  to: ({ number }) => `to:${number % PIPELINE_MAX}`,
  // The index of an element, and its name. Both have the same order.
  i: (_, element) => String(element),
  m: (_, element) => `member:${String(element).padStart(7, "0")}`,
  // A position in a square of one degree.
  longitude: (_, element) => (((element * STRIDE) % 99_991) / 99_991).toFixed(5),
  latitude: (_, element) => (((element * element) % 9973) / 9973).toFixed(5),
  n: ({ number }) => String(number),
  size: ({ size }) => String(size),
  half: ({ size }) => String(size / 2),
  tenth: ({ size }) => String(size / 10),
  // Random bytes: `size` of them, and 100.
  value: ({ number, size }) => valueAt(number, size),
  v: ({ number }, element) => valueAt(number + element, 100),
};

/** Parses one case per line. */
export function casesOf(lines = ""): Case[] {
  return linesOf(lines)
    .flatMap((line) => {
      const [choice] = /[A-Z][\w.-]*(\|[A-Z][\w.-]*)+/.exec(line) ?? [];
      return choice?.split("|").map((name) => line.replace(choice, name)) ?? line;
    })
    .map((line) => {
      const [commands, outcome] = line.split(" -> ") as [string, string?];
      const [, before, text, after] = /^(?:\((.*?)\); )?(.*?)(?:; \((.*)\))?$/.exec(commands)!;
      const phases = [before, text, after].flatMap((phase, at) =>
        phase === undefined ? [] : { isTimed: at === 1, commands: phase.split("; ").map(templateOf) },
      );
      return { text: text!, phases, mayFindNothing: outcome !== undefined };
    });
}

export function linesOf(text: string): string[] {
  return text.match(/\S.*/g) ?? [];
}

export function templateOf(command: string): Template {
  const runs = command.match(/(\d+|size)[*+]\[.*?\](?= |$)|'[^']*'|\S+/g)!.map((token) => {
    const [, count = "1", order = "*", words] = /^(\d+|size)([*+])\[(.*)\]$/.exec(token) ?? [];
    return { count, isScattered: order === "*", words: (words?.split(" ") ?? [token]).map(wordOf) };
  });
  return (request) => {
    const { number, size, part } = request;
    const result: Word[] = [];
    for (const { count, isScattered, words } of runs) {
      const length = count === "size" ? (part?.count ?? size) : Number(count);
      for (let at = 0; at < length; at++) {
        const isInOrder = part !== undefined || !isScattered;
        const element = isInOrder ? (part?.first ?? 0) + at : ((number * length + at) * STRIDE) % size;
        for (const word of words) result.push(word(request, element));
      }
    }
    return result;
  };
}

function wordOf(token: string): (request: Request, element: number) => Word {
  const pieces = token
    .replace(/^'(.*)'$/, "$1")
    .split(/(<\w+>)/)
    .filter((piece) => piece !== "")
    .map((piece): ReturnType<typeof wordOf> => {
      const name = /^<(\w+)>$/.exec(piece)?.[1];
      if (name === undefined) return () => piece;
      return PLACEHOLDERS[name] ?? (({ constants }) => constants[name]!);
    });
  if (pieces.length === 1) return pieces[0]!;
  return (request, element) => pieces.map((piece) => piece(request, element)).join("");
}
