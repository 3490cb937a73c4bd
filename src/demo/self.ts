import { join } from "node:path";

/** In the executable that `bun run build` makes, its files have paths like this. */
const IN_EXECUTABLE = /^(\/\$bunfs\/|[A-Z]:[/\\]~BUN[/\\])/;

/** As in `bin/flotilla`: Bun must not load bunfig.toml or .env from the working directory. */
const BUN_FLAGS = ["--config=/dev/null", "--no-env-file"];

/** The process that runs another command of this program, such as `node`. */
export function selfCommand(command: string): readonly string[] {
  const { path, dir } = import.meta;
  if (IN_EXECUTABLE.test(path)) return [process.execPath, command];
  // A clone also has entry files for single commands.
  return [
    process.execPath,
    ...BUN_FLAGS,
    path.endsWith("self.ts") ? join(dir, "../bin/flotilla.ts") : Bun.main,
    command,
  ];
}
