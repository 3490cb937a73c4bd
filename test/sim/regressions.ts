import { readFileSync } from "node:fs";
import { join } from "node:path";

/** The names of the planted bugs that `regressions.txt` describes. Throws if a line is malformed. */
export function readRegressions(): readonly string[] {
  return parseRegressions(readFileSync(join(import.meta.dir, "regressions.txt"), "utf8"));
}

/** Parses lines of the form `<mutant>, <mutant>: <description>`. Lines that start with `#` are comments. */
export function parseRegressions(text: string): readonly string[] {
  return text.split("\n").flatMap((line, at) => {
    if (line === "" || line.startsWith("#")) return [];
    const names = /^([a-z\d-]+(?:, [a-z\d-]+)*): ./.exec(line)?.[1];
    if (names === undefined)
      throw new Error(`line ${at + 1} of regressions.txt must have the form "mutant: description": ${line}`);
    return names.split(", ");
  });
}
