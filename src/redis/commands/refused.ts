/**
 * The commands that a node always refuses. A refused subcommand has its row in its container. The importer
 * reads this table too, to warn of commands that the source runs.
 */
import { DATABASES } from "../../../protocol/databases.ts";
import { type Arguments, integer } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, NO_DATABASE } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { refused, refusedWith } from "../refusal.ts";

const NO_MOVE =
  "ERR MOVE is not supported: databases lie on different nodes; use DUMP and RESTORE, then delete the key";
const COPY_DATA = "to copy the data, run flotilla backup, or flotilla export for an RDB file";
const ON_DISK = `every write is on disk when it is acknowledged; ${COPY_DATA}`;
const NO_REPLICAS = `a node serves no Redis replicas; ${COPY_DATA} or a Redis server`;
const TAKE_BACKUP = "See [Backups](../backup.md).";
const GO_BACK = "See [Backups](../backup.md) and [Moving data](../moving-data.md).";
const REPLICATES = "the nodes of a cluster replicate to each other; add one with --join";

export const REFUSED_COMMANDS: readonly CommandRow[] = [
  {
    name: "swapdb",
    arity: 3,
    flags: ["write", "fast"],
    isBarrier: true,
    categories: ["keyspace", "dangerous"],
    syntax: "index1:integer index2:integer",
    ...refusedWith(
      "ERR SWAPDB is not supported: databases lie on different nodes",
      "databases lie on different nodes and can't change places",
    ),
    differences: ["To move keys between databases, use `DUMP` and `RESTORE`."],
  },
  {
    name: "move",
    arity: 3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "generic",
    categories: ["keyspace"],
    syntax: "key db:integer",
    ...refusedWith(NO_MOVE, "databases lie on different nodes, and no key can move between them in one step"),
    differences: ["To move a key, use `DUMP` and `RESTORE`, and then delete the original."],
    translate: refuseMove,
  },
  {
    name: "save",
    arity: 1,
    flags: ["admin", "noscript", "no_async_loading", "no_multi"],
    ...refused("SAVE", ON_DISK),
    differences: [TAKE_BACKUP],
  },
  {
    name: "bgsave",
    arity: -1,
    flags: ["admin", "noscript", "no_async_loading"],
    syntax: "[SCHEDULE]",
    ...refused("BGSAVE", ON_DISK),
    differences: [TAKE_BACKUP],
  },
  {
    name: "bgrewriteaof",
    arity: 1,
    flags: ["admin", "noscript", "no_async_loading"],
    ...refused("BGREWRITEAOF", `the node compacts its log by itself; ${COPY_DATA}`),
    differences: [TAKE_BACKUP],
  },
  {
    name: "sync",
    arity: 1,
    flags: ["admin", "noscript", "no_async_loading", "no_multi"],
    ...refused("SYNC", NO_REPLICAS),
    differences: [GO_BACK],
  },
  {
    name: "psync",
    arity: -3,
    flags: ["admin", "noscript", "no_async_loading", "no_multi"],
    syntax: "replicationid offset:integer",
    ...refused("PSYNC", NO_REPLICAS),
    differences: [GO_BACK],
  },
  // Tools send this command before SYNC or PSYNC, and some of them stop at its error.
  {
    name: "replconf",
    arity: -1,
    flags: ["admin", "noscript", "loading", "stale", "allow_busy"],
    ...refused("REPLCONF", NO_REPLICAS),
    differences: [GO_BACK],
  },
  ...["replicaof", "slaveof"].map(
    (name): CommandRow => ({
      name,
      arity: 3,
      flags: ["admin", "noscript", "stale", "no_async_loading"],
      syntax: "((host port:integer) | (NO ONE))",
      ...refused(name.toUpperCase(), REPLICATES),
    }),
  ),
  {
    name: "failover",
    arity: -1,
    flags: ["admin", "noscript", "stale"],
    syntax: "[TO (host port:integer [FORCE])] [ABORT] [TIMEOUT milliseconds:integer]",
    ...refused("FAILOVER", "use flotilla transfer-leader to move a leader"),
  },
  {
    name: "shutdown",
    arity: -1,
    flags: ["admin", "noscript", "loading", "stale", "no_multi", "allow_busy"],
    syntax: "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]",
    ...refused("SHUTDOWN", "stop the process of the node"),
    differences: ["To stop a node, send SIGTERM to its process."],
  },
];

function refuseMove(args: Arguments): never {
  const index = integer(args[2]!);
  throw new CommandError(index < 0 || index >= DATABASES ? NO_DATABASE : NO_MOVE);
}
