/** The fields of a command that Flotilla knows and always refuses. */
import type { CommandRow } from "./command.ts";
import { notSupported } from "./errors.ts";

type Refused = Required<Pick<CommandRow, "summary" | "refusal">>;

/** The summary and the error reply both give `reason`. `name` is in upper case. */
export function refused(name: string, reason: string): Refused {
  return refusedWith(`${notSupported(name)}: ${reason}`, reason);
}

/** For a command with its own error reply, such as an error of Redis that clients recognize. */
export function refusedWith(error: string, reason: string): Refused {
  return { summary: `Returns an error: ${reason}.`, refusal: error };
}
