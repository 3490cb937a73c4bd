/** Compiles the expressions of APPLY and FILTER into functions of a row. */
import jsep from "jsep";
import type { Charge } from "../../time/time-budget.ts";
import { SearchError, shown, unsupported } from "../errors.ts";
import type { Grammar } from "../grammar.ts";
import { FUNCTIONS } from "./functions.ts";
import { charged, compareValues, expectNumber, isTrue, type Row, type Value } from "./values.ts";

/** The parser and the compiler are recursive, so this also bounds their depth. */
export const EXPRESSION_BYTES_MAX = 4096;

export type Expression = (row: Row, charge: Charge) => Value;

/** Checks that rows can have a property, and notes that it is needed. Throws `SearchError`. */
export type UseProperty = (name: string) => void;

const arithmetic =
  (run: (a: number, b: number) => number) =>
  (a: Value, b: Value): number =>
    run(expectNumber(a), expectNumber(b));

/** The operators by rising precedence. `&&` and `||` come before them. */
const OPERATORS: readonly Readonly<Record<string, (a: Value, b: Value) => number | boolean>>[] = [
  { "==": (a, b) => compareValues(a, b) === 0, "!=": (a, b) => compareValues(a, b) !== 0 },
  {
    "<": (a, b) => compareValues(a, b) < 0,
    "<=": (a, b) => compareValues(a, b) <= 0,
    ">": (a, b) => compareValues(a, b) > 0,
    ">=": (a, b) => compareValues(a, b) >= 0,
  },
  { "+": arithmetic((a, b) => a + b), "-": arithmetic((a, b) => a - b) },
  {
    "*": arithmetic((a, b) => a * b),
    "/": arithmetic((a, b) => (b === 0 ? Number.NaN : a / b)),
    "%": arithmetic((a, b) => a % b),
  },
  // As in C, and unlike in JavaScript, these powers of 1 and -1 are defined.
  {
    "^": arithmetic((a, b) =>
      a === 1 || (a === -1 && Math.abs(b) === Number.POSITIVE_INFINITY) ? 1 : a ** b,
    ),
  },
];

jsep.removeAllBinaryOps();
jsep.removeAllLiterals();
jsep.removeUnaryOp("~");
for (const character of "@.") jsep.addIdentifierChar(character);
for (const [level, names] of [["||"], ["&&"], ...OPERATORS.map(Object.keys)].entries())
  for (const name of names) jsep.addBinaryOp(name, level + 1, name === "^");

export interface ExpressionContext {
  readonly use: UseProperty;
  readonly grammar: Grammar;
  /** The values of `$name`. */
  readonly parameters?: ReadonlyMap<string, string>;
  /** Set for the FILTER of FT.CREATE. */
  readonly isOfIndex?: boolean;
}

/** Throws `SearchError`, and so may the result. */
export function compileExpression(
  text: string,
  { use, parameters = new Map() }: ExpressionContext,
): Expression {
  if (text.length > EXPRESSION_BYTES_MAX)
    throw new SearchError(`ERR an expression may have at most ${EXPRESSION_BYTES_MAX} bytes`);
  let tree: jsep.Expression;
  try {
    tree = jsep(text);
  } catch (error) {
    throw new SearchError(`Syntax error in \`${shown(text)}\`: ${shown((error as Error).message)}`);
  }

  function compile(expression: jsep.Expression): Expression {
    const node = expression as jsep.CoreExpression;
    switch (node.type) {
      case "Literal":
        return () => node.value as string | number;
      case "Identifier":
        return identifier(node.name, use, parameters);
      case "UnaryExpression": {
        const operand = compile(node.argument);
        if (node.operator === "!") return (row, charge) => Number(!isTrue(operand(row, charge)));
        return (row, charge) => (node.operator === "-" ? -1 : 1) * expectNumber(operand(row, charge));
      }
      case "BinaryExpression":
        return binary(node.operator, compile(node.left), compile(node.right));
      case "CallExpression":
        return call(String(node.callee.name).toLowerCase(), node.arguments, node.arguments.map(compile));
      default:
        throw new SearchError(`Syntax error in \`${shown(text)}\`: expected one expression`);
    }
  }
  return compile(tree);
}

function identifier(name: string, use: UseProperty, parameters: ReadonlyMap<string, string>): Expression {
  if (name.startsWith("@")) {
    const property = name.slice(1);
    use(property);
    return (row) => {
      const value = row.get(property);
      if (value !== undefined) return value;
      throw new SearchError(
        `Could not find the value for a parameter name, consider using EXISTS if applicable for ${shown(property)}`,
      );
    };
  }
  if (/^inf$/i.test(name)) return () => Number.POSITIVE_INFINITY;
  if (name === "NULL") return () => null;
  const value = name.startsWith("$") ? parameters.get(name.slice(1)) : undefined;
  if (value === undefined) throw new SearchError(`Unknown symbol '${shown(name)}'`);
  return () => value;
}

function binary(operator: string, left: Expression, right: Expression): Expression {
  if (operator === "&&")
    return (row, charge) => Number(isTrue(left(row, charge)) && isTrue(right(row, charge)));
  if (operator === "||")
    return (row, charge) => Number(isTrue(left(row, charge)) || isTrue(right(row, charge)));
  const run = OPERATORS.find((level) => operator in level)![operator]!;
  return (row, charge) =>
    Number(run(charged(left(row, charge), charge), charged(right(row, charge), charge)));
}

function call(name: string, nodes: readonly jsep.Expression[], args: readonly Expression[]): Expression {
  if (name === "exists" && nodes.length === 1 && String(nodes[0]!.name).startsWith("@"))
    return (row) => Number((row.get(String(nodes[0]!.name).slice(1)) ?? null) !== null);
  if (name === "case" && args.length === 3)
    return (row, charge) => args[isTrue(args[0]!(row, charge)) ? 1 : 2]!(row, charge);
  if (name === "matched_terms") throw unsupported("the function matched_terms");
  const { arity: [min, max] = [1, 0], run } = FUNCTIONS.get(name) ?? {};
  if (args.length < min || args.length > max)
    throw new SearchError(`Unknown function name '${shown(name)}', or wrong arguments for it`);
  return (row, charge) => run!(...args.map((argument) => charged(argument(row, charge), charge)));
}
