/** Reads the settings of a node from environment variables: `FLOTILLA_NODE_LOG_LEVEL` is `--log-level`. */
import type { Command, Option } from "commander";
import { escapeControls } from "../../lib/printable-text.ts";
import { parseOptions, Stop } from "./command-line.ts";
import { redisSettingAdvice } from "./redis-settings.ts";

export type Variables = Readonly<Record<string, string | undefined>>;

const PREFIX = "FLOTILLA_NODE_";
/** Kubernetes sets these for each service whose name begins with `flotilla-node`. */
const SERVICE_NAME = /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?$/;
const SERVICE_URL = /^(tcp|udp|sctp):\/\//;

/** Variables of the client commands that share a name with a setting. */
const CLIENT_VARIABLE = /^FLOTILLA_TLS_(CA|CERT|KEY)$/;
/** `docker run --env-file` keeps quotes, which would turn an absolute path into a relative one. */
const QUOTED = /^(["']).*\1$/;

/**
 * Parses the variables as if they were flags of `command`. An empty variable counts as unset. Throws `Stop`
 * for an unknown name with the prefix, and for the name of a setting without it.
 */
export function readSettingsVariables<Options extends object>(
  variables: Variables,
  command: Command,
): Options {
  const args: string[] = [];
  for (const [name, text = ""] of Object.entries(variables)) {
    const value = text.trim();
    const flag = /^FLOTILLA_(?:NODE_)?(\w+)$/.exec(name)?.[1]?.toLowerCase().replaceAll("_", "-");
    if (flag === undefined || value === "" || isServiceLink(name, value) || CLIENT_VARIABLE.test(name))
      continue;
    const option = optionOf(command, flag);
    if (!isSettingVariable(name)) {
      if (option !== undefined)
        throw new Stop(`a node does not read ${name}; rename it to ${variableOf(flag)}, or unset it`);
    } else if (option === undefined) {
      const advice = redisSettingAdvice(flag) ?? spellingHint(flag, command) ?? "unset it, or rename it";
      throw new Stop(`unknown variable ${name}; ${advice}`);
    } else if (QUOTED.test(value)) throw new Stop(`${name} has quotes around its value; remove them`);
    else if (option.required) args.push(`--${flag}`, value);
    else if (parseSwitch(name, value)) args.push(`--${flag}`);
    else if (optionOf(command, `no-${flag}`) !== undefined) args.push(`--no-${flag}`);
  }
  return parseOptions<Options>(command, args);
}

/** The variable for a flag without its dashes. */
export function variableOf(flag: string): string {
  return PREFIX + flag.toUpperCase().replaceAll("-", "_");
}

export function isSettingVariable(name: string): boolean {
  return name.startsWith(PREFIX);
}

function isServiceLink(name: string, value: string): boolean {
  return SERVICE_NAME.test(name) || (name.endsWith("_PORT") && SERVICE_URL.test(value));
}

function optionOf(command: Command, flag: string): Option | undefined {
  return command.options.find(({ long }) => long === `--${flag}`);
}

function parseSwitch(name: string, value: string): boolean {
  if (/^(true|1|yes|on)$/i.test(value)) return true;
  if (/^(false|0|no|off)$/i.test(value)) return false;
  throw new Stop(`${name} must be true or false, found "${escapeControls(value)}"`);
}

/** Commander offers its spelling suggestions only in the error for an unknown flag. */
function spellingHint(flag: string, command: Command): string | undefined {
  // Short names such as IP and PID resemble ID by chance.
  if (flag.length <= 3) return undefined;
  try {
    parseOptions(command.helpOption(false), [`--${flag}`], false);
  } catch (error) {
    const [hint] = /did you mean .*/.exec((error as Stop).message) ?? [];
    return hint?.replace(/--([\w-]+)/g, (_, similar: string) => variableOf(similar));
  }
  return undefined;
}
