/**
 * The commands of Redis, its modules and Valkey that a node does not know. A test compares them with the
 * commands of real servers.
 */

export interface MissingCommands {
  /** In upper case. A container stands for all its subcommands. */
  readonly names: readonly string[];
  /** What to do instead, in Markdown. */
  readonly advice: string;
}

const named = (prefix: string, names: string): string[] => names.split(" ").map((name) => prefix + name);

export const MISSING_COMMANDS: Readonly<Record<string, MissingCommands>> = {
  "Moving keys to another server": {
    names: ["MIGRATE", "RESTORE-ASKING"],
    advice: "Use `DUMP` and `RESTORE` for single keys, or [import and export](../moving-data.md) many keys.",
  },
  "Moving slots": {
    names: [
      ...named(
        "CLUSTER ",
        "CANCELSLOTMIGRATIONS FLUSHSLOT GETSLOTMIGRATIONS MIGRATESLOTS MIGRATION SYNCSLOTS",
      ),
      "CLIENT IMPORT-SOURCE",
      "TRIMSLOTS",
    ],
    advice: "The cluster moves its data by itself when you add or remove nodes.",
  },
  "Diagnostic reports": {
    names: [
      "CLUSTER SLOT-STATS",
      ...named("LATENCY ", "DOCTOR GRAPH"),
      ...named("MEMORY ", "DOCTOR MALLOC-STATS PURGE"),
    ],
    advice: "Use `flotilla doctor` and the [metrics](metrics.md).",
  },
  "Busy keys": { names: ["HOTKEYS"], advice: "The web console shows the busiest keys." },
  Debugging: {
    names: ["DEBUG", "PFDEBUG", "PFSELFTEST", "SCRIPT DEBUG"],
    advice:
      "Flotilla has no replacement for these commands. `MONITOR` shows the commands that a script runs.",
  },
  "Additions of Valkey": {
    names: ["CLIENT CAPA", "CLUSTERSCAN", "COMMANDLOG", "SCRIPT SHOW"],
    advice: "Use `SCAN` instead of `CLUSTERSCAN`, and `SLOWLOG` instead of `COMMANDLOG`.",
  },
  Arrays: {
    names: named(
      "AR",
      "COUNT DEL DELRANGE GET GETRANGE GREP INFO INSERT LASTITEMS LEN MGET MSET NEXT OP RING SCAN SEEK SET",
    ),
    advice: "Flotilla lacks this type. Use a list, or a hash whose fields are the indexes.",
  },
  Modules: {
    names: named("MODULE ", "LOAD LOADEX UNLOAD"),
    advice:
      "Flotilla cannot load modules. To add your own commands, write Lua functions for `FUNCTION LOAD`.",
  },
};
