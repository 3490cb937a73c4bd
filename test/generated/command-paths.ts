import type { Word } from "../support/server/resp-client.ts";

/** Returns the commands to send in order to run `command`. The reply to the last one has its result. */
type Path = (command: readonly Word[]) => (readonly Word[])[];

/**
 * The ways to send a Redis command. `scriptKey` only selects the shard, so the leader has to check the keys
 * of the command.
 */
export function commandPaths(scriptKey: Word): Record<"alone" | "multi" | "script", Path> {
  return {
    alone: (command) => [command],
    multi: (command) => [["MULTI"], command, ["EXEC"]],
    script: (command) => [["EVAL", "return redis.call(unpack(ARGV))", "1", scriptKey, ...command]],
  };
}
