/** Arguments are UTF-8, and jobs do not run in the prompt, so they need an option for binary keys. */
import { fromUtf8 } from "../../lib/bytes.ts";
import { type CommandOption, type Options, UsageError } from "../command.ts";
import { unescapeText } from "../quoting.ts";
import { bytesOf } from "./arguments.ts";

export const ESCAPED: CommandOption = {
  flags: "--escaped",
  summary: "read \\xNN in the key or prefix as a byte",
};

export function keyOption(option: Options[string], { escaped }: Options): Uint8Array | undefined {
  const given = bytesOf(option);
  if (escaped === undefined) return given;
  if (given === undefined) throw new UsageError("--escaped needs a key or a prefix.");
  return unescapeText(fromUtf8(given));
}
