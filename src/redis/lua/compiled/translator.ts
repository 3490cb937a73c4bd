/**
 * Translates the syntax tree of a script to JavaScript. For example, `local n = tonumber(ARGV[1]) + 1`
 * becomes
 *
 *     let v0=(number(first(callable(g0)(depth+1,index(ARGV,(1)))))+(1));
 *
 * No text of the script reaches the output, except through `literal`: variables get new names, and globals
 * are looked up here. The output uses only the names in `operators.ts`, and reads no property except at a
 * fixed index of a list of results. Each function and each loop pays for the size of its body. A construct
 * without a translation becomes a call of `bail`, so it matters only if the script reaches it.
 */
import type {
  AssignmentStatement,
  BinaryExpression,
  Expression,
  ForGenericStatement,
  ForNumericStatement,
  FunctionDeclaration,
  Identifier,
  Node,
  Statement,
  TableConstructorExpression,
} from "luaparse";
import { bail } from "./budget.ts";
import { SHORT_BYTES_MAX } from "./operators.ts";
import { Scopes } from "./scopes.ts";
import { numberOf, type SyntaxTree, stringOf } from "./syntax-tree.ts";

export interface Translation {
  /** A function expression with the parameters `depth`, `KEYS` and `ARGV`. */
  readonly code: string;
  /** The globals that the code calls `g0`, `g1` and so on. */
  readonly globals: readonly string[];
  /** The values of the script's string literals. */
  readonly strings: readonly string[];
  readonly functions: number;
}

/** Deeper code could overflow the stack of this translator, or that of the JavaScript parser. */
const NESTING_MAX = 100;
/** The JavaScript engine compiles the whole code without a pause. */
const NODES_MAX = 32 * 1024;
/**
 * Limits the product of a function's registers and nodes, with which the memory of the engine's optimizer
 * grows. No budget covers that memory. Variables and the items of unfinished lists take registers. BullMQ's
 * largest function has about half of this product.
 */
const PAIRS_MAX = 128 * 1024;
/** The registers of the operators that the optimizer inlines. */
const REGISTERS_MIN = 32;
/** A call of a function with this many variables counts as two calls toward the limit on their depth. */
const VARIABLES_PER_DEPTH = 64;
const FUNCTION_UNITS = 4;
const TABLE_UNITS = 4;
const UNSUPPORTED = 'bail("unsupported")';
const ARITHMETIC: Readonly<Record<string, (a: number, b: number) => number>> = {
  "+": (a, b) => a + b,
  "-": (a, b) => a - b,
  "*": (a, b) => a * b,
  "/": (a, b) => a / b,
  "%": (a, b) => a - Math.floor(a / b) * b,
  // In C, a power of 1 is always 1.
  "^": (a, b) => (Math.abs(a) === 1 && !Number.isFinite(b) ? 1 : a ** b),
};
const ORDERS: Readonly<Record<string, string>> = {
  "<": "less",
  "<=": "atMost",
  ">": "greater",
  ">=": "atLeast",
};

/** Bails out if the script as a whole has no translation. Calls `onProgress` for each node. */
export function translate(
  tree: SyntaxTree,
  isGlobal: (name: string) => boolean,
  onProgress: () => void,
): Translation {
  return new Translator(tree, isGlobal, onProgress).translate();
}

class Translator {
  readonly #tree: SyntaxTree;
  readonly #isGlobal: (name: string) => boolean;
  readonly #onProgress: () => void;
  readonly #scopes = new Scopes();
  readonly #globals: string[] = [];
  readonly #strings = new Set<string>();
  /** The values of the expressions that Lua computes while it compiles. */
  readonly #constants = new Map<Node, number>();
  /** The cost of the current function or loop body so far. */
  #units = 0;
  #calls = 0;
  #nesting = 0;
  #nodes = 0;
  #functions = 0;

  constructor(tree: SyntaxTree, isGlobal: (name: string) => boolean, onProgress: () => void) {
    this.#tree = tree;
    this.#isGlobal = isGlobal;
    this.#onProgress = onProgress;
  }

  translate(): Translation {
    const code = this.#function(() => ["KEYS", "ARGV", "...rest"], this.#tree.body);
    if (this.#scopes.dependsOnOrderOfReads) bail("unsupported");
    return { code, globals: this.#globals, strings: [...this.#strings], functions: this.#functions };
  }

  #function(declareParameters: () => readonly string[], body: readonly Statement[]): string {
    const [units, calls] = [this.#units, this.#calls];
    this.#units = FUNCTION_UNITS;
    this.#functions++;
    const code = this.#scopes.inFunction((frame) => {
      const parameters = declareParameters();
      const block = this.#block(body);
      if ((REGISTERS_MIN + frame.size + frame.heldMax) * frame.nodes > PAIRS_MAX) bail("unsupported");
      const extraDepth = Math.floor(frame.size / VARIABLES_PER_DEPTH);
      const entry = `enter(depth${extraDepth === 0 ? "" : `+=${extraDepth}`},${this.#units + frame.size});`;
      const temporaries = frame.temporaries.length === 0 ? "" : `let ${frame.temporaries};`;
      return `(function(${["depth", ...parameters]}){${entry}${temporaries}\n${block}return NO_RESULTS;})`;
    });
    [this.#units, this.#calls] = [units + FUNCTION_UNITS, calls];
    return code;
  }

  #closure({ identifier, parameters, body }: FunctionDeclaration): string {
    const scopes = this.#scopes;
    const isMethod = identifier?.type === "MemberExpression" && identifier.indexer === ":";
    return this.#function(
      () => [
        ...(isMethod ? [scopes.declare("self")] : []),
        ...parameters.map((parameter) => {
          if (parameter.type === "Identifier") return scopes.declare(parameter.name);
          // Lua 5.1 also passes the values of `...` in a table of this name.
          scopes.hide("arg");
          return "...rest";
        }),
      ],
      body,
    );
  }

  /** `last` adds code that still sees the block's variables. */
  #block(body: readonly Statement[], last = (): string => ""): string {
    return this.#scopes.inBlock(
      () => body.map((node) => `${this.#nested(() => this.#statement(node))}\n`).join("") + last(),
    );
  }

  #nested(translate: () => string, levels = 1): string {
    this.#onProgress();
    this.#units++;
    this.#scopes.frame.nodes++;
    this.#nesting += levels;
    if (this.#nesting > NESTING_MAX || ++this.#nodes > NODES_MAX) bail("unsupported");
    const code = translate();
    this.#nesting -= levels;
    return code;
  }

  /** The body of a loop, which pays for itself in each round. */
  #loop(translate: () => string): string {
    const outer = this.#units;
    this.#units = 1;
    const body = this.#scopes.inBlock(translate);
    const code = `{spend(${this.#units});${body}}`;
    this.#units = outer;
    return code;
  }

  #statement(node: Statement): string {
    const scopes = this.#scopes;
    switch (node.type) {
      case "LocalStatement": {
        const [before, values] = this.#adjusted(node.init, node.variables.length);
        return `${before}let ${node.variables.map(({ name }, i) => `${scopes.declare(name)}=${values[i]}`)};`;
      }
      case "AssignmentStatement":
        return this.#assignment(node);
      case "CallStatement":
        return `${this.#results(node.expression)};`;
      case "FunctionDeclaration":
        if (!node.isLocal) return this.#assign(node.identifier!, () => this.#closure(node));
        return `let ${scopes.declare((node.identifier as Identifier).name)}=${this.#closure(node)};`;
      case "ReturnStatement": {
        const [only] = node.arguments;
        if (only === undefined) return "return NO_RESULTS;";
        if (node.arguments.length > 1) return `return [${this.#list(node.arguments)}];`;
        return `return ${this.#isMultiple(only) ? this.#results(only) : this.#value(only)};`;
      }
      case "IfStatement": {
        const clauses = node.clauses.map((clause, i) =>
          this.#nested(() => {
            const head = clause.type === "ElseClause" ? "" : `if(${this.#test(clause.condition)})`;
            return `${head}{${this.#block(clause.body)}}`;
          }, i),
        );
        return clauses.join("else ");
      }
      case "DoStatement":
        return `{${this.#block(node.body)}}`;
      case "BreakStatement":
        return "break;";
      case "WhileStatement":
        return `for(;;)${this.#loop(() => `if(!${this.#test(node.condition)})break;${this.#block(node.body)}`)}`;
      case "RepeatStatement":
        return `for(;;)${this.#loop(() => this.#block(node.body, () => `if(${this.#test(node.condition)})break;`))}`;
      case "ForNumericStatement":
        return this.#numericFor(node);
      case "ForGenericStatement":
        return this.#genericFor(node);
      default:
        return `${UNSUPPORTED};`;
    }
  }

  #numericFor({ variable, start, end, step, body }: ForNumericStatement): string {
    const scopes = this.#scopes;
    const [at, last, by] = [scopes.temporary(), scopes.temporary(), scopes.temporary()];
    const first = `${at}=${this.#number(start)},${last}=${this.#number(end)},${by}=${step ? this.#number(step) : 1}`;
    const loop = this.#loop(() => `let ${scopes.declare(variable.name)}=${at};${this.#block(body)}`);
    // Lua subtracts the step once and adds it before each round, which can change the first value.
    return `for(${first},${at}=${at}-${by}+${by};${by}>0?${at}<=${last}:${last}<=${at};${at}+=${by})${loop}`;
  }

  #genericFor({ variables, iterators, body }: ForGenericStatement): string {
    const scopes = this.#scopes;
    const [state, control, got] = [scopes.temporary(), scopes.temporary(), scopes.temporary()];
    const first = `${state}=[${this.#list(iterators)}],${control}=${state}[2]`;
    const loop = this.#loop(() => {
      this.#units += variables.length;
      const advance = `${got}=all(callable(${state}[0])(depth+1,${state}[1],${control}));`;
      const names = variables.map(({ name }, i) => `${scopes.declare(name)}=${got}[${i}]`);
      return `${advance}if((${control}=${got}[0])===undefined)break;let ${names};${this.#block(body)}`;
    });
    return `for(${first};;)${loop}`;
  }

  /** Lua evaluates the tables and keys of the targets, then the values, and then assigns from the right. */
  #assignment({ variables, init }: AssignmentStatement): string {
    if (variables.length === 1 && init.length === 1)
      return this.#assign(variables[0]!, () => this.#value(init[0]!));
    const calls = this.#calls;
    let before = "";
    const held = (code: string): string => {
      const name = this.#scopes.temporary();
      before += `${name}=${code};`;
      return name;
    };
    const places = variables.map((target) =>
      target.type === "Identifier" ? undefined : this.#place(target).map(held),
    );
    const values = held(`[${this.#list(init)}]`);
    const stores = variables.map((target, i) => {
      if (target.type === "Identifier") return this.#assign(target, () => `${values}[${i}]`);
      this.#notePlace(target, calls);
      return `store(${places[i]},${values}[${i}]);`;
    });
    return before + stores.reverse().join("");
  }

  #assign(target: Expression, value: () => string): string {
    this.#units++;
    if (target.type === "Identifier") {
      const variable = this.#scopes.find(target.name);
      if (!variable) return `${UNSUPPORTED};`;
      if (variable.frame !== this.#scopes.frame) variable.isAssignedByClosure = true;
      return `${variable.name}=${value()};`;
    }
    const calls = this.#calls;
    const code = `store(${this.#place(target)},${value()});`;
    this.#notePlace(target, calls);
    return code;
  }

  /** The table and the key of `t.name` or `t[key]`. */
  #place(node: Expression): string[] {
    if (node.type === "MemberExpression") return [this.#value(node.base), literal(node.identifier.name)];
    if (node.type === "IndexExpression") return [this.#value(node.base), this.#value(node.index)];
    return bail("unsupported");
  }

  #notePlace(node: Expression, calls: number): void {
    if (node.type === "IndexExpression") this.#noteOperand(node.index, calls);
    if ("base" in node) this.#noteOperand(node.base, calls);
  }

  /** See `Scopes.dependsOnOrderOfReads`. `calls` is the number of calls before the later operands. */
  #noteOperand(node: Expression, calls: number): void {
    if (this.#calls === calls) return;
    if (node.type === "LogicalExpression") this.#noteOperand(node.right, calls);
    const variable = node.type === "Identifier" ? this.#scopes.find(node.name) : undefined;
    if (variable?.frame === this.#scopes.frame) variable.isReadAroundCall = true;
  }

  /** Returns the code that evaluates `nodes`, and `count` expressions for their values. */
  #adjusted(nodes: readonly Expression[], count: number): [before: string, values: string[]] {
    this.#units += count;
    const last = nodes.at(-1);
    if (nodes.length === count || last === undefined || (nodes.length < count && !this.#isMultiple(last)))
      return ["", Array.from({ length: count }, (_, i) => (nodes[i] ? this.#value(nodes[i]) : "undefined"))];
    const held = this.#scopes.temporary();
    const values = nodes.length === 1 ? `all(${this.#results(last)})` : `[${this.#list(nodes)}]`;
    return [`${held}=${values};`, Array.from({ length: count }, (_, i) => `${held}[${i}]`)];
  }

  /** The values of a list of expressions, of which the last may have any number. */
  #list(nodes: readonly Expression[]): string[] {
    const { frame } = this.#scopes;
    frame.held += nodes.length;
    frame.heldMax = Math.max(frame.heldMax, frame.held);
    const values = nodes.map((node, i) =>
      i === nodes.length - 1 && this.#isMultiple(node) ? `...all(${this.#results(node)})` : this.#value(node),
    );
    frame.held -= nodes.length;
    return values;
  }

  #isMultiple(node: Expression): boolean {
    const isList = node.type === "VarargLiteral" || node.type.endsWith("CallExpression");
    return isList && !this.#tree.isParenthesized(node);
  }

  /** All results of a call or of `...`. */
  #results(node: Expression): string {
    return this.#nested(() => {
      if (node.type === "CallExpression") return this.#call(node.base, node.arguments);
      if (node.type === "StringCallExpression") return this.#call(node.base, [node.argument]);
      return node.type === "TableCallExpression" ? this.#call(node.base, [node.arguments]) : "rest";
    });
  }

  #call(callee: Expression, args: readonly Expression[]): string {
    this.#calls++;
    if (callee.type !== "MemberExpression" || callee.indexer !== ":")
      return `callable(${this.#value(callee)})(${["depth+1", ...this.#list(args)]})`;
    if (callee.identifier.name.length > SHORT_BYTES_MAX) return UNSUPPORTED;
    const object = this.#scopes.temporary();
    const method = `method(${object}=${this.#value(callee.base)},${literal(callee.identifier.name)})`;
    return `callable(${method})(${["depth+1", object, ...this.#list(args)]})`;
  }

  /** A JavaScript boolean, in parentheses or as a call. */
  #test(node: Expression): string {
    if (node.type === "LogicalExpression") {
      const operator = node.operator === "and" ? "&&" : "||";
      return this.#nested(() => `(${this.#test(node.left)}${operator}${this.#test(node.right)})`);
    }
    const isBoolean =
      (node.type === "BinaryExpression" && /[=<>]/.test(node.operator)) ||
      (node.type === "UnaryExpression" && node.operator === "not");
    return isBoolean ? this.#value(node) : `truthy(${this.#value(node)})`;
  }

  #number(node: Expression): string {
    const code = this.#value(node);
    return node.type === "NumericLiteral" ? code : `number(${code})`;
  }

  /** The first value of an expression. */
  #value(node: Expression): string {
    const code = this.#nested(() => this.#global(node) ?? this.#expression(node));
    // Lua 5.1 stores the constants 0 and -0 of a function as one, with the sign of the first.
    if (Object.is(this.#constants.get(node), -0)) bail("unsupported");
    return code;
  }

  /** Returns `undefined` unless the node is a known global, or a known member of a library. */
  #global(node: Expression): string | undefined {
    const base = node.type === "MemberExpression" ? node.base : node;
    if (base.type !== "Identifier" || this.#scopes.find(base.name) !== undefined) return undefined;
    const name = node.type === "MemberExpression" ? `${base.name}.${node.identifier.name}` : base.name;
    if (name === "KEYS") return "KEYS";
    if (name === "ARGV") return "ARGV";
    if (!this.#isGlobal(name)) return undefined;
    const index = this.#globals.indexOf(name);
    return `g${index < 0 ? this.#globals.push(name) - 1 : index}`;
  }

  #expression(node: Expression): string {
    switch (node.type) {
      case "NilLiteral":
        return "undefined";
      case "BooleanLiteral":
        return node.value ? "true" : "false";
      case "NumericLiteral": {
        const value = numberOf(node) ?? bail("unsupported");
        this.#constants.set(node, value);
        return literal(value);
      }
      case "StringLiteral": {
        const value = stringOf(node);
        if (value === undefined) return UNSUPPORTED;
        this.#strings.add(value);
        return literal(value);
      }
      case "Identifier":
        return this.#scopes.find(node.name)?.name ?? UNSUPPORTED;
      case "MemberExpression":
        return `${node.identifier.name.length <= SHORT_BYTES_MAX ? "field" : "index"}(${this.#place(node)})`;
      case "IndexExpression": {
        const calls = this.#calls;
        const isName = node.index.type === "StringLiteral" && node.index.raw.length <= SHORT_BYTES_MAX;
        const code = `${isName ? "field" : "index"}(${this.#place(node)})`;
        this.#noteOperand(node.base, calls);
        return code;
      }
      case "FunctionDeclaration":
        return this.#closure(node);
      case "TableConstructorExpression":
        return this.#table(node);
      case "LogicalExpression": {
        this.#scopes.frame.operand ??= this.#scopes.temporary();
        const held = this.#scopes.frame.operand;
        const [left, right] = [`truthy(${held}=${this.#value(node.left)})`, this.#value(node.right)];
        this.#fold(node, [node.right], (value) => value);
        return node.operator === "and" ? `(${left}?${right}:${held})` : `(${left}?${held}:${right})`;
      }
      case "UnaryExpression": {
        if (node.operator === "not") return `(!${this.#test(node.argument)})`;
        if (node.operator === "#") return `length(${this.#value(node.argument)})`;
        const code = `(-${this.#number(node.argument)})`;
        this.#fold(node, [node.argument], (value) => -value);
        return node.operator === "-" ? code : UNSUPPORTED;
      }
      case "BinaryExpression": {
        const calls = this.#calls;
        const code = this.#binary(node);
        if (node.operator !== "..") this.#noteOperand(node.left, calls);
        return code;
      }
      default:
        return `first(${this.#results(node)})`;
    }
  }

  #binary(node: BinaryExpression): string {
    const { operator, left, right } = node;
    if (Object.hasOwn(ARITHMETIC, operator)) {
      const [a, b] = [this.#number(left), this.#number(right)];
      this.#fold(node, [left, right], ARITHMETIC[operator]!);
      if (operator === "%") return `modulo(${a},${b})`;
      return operator === "^" ? `power(${a},${b})` : `(${a}${operator}${b})`;
    }
    const [a, b] = [this.#value(left), this.#value(right)];
    if (operator === "..") return `concat(${a},${b})`;
    if (Object.hasOwn(ORDERS, operator)) return `${ORDERS[operator]}(${a},${b})`;
    const isEqual = isShortLiteral(left) || isShortLiteral(right) ? `(${a}===${b})` : `equal(${a},${b})`;
    return operator === "==" ? isEqual : operator === "~=" ? `(!${isEqual})` : UNSUPPORTED;
  }

  /** Records the value of `node` if all its operands are constants. */
  #fold(node: Node, operands: readonly Node[], compute: (...values: number[]) => number): void {
    const values = operands.map((operand) => this.#constants.get(operand));
    if (!values.includes(undefined)) this.#constants.set(node, compute(...(values as number[])));
  }

  #table({ fields }: TableConstructorExpression): string {
    this.#units += TABLE_UNITS + fields.length;
    const items = fields.flatMap((each) => (each.type === "TableValue" ? [each.value] : []));
    const hasTail = fields.at(-1)?.type === "TableValue" && this.#isMultiple(items.at(-1)!);
    const arraySize = reservedSize(items.length - Number(hasTail));
    if (items.length === fields.length) return `table([${this.#list(items)}],${arraySize},0)`;
    // Lua stores items later than fields. That matters if a computed key is the position of an item, or if
    // a tail of results makes Lua rebuild the table.
    if (items.length > 0 && (hasTail || fields.some(({ type }) => type === "TableKey"))) return UNSUPPORTED;
    const table = this.#scopes.temporary();
    let position = 0;
    const stores = fields.map((each) => {
      const calls = this.#calls;
      let key: string;
      if (each.type === "TableKey") key = this.#value(each.key);
      else key = literal(each.type === "TableValue" ? ++position : each.key.name);
      const code = `store(${table},${key},${this.#value(each.value)})`;
      if (each.type === "TableKey") this.#noteOperand(each.key, calls);
      return code;
    });
    return `(${table}=table([],${arraySize},${reservedSize(fields.length - items.length)}),${stores},${table})`;
  }
}

/** The only way in which text or numbers of a script reach the generated code. */
function literal(value: string | number): string {
  if (typeof value === "number") return Number.isFinite(value) ? `(${value})` : "(1/0)";
  return `"${value.replace(/[^\w ]/g, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`)}"`;
}

/** Whether a comparison with the node takes constant time. */
function isShortLiteral(node: Expression): boolean {
  return (
    node.type.endsWith("Literal") &&
    node.type !== "VarargLiteral" &&
    (node as { raw: string }).raw.length <= SHORT_BYTES_MAX
  );
}

/** The room that a table constructor reserves for `count` entries. Lua rounds it up to four binary digits. */
function reservedSize(count: number): number {
  let [digits, shift] = [count, 0];
  for (; digits >= 16; shift++) digits = (digits + 1) >> 1;
  return digits << shift;
}
