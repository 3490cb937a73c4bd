/** Compares the list of commands that scripts cannot call, in the documentation, with those of a node. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { COMMANDS } from "./command-table.ts";

const PAGE = readFileSync(join(import.meta.dir, "../../../../docs/scripts.md"), "utf8");

const all = COMMANDS.flatMap((command) => [command, ...command.subcommands.values()]);

test("every command that only Flotilla refuses in scripts is listed", () => {
  const sentence = PAGE.match(/a script cannot call .*/)![0];
  const unlisted = all
    .filter(({ isScriptable, row }) => !isScriptable && !row.answer && !row.flags.includes("noscript"))
    .filter(({ row, subcommands }) => subcommands.size === 0 && row.group !== "flotilla")
    .filter(({ row }) => row.refusal === undefined)
    .map(({ name }) => name.toUpperCase().replace("|", " "))
    .filter((name) => !sentence.includes(`\`${name}\``));
  expect(unlisted.filter((name) => !name.startsWith("CLUSTER "))).toEqual([]);
});
