/** Detects arguments that npm or the runtime changed before the command line parser saw them. */
import { isUtf8 } from "node:buffer";
import { existsSync, readFileSync } from "node:fs";
import { UsageError } from "./command.ts";
import { COMMANDS } from "./commands.ts";

type Variables = Readonly<Record<string, string | undefined>>;

const RAW_ARGUMENTS = "/proc/self/cmdline";
/** npm's own configuration commonly sets these. */
const NPM_FLAGS = ["--prefix", "--yes"];

/**
 * Before `--`, `npm run` turns flags into variables, so that `put --if-absent` would overwrite a key. Throws
 * `UsageError`.
 */
export function checkNpmFlags(variables: Variables): void {
  const script = variables.npm_lifecycle_event;
  if (variables.FLOTILLA_COMMAND !== undefined || (script !== "cli" && script !== "repl")) return;
  const ofCommands = COMMANDS.flatMap(({ options }) => options.map(({ flags }) => flags.split(" ")[0]!));
  const taken = ["--addr", "--keyspace", "--tls", "--tls-ca", "--raw", ...ofCommands].find(
    (flag) => !NPM_FLAGS.includes(flag) && variables[`npm_config_${flag.slice(2).replaceAll("-", "_")}`],
  );
  if (taken !== undefined) {
    throw new UsageError(
      `npm did not pass on ${taken}. Put -- before the arguments: npm run ${script} -- ...`,
    );
  }
}

/**
 * The runtime replaces invalid UTF-8 in arguments with U+FFFD. Throws `UsageError` if that happened, and
 * warns if the original bytes are unknown: outside Linux, or after a package manager has decoded them.
 */
export function checkEncoding(
  args: readonly string[],
  variables: Variables,
  warn: (text: string) => void,
): void {
  const position = args.findIndex((argument) => argument.includes("\ufffd")) + 1;
  if (position === 0) return;
  const advice = 'Pass a binary value on standard input (put <key> -), or write "\\xNN" in the prompt.';
  const raw = existsSync(RAW_ARGUMENTS) ? readFileSync(RAW_ARGUMENTS) : undefined;
  if (raw !== undefined && !isUtf8(raw))
    throw new UsageError(`argument ${position} is not valid UTF-8. ${advice}`);
  if (raw === undefined || variables.npm_lifecycle_event !== undefined) {
    warn(`warning: argument ${position} contains U+FFFD, which may have replaced invalid UTF-8. ${advice}`);
  }
}
