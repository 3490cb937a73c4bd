/**
 * Keeps comments within the formatter's width, because Biome does not wrap them. `--write` wraps long lines;
 * without it, the script lists them and exits with 1.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import biome from "../biome.json";

const ROOT = join(import.meta.dir, "..");
const FILES = "{bench,examples,protocol,scripts,src,test}/**/*.{ts,tsx}";
/** These programs stay as they were released. */
const RELEASED = "test/compatibility/programs/";
const ONE_LINE_BLOCK = /^(\s*)(\/\*\*?) (.*) \*\/$/;
/** The comment marker, the marker or indentation of a list item, and the text. */
const LINE = /^(\s*(?:\*|\/\/) )( *(?:- |\d+\. )?)(.*)$/;
/** Tables, indented examples and directives must keep their lines. */
const VERBATIM = /^\s*(?:\*|\/\/) (?:\|| {4}|```|biome-ignore|@ts-)/;

/** Moves the words that exceed `width` to the next line of their paragraph. */
export function wrapComments(text: string, width: number): string {
  const lines = text.split("\n");
  for (let at = 0; at < lines.length; at++) {
    const line = lines[at]!;
    if (line.length <= width || VERBATIM.test(line)) continue;
    const [, indent, opening, sentence] = ONE_LINE_BLOCK.exec(line) ?? [];
    if (sentence !== undefined) {
      lines.splice(at, 1, indent! + opening, `${indent} * ${sentence}`, `${indent} */`);
      continue;
    }
    const [, marker, item] = LINE.exec(line) ?? [];
    if (marker === undefined) continue;
    const prefix = marker + " ".repeat(item!.length);
    const end = line.lastIndexOf(" ", width);
    if (end <= prefix.length) continue;
    const [rest, next] = [line.slice(end + 1), lines[at + 1] ?? ""];
    const continues = next.startsWith(prefix) && /^(?![-|@] |\d+\. )\S/.test(next.slice(prefix.length));
    lines[at] = line.slice(0, end).trimEnd();
    if (continues && !VERBATIM.test(next)) lines[at + 1] = `${prefix}${rest} ${next.slice(prefix.length)}`;
    else lines.splice(at + 1, 0, prefix + rest);
  }
  return lines.join("\n");
}

if (import.meta.main) {
  const width = biome.formatter.lineWidth;
  for (const path of new Bun.Glob(FILES).scanSync({ cwd: ROOT })) {
    if (path.startsWith(RELEASED) || path.includes("node_modules/")) continue;
    const text = readFileSync(join(ROOT, path), "utf8");
    const wrapped = wrapComments(text, width);
    if (wrapped === text) continue;
    if (process.argv.includes("--write")) writeFileSync(join(ROOT, path), wrapped);
    else {
      const wrappedLines = wrapped.split("\n");
      const line = 1 + text.split("\n").findIndex((found, at) => found !== wrappedLines[at]);
      console.error(`${path}:${line}: the comment exceeds ${width} columns; run npm run format`);
      process.exitCode = 1;
    }
  }
}
