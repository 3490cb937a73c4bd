/**
 * Reads connection defaults from `.env` files. Bun's own loader is turned off, because it would also set
 * variables such as `BUN_OPTIONS`.
 */
import { join } from "node:path";
import { parseEnv } from "node:util";
import { FileError } from "../env/env.ts";
import { readTextFile } from "../env/text-file.ts";
import { UsageError } from "./command.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/** An escaped dollar sign, `$NAME`, or a name in braces with an optional `:-default`. */
const REFERENCE = /\\\$|\$(\w+)|\$\{(\w+)(?::-((?:\$\{\w+\}|[^}])*))?\}/g;

const LOGIN = ["USER", "PASSWORD", "TLS_CA", "TLS_CERT", "TLS_KEY"].map((name) => `FLOTILLA_${name}`);

/**
 * The environment with the `FLOTILLA_` variables of the files in `directory`. File names, precedence and
 * expansion follow Bun; the environment wins.
 *
 * A login must not go to an address that it was not meant for. So without `--addr`, this throws `UsageError`
 * if only one of the address and the login comes from the files.
 */
export function withEnvFiles(
  environment: Variables,
  flags: { readonly addr?: string; readonly passwordFile?: string; readonly tlsKey?: string },
  directory = ".",
): { readonly variables: Variables; readonly isAddressFromFile: boolean } {
  const mode = ["production", "test"].find((name) => name === environment.NODE_ENV) ?? "development";
  const files = [".env", `.env.${mode}`, ...(mode === "test" ? [] : [".env.local"]), `.env.${mode}.local`];
  const found = new Map(files.flatMap((file) => Object.entries(readVariables(join(directory, file)))));
  const variables = { ...environment, ...expanded(found, environment) };
  if (flags.addr !== undefined || !variables.FLOTILLA_ADDR) return { variables, isAddressFromFile: false };
  const isAddressFromFile = !environment.FLOTILLA_ADDR;
  // A value that a file takes from the environment, as in `$SECRET`, does not count as the file's.
  const source = isAddressFromFile ? expanded(found, {}) : environment;
  const flag = (flags.passwordFile && "--password-file") ?? (flags.tlsKey && "--tls-key");
  const foreign =
    LOGIN.find((name) => variables[name] && variables[name] !== source[name]) ?? (isAddressFromFile && flag);
  if (!foreign) return { variables, isAddressFromFile };
  throw new UsageError(
    `FLOTILLA_ADDR comes from ${isAddressFromFile ? "a .env file" : "the environment"}, but ${foreign} does not: set the address and the login in one place, or pass --addr.`,
  );
}

/** The values of the `FLOTILLA_` variables among those that were `found` in files. */
function expanded(found: ReadonlyMap<string, string | undefined>, environment: Variables): Variables {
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
  return Object.fromEntries(names.map((name) => [name, expand(name, [])]));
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
