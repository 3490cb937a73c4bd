import { isMultiBlock, type Step } from "../../../protocol/client/call-codec.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { scriptOf } from "../lua/script.ts";
import { type CommandFinder, commandOf } from "./dependencies.ts";

const NAME_BYTES_MAX = 64;

/**
 * A name that the retries of a step share: `script <SHA-1>`, `function <name>`, `command <NAME>` or
 * `transaction`. A transaction with scripts has the name of the last one. The name contains no key or value.
 */
export function nameOfStep(step: Step, node: CommandFinder): string {
  if (!isMultiBlock(step)) return nameOfCommand(step, node);
  const script = step.commands.findLast((args) => commandOf(node, args)?.isScript);
  return script === undefined ? "transaction" : nameOfCommand(script, node);
}

function nameOfCommand(args: Arguments, node: CommandFinder): string {
  const { name = "unknown", isScript = false } = commandOf(node, args) ?? {};
  if (!isScript || args.length < 2) return `command ${name.toUpperCase()}`;
  if (name === "eval" || name === "eval_ro") return `script ${scriptOf(args[1]!).sha}`;
  const id = fromUtf8(args[1]!.subarray(0, NAME_BYTES_MAX)).replace(/\W/g, "?");
  return name.startsWith("fcall") ? `function ${id}` : `script ${id.toLowerCase()}`;
}
