/**
 * Reads connection defaults from `.env` files. Bun's own loader is turned off, because it would also set
 * variables such as `BUN_OPTIONS`.
 */
import { join } from "node:path";
import { parseEnv } from "node:util";
import { FileError } from "../env/env.ts";
import { readTextFile } from "../env/text-file.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/** An escaped dollar sign, `$NAME`, or a name in braces with an optional `:-default`. */
const REFERENCE = /\\\$|\$(\w+)|\$\{(\w+)(?::-((?:\$\{\w+\}|[^}])*))?\}/g;

/**
 * Adds the `FLOTILLA_` variables of the files in `directory`. File names, precedence and expansion follow
 * Bun; the environment wins.
 */
export function withEnvFiles(environment: Variables, directory = "."): Variables {
  const mode = ["production", "test"].find((name) => name === environment.NODE_ENV) ?? "development";
  const files = [".env", `.env.${mode}`, ...(mode === "test" ? [] : [".env.local"]), `.env.${mode}.local`];
  const found = new Map(files.flatMap((file) => Object.entries(readVariables(join(directory, file)))));
  const expand = (name: string, enclosing: readonly string[]): string | undefined =>
    enclosing.includes(name)
      ? undefined
      : (environment[name] ?? substitute(found.get(name), [...enclosing, name]));
  const substitute = (text: string | undefined, enclosing: readonly string[]): string | undefined =>
    text?.replace(REFERENCE, (_, plain?: string, braced?: string, fallback?: string) => {
      const name = plain ?? braced;
      return name === undefined ? "$" : (expand(name, enclosing) ?? substitute(fallback, enclosing) ?? "");
    });
  const names = [...found.keys()].filter((name) => name.startsWith("FLOTILLA_"));
  return { ...environment, ...Object.fromEntries(names.map((name) => [name, expand(name, [])])) };
}

function readVariables(path: string): Variables {
  try {
    return parseEnv(readTextFile(path)) as Variables;
  } catch (error) {
    // The file is optional, and `.env` is also a common name for a directory.
    if (error instanceof FileError) return {};
    throw error;
  }
}
