/** Compiles the expressions of APPLY and FILTER into functions of a row. */
import type { Charge } from "../../time/time-budget.ts";
import { SearchError, shown, unsupported } from "../errors.ts";
import { FUNCTIONS } from "./functions.ts";
import { isComparison, parseExpression, type Syntax } from "./syntax.ts";
import {
  asNumber,
  charged,
  compareValues,
  expectNumber,
  isList,
  isTrue,
  type Row,
  textOf,
  type Value,
} from "./values.ts";

export type Expression = (row: Row, charge: Charge) => Value;
/** Returns `undefined` for a property that the row lacks. */
type Optional = (row: Row, charge: Charge) => Value | undefined;

/** Checks that rows can have a property, and notes that it is needed. Throws `SearchError`. */
export type UseProperty = (name: string) => void;

export interface ExpressionContext {
  readonly use: UseProperty;
  /** The values of `$name`. */
  readonly parameters?: ReadonlyMap<string, string>;
  /** Set for the FILTER of FT.CREATE. */
  readonly isOfIndex?: boolean;
}

/** The operands of a comparison are its order and 0. */
const OPERATORS: Readonly<Record<string, (a: number, b: number) => number>> = {
  "==": (a, b) => Number(a === b),
  "!=": (a, b) => Number(a !== b),
  "<": (a, b) => Number(a < b),
  "<=": (a, b) => Number(a <= b),
  ">": (a, b) => Number(a > b),
  ">=": (a, b) => Number(a >= b),
  "+": (a, b) => a + b,
  "-": (a, b) => a - b,
  "*": (a, b) => a * b,
  "/": (a, b) => a / b,
  "%": (a, b) => a % b,
  // As in C, and unlike in JavaScript, these powers of 1 and -1 are defined.
  "^": (a, b) => (a === 1 || (a === -1 && Math.abs(b) === Number.POSITIVE_INFINITY) ? 1 : a ** b),
};

/** Throws `SearchError`, and so may the result. */
export function compileExpression(
  text: string,
  { use, parameters = new Map(), isOfIndex = false }: ExpressionContext,
): Expression {
  // A stored filter must stay valid. It cannot report a wrong type either, so it converts the value.
  const isStrict = !isOfIndex;

  const required = (node: Syntax): Expression => compile(node, false) as Expression;

  function compile(node: Syntax, mayBeMissing: boolean): Optional {
    switch (node.kind) {
      case "literal":
        return () => node.value;
      case "symbol":
        return symbol(node.name, parameters);
      case "property":
        use(node.name);
        return mayBeMissing ? (row) => row.get(node.name) : property(node.name);
      case "unary":
        return unary(node.operator, node.operand, mayBeMissing);
      case "binary":
        return binary(node.operator, node.left, node.right);
      case "call":
        return call(node.name, node.args, mayBeMissing);
    }
  }

  function unary(operator: string, node: Syntax, mayBeMissing: boolean): Optional {
    // Redis removes a double negation, so the result need not be 0 or 1.
    if (operator === "!" && node.kind === "unary" && node.operator === "!")
      return compile(node.operand, mayBeMissing);
    const operand = required(node);
    if (operator === "!") return (row, charge) => Number(!isTrue(operand(row, charge)));
    return (row, charge) => (operator === "-" ? -1 : 1) * expectNumber(operand(row, charge));
  }

  function binary(operator: string, leftNode: Syntax, rightNode: Syntax): Expression {
    const run = OPERATORS[operator];
    if (run !== undefined && !isComparison(operator)) {
      const [left, right] = [required(leftNode), required(rightNode)];
      return (row, charge) =>
        run(
          expectNumber(charged(left(row, charge), charge)),
          expectNumber(charged(right(row, charge), charge)),
        );
    }
    // In the FILTER of an index, a missing property makes a comparison or an operand of `&&` and `||` false.
    const [left, right] = [compile(leftNode, isOfIndex), compile(rightNode, isOfIndex)];
    if (operator === "&&")
      return (row, charge) => Number(isTrue(left(row, charge) ?? null) && isTrue(right(row, charge) ?? null));
    if (operator === "||")
      return (row, charge) => Number(isTrue(left(row, charge) ?? null) || isTrue(right(row, charge) ?? null));
    const needsOrder = /[<>]/.test(operator);
    return (row, charge) => {
      const a = left(row, charge);
      const b = a === undefined ? a : right(row, charge);
      return b === undefined ? 0 : run!(orderOf(charged(a!, charge), charged(b, charge), needsOrder), 0);
    };
  }

  function call(given: string, nodes: readonly Syntax[], mayBeMissing: boolean): Optional {
    const name = given.toLowerCase();
    if (name === "matched_terms") throw unsupported("the function matched_terms");
    if (name === "exists") {
      expectArity(given, nodes.length, [1, 1]);
      const operand = compile(nodes[0]!, true);
      // In Redis, a property with the value null exists.
      return (row, charge) => Number(operand(row, charge) !== undefined);
    }
    if (name === "case") {
      expectArity(given, nodes.length, [3, 3]);
      const [condition, then, otherwise] = nodes.map((node) => compile(node, mayBeMissing));
      return (row, charge) => {
        const value = condition!(row, charge);
        return value === undefined ? value : (isTrue(value) ? then : otherwise)!(row, charge);
      };
    }
    const found = FUNCTIONS.get(name);
    if (found === undefined) throw new SearchError(`Unknown function name '${shown(given)}'`);
    const { arity, types = [], run } = found;
    expectArity(given, nodes.length, arity);
    const args = nodes.map(required);
    return (row, charge) => {
      const values = args.map((argument) => charged(argument(row, charge), charge));
      if (isStrict) expectTypes(name, values, types);
      return run(...values);
    };
  }

  return required(parseExpression(text, isStrict));
}

function property(name: string): Expression {
  return (row) => {
    const value = row.get(name);
    if (value !== undefined) return value;
    throw new SearchError(
      `Could not find the value for a parameter name, consider using EXISTS if applicable for ${shown(name)}`,
    );
  };
}

function symbol(name: string, parameters: ReadonlyMap<string, string>): Expression {
  if (/^inf$/i.test(name)) return () => Number.POSITIVE_INFINITY;
  if (name === "NULL") return () => null;
  const value = name.startsWith("$") ? parameters.get(name.slice(1)) : undefined;
  if (value === undefined) throw new SearchError(`Unknown symbol '${shown(name)}'`);
  return () => value;
}

/**
 * Unlike a sort, a comparison never takes a number for a text. A list counts as an empty string against a
 * string, and equals any number.
 */
function orderOf(a: Value, b: Value, needsOrder: boolean): number {
  if (typeof a === typeof b || a === null || b === null) return compareValues(a, b);
  if (isList(a) || isList(b))
    return typeof a === "string" ? compareValues(a, "") : typeof b === "string" ? compareValues("", b) : 0;
  const [x, y] = [asNumber(a), asNumber(b)];
  if (x !== undefined && y !== undefined) return Number(x > y) - Number(x < y);
  if (!needsOrder) return 1;
  throw new SearchError(`Error converting string \`${shown(textOf(x === undefined ? a : b))}\` to a number`);
}

function expectArity(name: string, count: number, [min, max]: readonly [number, number]): void {
  if (count >= min && count <= max) return;
  const range = min === max ? min : `between ${min} and ${max}`;
  throw new SearchError(`Function '${shown(name)}' expects ${range} arguments, but got ${count}`);
}

function expectTypes(name: string, values: readonly Value[], types: readonly (string | undefined)[]): void {
  for (let at = 0; at < types.length && at < values.length; at++) {
    const value = values[at]!;
    if (types[at] === undefined || typeof value === types[at]) continue;
    // These are Redis' numbers for the types.
    const type = typeof value === "number" ? 1 : typeof value === "string" ? 2 : value === null ? 3 : 5;
    throw new SearchError(
      `Invalid type (${type}) for argument ${at} in function '${name}'. It must be a ${types[at]}.`,
    );
  }
}
