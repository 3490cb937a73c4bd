/** Rules as clients send them: they may contain passwords, and bytes that are not UTF-8. */
import { isUtf8 } from "node:buffer";
import { utf8 } from "../lib/bytes.ts";
import { SECRET_WORD } from "../lib/secret-words.ts";

/** Lone surrogates from here on stand for bytes, as in Python's `surrogateescape`. */
const ESCAPE_BASE = 0xdc00;
const FROM_PASSWORD = new RegExp(`([<>#!\\s]|(?:${SECRET_WORD})[=:]).*`, "is");

/**
 * Decodes a rule without loss. If the bytes are not UTF-8, the result is not well-formed and must not leave
 * the node.
 */
export function decodeRule(bytes: Uint8Array): string {
  if (isUtf8(bytes)) return Buffer.from(bytes).toString();
  const units = new Uint16Array(bytes).map((byte) => (byte < 0x80 ? byte : ESCAPE_BASE + byte));
  return Buffer.from(units.buffer).toString("utf16le");
}

/** The password of a rule `>password` or `<password`, as the client sent it. */
export function passwordOf(rule: string): Uint8Array {
  const password = rule.slice(1);
  // Latin-1 keeps the low byte of each code unit.
  return password.isWellFormed() ? utf8(password) : Buffer.from(password, "latin1");
}

/**
 * Truncates an invalid rule where a password might begin. A client may have joined several rules into one
 * argument.
 */
export function redactRule(rule: string, replacement: string): string {
  return rule.replace(FROM_PASSWORD, `$1${replacement}`);
}
