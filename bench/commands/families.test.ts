import { expect, test } from "bun:test";
import { COMMANDS } from "../../src/server/redis/commands/command-table.ts";
import { FAMILIES, UNTIMED } from "./families.ts";
import { INTERFACE_GROUPS } from "./interfaces.ts";
import { casesOf } from "./notation.ts";
import { groupsOf } from "./redis-groups.ts";

test("every command has either a timed case or a reason for having none", () => {
  const timed = FAMILIES.flatMap(({ pipelined, single }) => [...casesOf(pipelined), ...casesOf(single)])
    .flatMap(({ text }) => text.toLowerCase().split("; "))
    .flatMap((command) => [command.split(" ")[0], command.split(" ", 2).join("|")]);
  const untimed = COMMANDS.flatMap((command) => [command, ...command.subcommands.values()])
    .filter(({ name, row }) => row.refusal === undefined && !timed.includes(name))
    .map(({ name }) => name);
  expect(untimed.sort()).toEqual(Object.keys(UNTIMED).join(" ").split(" ").sort());
});

test("no two rows have the same name", () => {
  const names = [...FAMILIES.flatMap(groupsOf), ...INTERFACE_GROUPS].flatMap((group) => group.names);
  expect(names.filter((name, at) => names.indexOf(name) !== at)).toEqual([]);
});
