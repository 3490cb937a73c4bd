/**
 * Executes a request in the single-step form of version 0.2.0 as a pipeline, and gives it the result that its
 * sender expects.
 */
import type { ByteWriter } from "../../../protocol/cbor.ts";
import { type CallResult, isMultiBlock, type Pipeline } from "../../../protocol/client/call-codec.ts";
import { decodeStep, encodeStepResult } from "../../../protocol/client/single-step-codec.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { Call, ErrorResponse, Query } from "../../../protocol/messages.ts";
import { utf8 } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import { type Script, scriptOf } from "../lua/script.ts";
import type { RunnerDependencies } from "./dependencies.ts";

export interface Outcome extends CallResult {
  /** Why the last aborted step was rolled back. The single-step form reports it instead of a result. */
  readonly abort?: ErrorResponse | undefined;
}

const OK = utf8("+OK\r\n");
const BULK = 0x24;
/** Only the largest steps use this form once functions exist, and it has no room for their libraries. */
const NO_FUNCTIONS = errorResponse(
  "TOO_LARGE",
  "the request is too large to call a function; nothing was changed",
);

/** Writes the result to `result`, or returns the error that replaces it. */
export function runSingleStep(
  request: Call | Query,
  { access }: RunnerDependencies,
  result: ByteWriter,
  execute: (pipeline: Pipeline) => Outcome | ErrorResponse,
): ErrorResponse | undefined {
  const sent = decodeStep(request);
  const commands = isMultiBlock(sent) ? sent.commands : [sent];
  if (commands.some((args) => nameOf(args).startsWith("fcall"))) return NO_FUNCTIONS;
  const user = access.isOpen ? undefined : request.caller?.user;
  const permissions = user === undefined ? undefined : access.permissionsOf(user);
  const scripts: Script[] = [];
  // The sender has replaced EVALSHA with EVAL, which the user may lack the permission for.
  const restore = (args: Arguments): Arguments => {
    const name = nameOf(args);
    if (!/^eval(_ro)?$/.test(name) || args.length < 2 || permissions?.mayRun(name, args[1]) !== false)
      return args;
    const script = scriptOf(args[1]!);
    scripts.push(script);
    return [utf8(name.replace("eval", "evalsha")), utf8(script.sha), ...args.slice(2)];
  };
  const step = isMultiBlock(sent) ? { ...sent, commands: commands.map(restore) } : restore(sent);
  const outcome = execute({ database: undefined, scripts, steps: [step] });
  if ("error" in outcome) return outcome;
  if (outcome.abort !== undefined) return outcome.abort;
  // Version 0.2.0 sends SCRIPT LOAD to ask whether a script compiles, and expects OK instead of the hash.
  const isCheck = !isMultiBlock(sent) && nameOf(sent) === "script" && outcome.replies[0]![0] === BULK;
  encodeStepResult(result, isCheck ? { replies: [OK], messages: [] } : outcome);
  return undefined;
}

function nameOf(args: Arguments): string {
  return optionName(args[0]!).toLowerCase();
}
