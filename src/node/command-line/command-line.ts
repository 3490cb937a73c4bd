/**
 * Reads the arguments of the server commands. An error is one line, with the flag that the user may have
 * meant.
 */

import { Command, CommanderError } from "commander";
import { version } from "../../../package.json";
import { FileError } from "../../env/env.ts";
import { expandHome } from "../../env/home-path.ts";
import { readTextFile } from "../../env/text-file.ts";
import { excessArgument } from "../../lib/excess-argument.ts";
import { withoutUrlPassword } from "../../lib/url-password.ts";
import { numberFrom, SettingError } from "../../settings/setting.ts";
import { EXIT_CODES } from "../exit-codes.ts";
import { redisFileAdvice, redisSettingAdvice } from "./redis-settings.ts";

export const EXIT_OK = EXIT_CODES.stopped;
export const EXIT_USAGE = EXIT_CODES.usage;

/** Ends the command. `message` is for the user: the help, the version, or an error. */
export class Stop extends Error {
  override readonly name = "Stop";
  readonly exitCode: typeof EXIT_OK | typeof EXIT_USAGE;
  constructor(message: string, exitCode: typeof EXIT_OK | typeof EXIT_USAGE = EXIT_USAGE) {
    super(exitCode === EXIT_OK ? message : withoutUrlPassword(message));
    this.exitCode = exitCode;
  }
}

/** A command with `--help` and `--version`. The help ends with `examples`. */
export function newCommand(name: string, description: string, examples: string): Command {
  return new Command(name)
    .description(description)
    .version(version, "--version", "print the version")
    .helpOption("-h, --help", "print this help")
    .addHelpText("after", examples);
}

/**
 * The values of the flags by their camel-cased names. Throws `Stop`. `replacesRedis`: the arguments may be
 * meant for `redis-server`, as they may for any command that takes the settings of a node.
 */
export function parseOptions<Options extends object>(
  command: Command,
  args: readonly string[],
  replacesRedis = command.options.some(({ long }) => long === "--require-auth"),
): Options {
  let output = "";
  command.exitOverride().configureOutput({
    writeOut: (text) => {
      output += text;
    },
    writeErr: () => {},
  });
  try {
    command.parse(args.flatMap(splitAtEquals), { from: "user" });
    expandPaths(command);
    return command.opts<Options>();
  } catch (error) {
    if (error instanceof FileError) throw new Stop(error.message);
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode === 0) throw new Stop(output.trimEnd(), EXIT_OK);
    const advice = replacesRedis ? adviceForRedisUser(command, error) : undefined;
    if (advice !== undefined) throw new Stop(advice);
    if (error.code === "commander.excessArguments") {
      throw new Stop(
        `unexpected "${excessArgument(command)}": every setting has a flag, and a value with spaces needs quotes; see --help`,
      );
    }
    throw new Stop(sentence(error.message));
  }
}

/** The counterpart of a setting comes before a flag that is only spelled like it. */
function adviceForRedisUser(command: Command, { code, message }: CommanderError): string | undefined {
  if (code === "commander.excessArguments") {
    const path = excessArgument(command);
    try {
      return path.endsWith(".conf") ? redisFileAdvice(path, readTextFile(path)) : undefined;
    } catch (error) {
      if (error instanceof FileError) return undefined;
      throw error;
    }
  }
  const name = /unknown option '--([^']+)'/.exec(message)?.[1];
  const advice = name && redisSettingAdvice(name);
  return advice && `unknown flag --${name}; ${advice}`;
}

function expandPaths(command: Command): void {
  for (const option of command.options.filter(({ flags }) => /<(file|directory)>$/.test(flags))) {
    const path: unknown = command.getOptionValue(option.attributeName());
    if (typeof path === "string") command.setOptionValue(option.attributeName(), expandHome(path));
  }
}

/** The number in a flag's value, 1 to `max`; `undefined` if the flag was not given. Throws `Stop`. */
export function numberOption(flag: string, text: string | undefined, max: number): number | undefined {
  if (text === undefined) return undefined;
  try {
    return numberFrom(1, max).parse(text);
  } catch (error) {
    if (error instanceof SettingError) throw new Stop(`${flag} ${error.message}`);
    throw error;
  }
}

/** Splits `--flag=value`: the suggestions of commander would take the value for a part of the name. */
export function splitAtEquals(argument: string): string[] {
  const [, flag, value] = /^(--[^=]+)=(.*)$/s.exec(argument) ?? [];
  return flag === undefined || value === undefined ? [argument] : [flag, value];
}

/** Turns a message of commander into one line: `unknown flag --prot; did you mean --port?`. */
function sentence(message: string): string {
  return message
    .replace(/^error: /, "")
    .replace(/option '([^' ]+)[^']*' argument missing/, "flag $1 needs a value")
    .replace(/option '([^' ]+)[^']*'/, "flag $1")
    .replace(/\n\(Did you mean ([^)]*)\?\)/, "; did you mean $1?")
    .trim();
}
