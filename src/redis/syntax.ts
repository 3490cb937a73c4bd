/**
 * The arguments of a command, declared as Redis' documentation prints them, and read into the form that
 * COMMAND DOCS has.
 *
 * | notation | meaning |
 * |---|---|
 * | `value`, `count:integer` | an argument, of type string unless another one is named; `key` is a key |
 * | `NX` | a word that is sent as it is |
 * | `EX seconds:integer` | an argument behind its word |
 * | `[...]` | optional |
 * | `(NX \| XX)` | one of these |
 * | `key ...`, `(key value) ...` | once or more |
 * | `(GET offset) +...` | once or more, each time with the word |
 */
import { assert } from "../lib/assert.ts";

export interface Argument {
  readonly name: string;
  readonly type: string;
  /** The word that stands before the argument. */
  readonly token?: string;
  /** Of a key: which of the command's `KeySpec`s it belongs to. */
  readonly keySpec?: number;
  readonly isOptional?: boolean;
  readonly isMultiple?: boolean;
  /** Its word is repeated with it. */
  readonly repeatsToken?: boolean;
  /** Of a `block` or a `oneof`. */
  readonly arguments?: readonly Argument[];
}

/**
 * Reads `syntax`. A wrong notation is a mistake in the command table, and so an assertion. `keySpecs`: how
 * many the command has; the last keys share the last one.
 */
export function parseSyntax(syntax: string, keySpecs = Number.POSITIVE_INFINITY): readonly Argument[] {
  const tokens = syntax.match(/\+?\.\.\.|[[\]()|]|[^\s[\]()|]+/g) ?? [];
  let at = 0;
  let keys = 0;

  const sequence = (): Argument[] => {
    const items: Argument[] = [];
    for (; at < tokens.length && !"])|".includes(tokens[at]!); at++) {
      const token = tokens[at]!;
      if (token.endsWith("...")) {
        assert(items.length > 0, `nothing to repeat in the syntax ${syntax}`);
        const repeated = { ...items.pop()!, isMultiple: true };
        items.push(token.startsWith("+") ? { ...repeated, repeatsToken: true } : repeated);
      } else if (token === "[") {
        items.push({ ...group("]"), isOptional: true });
      } else if (token === "(") {
        items.push(group(")"));
      } else {
        const argument = word(token);
        items.push(
          argument.type === "key" ? { ...argument, keySpec: Math.min(keys++, keySpecs - 1) } : argument,
        );
      }
    }
    return items;
  };

  /** What stands between the bracket at `at` and `end`, as one argument. */
  const group = (end: string): Argument => {
    const alternatives: Argument[] = [];
    do {
      at++;
      alternatives.push(asOne(sequence()));
    } while (tokens[at] === "|");
    assert(tokens[at] === end, `an open bracket in the syntax ${syntax}`);
    return alternatives.length === 1 ? alternatives[0]! : { ...compound(alternatives), type: "oneof" };
  };

  const items = sequence();
  assert(at === tokens.length, `${tokens[at]} has no place in the syntax ${syntax}`);
  return items;
}

const SYMBOL_NAMES: Readonly<Record<string, string>> = {
  "=": "equal",
  "~": "approximately",
  "*": "auto-id",
  $: "new-id",
};

function word(token: string): Argument {
  if (token === token.toUpperCase())
    return { name: SYMBOL_NAMES[token] ?? token.toLowerCase(), type: "pure-token", token };
  const [name, type] = token.split(":");
  return { name: name!, type: type ?? (name === "key" ? "key" : "string") };
}

/** A sequence as one argument: a first word belongs to what stands behind it. */
function asOne(items: readonly Argument[]): Argument {
  const [first, ...rest] = items;
  assert(first !== undefined, "a bracket of a syntax is empty");
  if (rest.length === 0) return first;
  if (first.type !== "pure-token" || (rest.length === 1 && rest[0]!.token !== undefined))
    return compound(items);
  return { ...(rest.length === 1 ? rest[0]! : compound(rest)), token: first.token! };
}

function compound(items: readonly Argument[]): Argument {
  return { name: items.map(({ name }) => name).join("_"), type: "block", arguments: items };
}
