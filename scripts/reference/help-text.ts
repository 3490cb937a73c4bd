/** Turns the texts of `--help`, which are written for a terminal, into Markdown. */
import { code, text } from "./markdown.ts";

/** Flags, pages of the manual, and paths or other words that have a `<placeholder>`. */
const LITERAL = /(?<![\w-])(--[a-z][a-z-]*[a-z]|docs\/[\w/-]+\.md(?:#[\w-]+)?|[\w./]*<[\w-]+>)/;

/** Escapes a help text, sets its flags as code, and links the pages that it names. */
export function helpText(help: string): string {
  const markdownOf = (literal: string): string =>
    literal.startsWith("docs/") ? `[${literal}](${literal.replace("docs/", "../")})` : code(literal);
  return help
    .split(LITERAL)
    .map((part, i) => (i % 2 === 0 ? text(part) : markdownOf(part)))
    .join("");
}

/** The same, with a capital letter and a final period. */
export function sentence(help: string): string {
  const capitalized = help.replace(/^[a-z](?=[a-z]*[ ,])/, (letter) => letter.toUpperCase());
  return helpText(capitalized).replace(/(?<!\.)$/, ".");
}
