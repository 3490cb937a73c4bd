import { escapeControls } from "../lib/printable-text.ts";
import { LOG_LEVELS, type Log, type LogLevel } from "./env.ts";
import { LineOutput } from "./line-output.ts";

type Fields = Readonly<Record<string, unknown>>;

/**
 * Writes one line per event: `2026-01-31T12:00:00.000Z warn cannot reach n2 address=127.0.0.1:7002`. Lines
 * below `level` cost nothing. `write` gets whole lines. By default they go to standard error.
 */
export function consoleLog(level: LogLevel, write: (line: string) => void = toStandardError()): Log {
  const lowest = LOG_LEVELS.indexOf(level);
  const line = (of: LogLevel): Log["info"] =>
    LOG_LEVELS.indexOf(of) < lowest ? nothing : (message, fields) => write(formatLine(of, message, fields));
  return { debug: line("debug"), info: line("info"), warn: line("warn"), error: line("error") };
}

function nothing(): void {}

function formatLine(level: LogLevel, message: string, fields: Fields | undefined): string {
  return `${new Date().toISOString()} ${level} ${escapeControls(message)}${formatFields(fields, "")}\n`;
}

/** A nested object becomes one field per property, such as `syncMs.p99=12`: JSON would need escaped quotes. */
function formatFields(fields: Fields | undefined, prefix: string): string {
  let text = "";
  for (const [key, value] of Object.entries(fields ?? {})) {
    if (value?.constructor === Object) text += formatFields(value as Fields, `${prefix}${key}.`);
    else if (value !== undefined) text += ` ${formatValue(prefix + key)}=${formatValue(value)}`;
  }
  return text;
}

/** A value that needs no quotes. */
const PLAIN = /^[^\s"=\p{Cc}]+$/u;

function formatValue(value: unknown): string {
  const text = asText(value);
  return escapeControls(PLAIN.test(text) ? text : JSON.stringify(text));
}

function asText(value: unknown): string {
  if (value instanceof Error) return errorText(value);
  if (value instanceof Uint8Array) return `0x${Buffer.from(value).toString("hex")}`;
  if (Array.isArray(value)) return value.map(asText).join(",");
  if (typeof value !== "object" || value === null) return String(value);
  return JSON.stringify(value, (_key, inner) => (typeof inner === "bigint" ? String(inner) : inner)) ?? "";
}

/** The message and its causes. A cause that the message already contains is not repeated. */
function errorText(error: Error): string {
  if (!(error.cause instanceof Error)) return error.message;
  const why = errorText(error.cause);
  return error.message.includes(why) ? error.message : `${error.message}: ${why}`;
}

function toStandardError(): (line: string) => void {
  const output = new LineOutput(2);
  return (line) => output.write(line);
}
