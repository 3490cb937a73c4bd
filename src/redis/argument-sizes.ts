import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { Arguments } from "./arguments.ts";
import { type Command, commandIn, keysIn } from "./command.ts";

/** The error for a key or another argument that is too long. The command must have a valid number of arguments. */
export function validateSizes(command: Command, args: Arguments): string | undefined {
  let longest = 0;
  for (let i = 1; i < args.length; i++) longest = Math.max(longest, args[i]!.length);
  if (longest <= KEY_BYTES_MAX) return undefined;
  const key = keysIn(commandIn(command, args), args).find(({ length }) => length > KEY_BYTES_MAX);
  if (key !== undefined) return `ERR a key has ${key.length} bytes, at most ${KEY_BYTES_MAX} are allowed`;
  if (longest <= VALUE_BYTES_MAX) return undefined;
  return `ERR an argument has ${longest} bytes, at most ${VALUE_BYTES_MAX} are allowed`;
}
