/**
 * Writes the names of all Redis commands to `src/cli/redis/command-groups.json`, as the first step of `bun
 * run reference`. The command line reads that file, because the command table would load the server at each
 * start.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { COMMANDS } from "../src/server/redis/commands/command-table.ts";

/** By group, the names of its commands in alphabetical order, separated by spaces. */
export function commandGroups(): Record<string, string> {
  const groups = [...Map.groupBy(COMMANDS, ({ row }) => row.group)];
  return Object.fromEntries(
    groups.map(([group, commands]) => [
      group,
      commands
        .map(({ name }) => name)
        .sort()
        .join(" "),
    ]),
  );
}

if (import.meta.main) {
  const path = join(import.meta.dir, "../src/cli/redis/command-groups.json");
  writeFileSync(path, `${JSON.stringify(commandGroups(), undefined, 2)}\n`);
}
