import type { Word } from "../support/server/resp-client.ts";

type Words = readonly Word[];

/** The ways to send a Redis command. Each returns the commands to send; the last one has the result. */
export const COMMAND_PATHS: Readonly<Record<string, (command: Words) => Words[]>> = {
  alone: (command) => [command],
  "in MULTI": (command) => [["MULTI"], command, ["EXEC"]],
  "in a script": (command) => [["EVAL", "return redis.call(unpack(ARGV))", "0", ...command]],
};
