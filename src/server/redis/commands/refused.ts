/** Commands that operators of Redis type out of habit. Their error says what takes their place. */
import { notSupported } from "../../../redis/errors.ts";
import type { CommandRow } from "./server-command.ts";

export const REFUSED_COMMANDS: readonly CommandRow[] = [
  {
    name: "save",
    arity: 1,
    flags: ["admin", "noscript", "no_async_loading", "no_multi"],
    ...refusal("SAVE", "every write is on disk when it is acknowledged"),
  },
  {
    name: "shutdown",
    arity: -1,
    flags: ["admin", "noscript", "loading", "stale", "no_multi", "allow_busy"],
    syntax: "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]",
    ...refusal("SHUTDOWN", "stop the process of the node"),
  },
];

function refusal(name: string, instead: string): Pick<CommandRow, "group" | "summary" | "run"> {
  return {
    group: "server",
    summary: `Returns an error: ${instead}.`,
    run: (context, _args, position) => context.error(position, `${notSupported(name)}: ${instead}`),
  };
}
