/**
 * Reads a configuration file as people save it: in any Unicode encoding, and with what editors, chats and web
 * pages do to text.
 */
import type { Command } from "commander";
import { parse as parseToml } from "smol-toml";
import { FileError } from "../../env/env.ts";
import { readTextFile } from "../../env/text-file.ts";
import { flagOf } from "../../settings/setting.ts";
import { parseOptions, Stop } from "./command-line.ts";
import { redisFileAdvice, redisSettingAdvice } from "./redis-settings.ts";

/** A table of this name has settings like those outside of any table. */
const NODE_TABLE = "node";
/** The decoder's replacement for bytes that are not UTF-8. */
const UNKNOWN_CHARACTER = "\ufffd";

/**
 * Reads a TOML file as if its keys were flags of `command`: with the same names, checks and suggestions.
 * Lists may be arrays, and pairs tables. Throws `Stop`.
 */
export function readSettingsFile<Options extends object>(path: string, command: Command): Options {
  const optionOf = (key: string) => command.options.find(({ long }) => long === `--${key}`);
  const args = settingsIn(path, (key) => optionOf(key) !== undefined).flatMap(([key, value]) => {
    const advice = optionOf(key) === undefined ? redisSettingAdvice(key) : undefined;
    if (advice !== undefined) throw new Stop(`${path}: unknown key ${key}; ${advice}`);
    const text = textOf(value);
    const isSwitch = optionOf(key)?.required === false;
    if (text === undefined || (typeof value === "boolean" && !isSwitch)) {
      throw new Stop(`${path}: ${key} must be a string or a number, as after --${key}`);
    }
    if (text.includes(UNKNOWN_CHARACTER)) {
      throw new Stop(`${path}: ${key} has characters that are not UTF-8: save the file as UTF-8`);
    }
    if (!isSwitch) return [`--${key}`, text];
    if (text !== "true" && text !== "false")
      throw new Stop(`${path}: ${key} must be true or false, found "${text}"`);
    if (text === "true") return [`--${key}`];
    return optionOf(`no-${key}`) === undefined ? [] : [`--no-${key}`];
  });
  try {
    return parseOptions<Options>(command.helpOption(false), args);
  } catch (error) {
    if (!(error instanceof Stop)) throw error;
    throw new Stop(`${path}: ${error.message.replace("flag", "key").replaceAll("--", "")}`);
  }
}

/** The settings with the names of their flags. `cert` in a table `tls` is `tls-cert`. */
function settingsIn(
  path: string,
  isKnown: (key: string) => boolean,
): readonly (readonly [string, unknown])[] {
  let table: Record<string, unknown>;
  let text = "";
  try {
    text = tidied(readTextFile(path));
    table = parseToml(text);
  } catch (error) {
    const cause = error instanceof FileError ? error.cause : error;
    throw new Stop(
      redisFileAdvice(path, text) ?? `cannot read --config ${path}: ${(cause as Error).message.trimEnd()}`,
    );
  }
  const found = new Map<string, unknown>();
  const add = (entries: Record<string, unknown>, prefix: string): void => {
    for (const [name, value] of Object.entries(entries)) {
      const key = prefix + keyOf(name);
      if (isTable(value) && !isKnown(key)) add(value, key === NODE_TABLE ? "" : `${key}-`);
      else if (found.has(key)) throw new Stop(`${path}: ${key} is there twice`);
      else found.set(key, value);
    }
  };
  add(table, "");
  return [...found];
}

/** `TICK_MS`, `Tick-Ms`, `tick_ms` and `tickMs` are `tick-ms`. */
function keyOf(name: string): string {
  const isCamelCase = /^[a-z]+([A-Z][a-z]+)+$/.test(name);
  return (isCamelCase ? flagOf(name) : name.toLowerCase()).replaceAll("_", "-");
}

const isTable = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !("toISOString" in value);

/** A value as it is written after a flag; `undefined`: it can't be. */
function textOf(value: unknown): string | undefined {
  if (["string", "number", "boolean", "bigint"].includes(typeof value)) return String(value);
  const parts = Array.isArray(value)
    ? value.map(textOf)
    : isTable(value)
      ? Object.entries(value).map(([name, part]) => (isTable(part) ? undefined : `${name}=${textOf(part)}`))
      : [undefined];
  return parts.includes(undefined) ? undefined : parts.join(",");
}

/**
 * Undoes what other programs add to the text between the values: code fences, special spaces and curly
 * quotes.
 */
function tidied(text: string): string {
  return text
    .replace(/^```.*$/gm, "")
    .replace(/^[^"'#\n]+/gm, (start) => start.replace(/[\p{Zs}\ufeff]/gu, " "))
    .replace(/^([^"'#\n]*= *)[“”„‘’]([^“”„‘’"\n]*)[“”‘’]/gm, '$1"$2"');
}
