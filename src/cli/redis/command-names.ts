/**
 * The names of Redis' commands. The command line uses them to reject a misspelled command without connecting.
 * `bun run reference` copies them from the server's command table to `command-groups.json`.
 */
import { fromUtf8 } from "../../lib/bytes.ts";
import GROUPS from "./command-groups.json";

/** Commands that need a lasting connection. Only the interactive prompt runs them. */
export const CONNECTION_COMMANDS =
  words(`asking auth discard exec hello monitor multi psubscribe punsubscribe quit readonly
  readwrite reset select ssubscribe subscribe sunsubscribe unsubscribe unwatch watch`);

/** The other commands, by the groups that `help @group` accepts. */
export const REDIS_COMMAND_GROUPS: Readonly<Record<string, readonly string[]>> = Object.fromEntries(
  Object.entries(GROUPS)
    .map(([group, names]) => [group, words(names).filter((name) => !isConnectionCommand(name))] as const)
    .filter(([, names]) => names.length > 0),
);

/** The arguments of INFO. */
export const INFO_SECTIONS =
  words(`all everything default server clients memory persistence stats replication queues cpu
  commandstats errorstats latencystats modules cluster keyspace`);

export const REDIS_COMMAND_NAMES: readonly string[] = Object.values(REDIS_COMMAND_GROUPS).flat();

export function isRedisCommand(word: string): boolean {
  return REDIS_COMMAND_NAMES.includes(word.toLowerCase()) || isConnectionCommand(word);
}

export function isConnectionCommand(word: string): boolean {
  return CONNECTION_COMMANDS.includes(word.toLowerCase());
}

/** The first word of a command, in lower case. */
export function nameOf([name]: readonly Uint8Array[]): string {
  return name === undefined ? "" : fromUtf8(name).toLowerCase();
}

function words(text: string): readonly string[] {
  return text.split(/\s+/);
}
