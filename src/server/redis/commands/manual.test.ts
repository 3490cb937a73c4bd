/** Compares the lists of commands in docs/redis.md with the commands of a node. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { COMMANDS } from "./command-table.ts";

const PAGE = readFileSync(join(import.meta.dir, "../../../../docs/redis.md"), "utf8");

const all = COMMANDS.flatMap((command) => [command, ...command.subcommands.values()]);
const namesWhere = (isRefused: boolean): string[] =>
  all
    .filter(({ row }) => (row.summary?.startsWith("Returns an error") ?? false) === isRefused)
    .map(({ name }) => name.toUpperCase().replace("|", " "));
const working = namesWhere(false);
const refused = namesWhere(true);

/** The commands in the first column of a section's table, without their arguments. */
function namesIn(heading: string): string[] {
  const section = PAGE.split("\n## ").find((text) => text.startsWith(`${heading}\n`))!;
  const cells = section.match(/^\| [^|]+/gm)!.join("");
  return [...cells.matchAll(/`([A-Z][A-Z -]*[A-Z])[^`]*`/g)].map((match) => match[1]!);
}

test.each(["Newer commands", "Additional commands"])("the commands of the section %p exist", (heading) => {
  expect(namesIn(heading).filter((name) => !working.includes(name))).toEqual([]);
});

test("none of the missing commands works", () => {
  expect(namesIn("Missing commands").filter((name) => working.includes(name))).toEqual([]);
});

test("every refused command is listed as missing", () => {
  expect(refused).toContain("SWAPDB");
  const missing = namesIn("Missing commands");
  // One row stands for all subcommands that change a cluster.
  const unlisted = refused.filter((name) => !missing.includes(name) && !/^(CLUSTER|SENTINEL) /.test(name));
  expect(unlisted).toEqual([]);
});

test("every command that only Flotilla refuses in scripts is listed", () => {
  const sentence = PAGE.match(/a script cannot call .*/)![0];
  const unlisted = all
    .filter(({ isScriptable, row }) => !isScriptable && !row.answer && !row.flags.includes("noscript"))
    .filter(({ row, subcommands }) => subcommands.size === 0 && row.group !== "flotilla")
    .map(({ name }) => name.toUpperCase().replace("|", " "))
    .filter((name) => !refused.includes(name) && !sentence.includes(`\`${name}\``));
  expect(unlisted.filter((name) => !name.startsWith("CLUSTER "))).toEqual([]);
});
