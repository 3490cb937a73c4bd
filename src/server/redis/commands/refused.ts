/** Commands that operators of Redis type out of habit. Their error says what takes their place. */
import { notSupported } from "../../../redis/errors.ts";
import type { CommandRow } from "./server-command.ts";

const ON_DISK = "every write is on disk when it is acknowledged";
const REPLICATES = "the nodes of a cluster replicate to each other; add one with --join";

export const REFUSED_COMMANDS: readonly CommandRow[] = [
  {
    name: "save",
    arity: 1,
    flags: ["admin", "noscript", "no_async_loading", "no_multi"],
    ...refusal("SAVE", ON_DISK),
  },
  {
    name: "bgsave",
    arity: -1,
    flags: ["admin", "noscript", "no_async_loading"],
    syntax: "[SCHEDULE]",
    ...refusal("BGSAVE", ON_DISK),
  },
  {
    name: "bgrewriteaof",
    arity: 1,
    flags: ["admin", "noscript", "no_async_loading"],
    ...refusal("BGREWRITEAOF", "the node compacts its log by itself"),
  },
  ...["replicaof", "slaveof"].map(
    (name): CommandRow => ({
      name,
      arity: 3,
      flags: ["admin", "noscript", "stale", "no_async_loading"],
      syntax: "((host port:integer) | (NO ONE))",
      ...refusal(name.toUpperCase(), REPLICATES),
    }),
  ),
  {
    name: "failover",
    arity: -1,
    flags: ["admin", "noscript", "stale"],
    syntax: "[TO (host port:integer [FORCE])] [ABORT] [TIMEOUT milliseconds:integer]",
    ...refusal("FAILOVER", "use flotilla transfer-leader to move a leader"),
  },
  {
    name: "shutdown",
    arity: -1,
    flags: ["admin", "noscript", "loading", "stale", "no_multi", "allow_busy"],
    syntax: "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]",
    ...refusal("SHUTDOWN", "stop the process of the node"),
  },
];

function refusal(name: string, instead: string): Pick<CommandRow, "summary" | "run"> {
  return {
    summary: `Returns an error: ${instead}.`,
    run: (context, _args, position) => context.error(position, `${notSupported(name)}: ${instead}`),
  };
}
