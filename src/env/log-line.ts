import { escapeControls } from "../lib/printable-text.ts";
import type { LogFormat, LogLevel } from "./env.ts";

type Fields = Readonly<Record<string, unknown>>;

/** One line of the log, with the current time and a line feed. */
export function logLine(format: LogFormat, level: LogLevel, message: string, fields?: Fields): string {
  const time = new Date().toISOString();
  if (format === "text") return `${time} ${level} ${escapeControls(message)}${formatFields(fields, "")}\n`;
  const line: Record<string, unknown> = { time, level, msg: message };
  // An event may have its own `level`, such as that of a table.
  for (const [key, value] of Object.entries(fields ?? {}))
    line[Object.hasOwn(line, key) ? `fields.${key}` : key] = value;
  return `${escapeControls(JSON.stringify(line, jsonValue))}\n`;
}

/** Reads the original from `this`, because `value` has been through `Buffer.toJSON`. */
function jsonValue(this: Fields, key: string, value: unknown): unknown {
  const original = this[key];
  const needsText =
    original instanceof Error || original instanceof Uint8Array || typeof original === "bigint";
  return needsText ? asText(original) : value;
}

/**
 * A nested object becomes one field per property, such as `syncMs.p99=12`: JSON would need escaped quotes.
 */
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
