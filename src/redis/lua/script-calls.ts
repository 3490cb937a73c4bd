/**
 * Reads from the text of a script which commands it may call, and which of their arguments come from KEYS:
 *
 *     local counter = KEYS[1]
 *     redis.call('SET', counter, ARGV[1])      [{ text: "SET" }, "key", "other"]
 *
 * The analysis ignores scopes: a variable holds a key only if all variables of its name do. It gives up on
 * whatever it cannot follow.
 */
import { type Expression, type Identifier, type Node, parse } from "luaparse";
import { isRefusal, LONG_BRACKET, PARSER_OPTIONS } from "./compiled/syntax-tree.ts";
import { parseShebang } from "./shebang.ts";

/** A string literal, one or more elements of KEYS, or anything else. */
export type CallArgument = { readonly text: string } | "key" | "other";

/** Parsing a longer script would delay other clients. */
const TEXT_BYTES_MAX = 32 * 1024;
/** The names of the library that calls commands. */
const LIBRARY = ["redis", "server"];
/** With these, a script may change KEYS, get a value without an assignment, or call commands unnoticed. */
const GUARDED = new Set([
  ...LIBRARY,
  "KEYS",
  "self",
  "_G",
  "_VERSION",
  "getfenv",
  "setfenv",
  "load",
  "loadstring",
]);

/** The arguments of each `redis.call` and `redis.pcall`. `undefined`: the script may make other calls. */
export function callsOf(text: Uint8Array): readonly (readonly CallArgument[])[] | undefined {
  const source = parseShebang(text);
  if (typeof source === "string" || text.length > TEXT_BYTES_MAX) return undefined;
  const code = Buffer.from(source.code).toString("latin1");
  if (code.includes(LONG_BRACKET)) return undefined;
  const analysis = new Analysis();
  try {
    analysis.visit(parse(code, PARSER_OPTIONS));
  } catch (error) {
    // The parser rejects a few things that Lua accepts, and a long chain of operators can overflow the stack.
    if (isRefusal(error) || error instanceof RangeError) return undefined;
    throw error;
  }
  return analysis.result();
}

class Analysis {
  readonly #calls: (readonly Expression[])[] = [];
  /** By name: whether all values that the variable gets are elements of KEYS. */
  readonly #holdsKey = new Map<string, boolean>();
  /** The functions that get KEYS, and are taken for Lua's own. */
  readonly #builtIns = new Set<string>();
  /**
   * The calls of `ipairs(KEYS)` that head a loop. Elsewhere, such a call would hand the table to the script.
   */
  readonly #iterators = new Set<Node>();
  #isComplete = true;

  result(): readonly (readonly CallArgument[])[] | undefined {
    if (!this.#isComplete || [...this.#builtIns].some((name) => this.#holdsKey.has(name))) return undefined;
    return this.#calls.map((call) => call.map((argument) => this.#classify(argument)));
  }

  visit(node: Node): void {
    switch (node.type) {
      case "Identifier":
        if (GUARDED.has(node.name)) this.#isComplete = false;
        return;
      case "LocalStatement":
      case "AssignmentStatement":
        for (const [i, target] of node.variables.entries()) this.#assign(target, isKey(node.init[i]));
        break;
      case "FunctionDeclaration":
        for (const target of [node.identifier, ...node.parameters]) if (target) this.#assign(target, false);
        break;
      case "ForNumericStatement":
        this.#assign(node.variable, false);
        break;
      case "ForGenericStatement": {
        const overKeys = node.iterators.length === 1 && callsWithKeys(node.iterators[0], "ipairs", "pairs");
        if (overKeys) this.#iterators.add(node.iterators[0]!);
        for (const [i, target] of node.variables.entries()) this.#assign(target, overKeys && i === 1);
        break;
      }
      case "UnaryExpression":
        if (node.operator === "#" && isNamed(node.argument, "KEYS")) return;
        break;
      case "IndexExpression":
        if (!isKey(node)) break;
        this.visit(node.index);
        return;
      case "MemberExpression":
        if (isNamed(node.base, ...LIBRARY) && !isCommandFunction(node)) return;
        break;
      case "CallExpression":
        if (isCommandFunction(node.base)) {
          this.#calls.push(node.arguments);
          this.#visitAll(node.arguments);
        } else if (this.#iterators.has(node) || callsWithKeys(node, "unpack")) {
          this.#builtIns.add((node.base as Identifier).name);
          this.#visitAll(node.arguments.slice(1));
        } else break;
        return;
    }
    this.#visitAll(
      Object.values(node)
        .flat()
        .filter((child) => child?.type !== undefined),
    );
  }

  #visitAll(nodes: readonly Node[]): void {
    for (const node of nodes) this.visit(node);
  }

  #assign(target: Node, holdsKey: boolean): void {
    if (isKey(target)) this.#isComplete = false;
    else if (target.type === "Identifier")
      this.#holdsKey.set(target.name, holdsKey && this.#holdsKey.get(target.name) !== false);
  }

  #classify(argument: Expression): CallArgument {
    if (argument.type === "StringLiteral") return { text: argument.value };
    if (argument.type === "Identifier") return this.#holdsKey.get(argument.name) ? "key" : "other";
    return isKey(argument) || callsWithKeys(argument, "unpack") ? "key" : "other";
  }
}

function isNamed(node: Node | undefined, ...names: readonly string[]): boolean {
  return node?.type === "Identifier" && names.includes(node.name);
}

function isKey(node: Node | undefined): boolean {
  return node?.type === "IndexExpression" && isNamed(node.base, "KEYS");
}

function isCommandFunction(node: Node): boolean {
  return (
    node.type === "MemberExpression" &&
    isNamed(node.base, ...LIBRARY) &&
    isNamed(node.identifier, "call", "pcall")
  );
}

function callsWithKeys(node: Node | undefined, ...functions: readonly string[]): boolean {
  return (
    node?.type === "CallExpression" && isNamed(node.base, ...functions) && isNamed(node.arguments[0], "KEYS")
  );
}
