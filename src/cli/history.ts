/** The history file of the REPL. A history that can't be read or written is no error. */

import { readFileSync, writeFileSync } from "node:fs";
import { announcesSecret } from "../lib/secret-words.ts";
import { withoutUrlPassword } from "../lib/url-password.ts";
import { findCommand } from "./prompt-commands.ts";

export const HISTORY_LINES_MAX = 1000;

/** ACL rules with a password or its hash, and the password option of redis-cli. */
const PASSWORD = /\s["']?([<>]|[#!][0-9a-f]{64})|\s-a[\s=]+\S/i;
/** A name that is followed by a value. `require auth on` has no secret. */
const NAME = /(?<![a-z\d-]|\brequire\s+)[a-z\d-]+(?=["']?[\s=]+\S)/gi;

/**
 * Whether a line must stay out of the history. Mistyped and unknown commands count too; keys and values do
 * not.
 */
export function mayContainSecret(line: string): boolean {
  const [name = ""] = line.trim().split(/\s/, 1);
  if (findCommand(name)?.takesKeys === true) return false;
  return (
    PASSWORD.test(line) || withoutUrlPassword(line) !== line || (line.match(NAME) ?? []).some(announcesSecret)
  );
}

/** The lines of a history file, newest first, as readline expects them. */
export function readHistory(path: string): string[] {
  try {
    const lines = readFileSync(path, "utf8").split("\n");
    return lines
      .filter((line) => line !== "" && !mayContainSecret(line))
      .reverse()
      .slice(0, HISTORY_LINES_MAX);
  } catch {
    return [];
  }
}

/** Writes the newest of `lines`, which are ordered newest first. */
export function writeHistory(path: string, lines: readonly string[]): void {
  try {
    const kept = lines.slice(0, HISTORY_LINES_MAX).reverse();
    // Readable only by its owner: values may be secret.
    writeFileSync(path, kept.map((line) => `${line}\n`).join(""), { mode: 0o600 });
  } catch {
    // The REPL also works with a read-only home directory.
  }
}
