import { type Arguments, integer, optionName, parseCount } from "../arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";

/** The arguments of XREAD and XREADGROUP. */
export interface ReadOptions {
  readonly keys: Arguments;
  readonly ids: Arguments;
  /** The maximum number of entries per stream. */
  readonly count: number;
  /** `undefined`: the command does not block. */
  readonly timeoutMs: number | undefined;
  readonly group: Uint8Array | undefined;
  readonly consumer: Uint8Array | undefined;
  readonly needsAck: boolean;
  /** The argument of CLAIM. */
  readonly idleMsMin: number | undefined;
}

/** The index from which the key specification of XREADGROUP searches for STREAMS. */
export const GROUP_KEYS_FROM = 4;
const TIMEOUT_MS_MAX = 2 ** 63 - 2 ** 41;

export function parseReadOptions(args: Arguments, isGroup: boolean): ReadOptions {
  let count = Number.POSITIVE_INFINITY;
  let timeoutMs: number | undefined;
  let group: Uint8Array | undefined;
  let consumer: Uint8Array | undefined;
  let needsAck = true;
  let idleMsMin: number | undefined;
  for (let i = 1; i < args.length; i++) {
    const option = optionName(args[i]!);
    const left = args.length - i - 1;
    if (option === "BLOCK" && left > 0) timeoutMs = parseMilliseconds(args[++i]!);
    else if (option === "COUNT" && left > 0)
      count = Math.max(0, integer(args[++i]!)) || Number.POSITIVE_INFINITY;
    else if (option === "STREAMS" && left > 0) {
      if (left % 2 === 1) throw unbalanced(isGroup);
      if (isGroup) checkGroup(args, i, group);
      const ids = args.slice(-left / 2);
      const keys = args.slice(i + 1, -left / 2);
      return { keys, ids, count, timeoutMs, group, consumer, needsAck, idleMsMin };
    } else if (option !== "NOACK" && !(option === "GROUP" && left > 1) && !(option === "CLAIM" && left > 0))
      break;
    else if (!isGroup)
      throw new CommandError(
        `ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`,
      );
    else if (option === "NOACK") needsAck = false;
    else if (option === "CLAIM") idleMsMin = parseIdleTime(args[++i]!);
    else {
      group = args[++i];
      consumer = args[++i];
    }
  }
  throw new CommandError(SYNTAX_ERROR);
}

function parseMilliseconds(argument: Uint8Array): number {
  const timeoutMs = parseCount(argument);
  if (timeoutMs === undefined) throw new CommandError("ERR timeout is not an integer or out of range");
  if (timeoutMs < 0) throw new CommandError("ERR timeout is negative");
  if (timeoutMs >= TIMEOUT_MS_MAX) throw new CommandError("ERR timeout is out of range");
  return timeoutMs;
}

function parseIdleTime(argument: Uint8Array): number {
  const idleMs = parseCount(argument);
  if (idleMs === undefined) throw new CommandError("ERR min-idle-time is not an integer or out of range");
  if (idleMs < 0) throw new CommandError("ERR min-idle-time must be a positive integer");
  return idleMs;
}

function checkGroup(args: Arguments, streamsAt: number, group: Uint8Array | undefined): void {
  if (group === undefined) throw new CommandError("ERR Missing GROUP option for XREADGROUP");
  // Permissions and routing would have used other keys than the command.
  if (args.slice(GROUP_KEYS_FROM, streamsAt).some((argument) => optionName(argument) === "STREAMS"))
    throw new CommandError("ERR GROUP must be the first option if the group or consumer is named STREAMS");
}

function unbalanced(isGroup: boolean): CommandError {
  const [name, symbol] = isGroup ? ["xreadgroup", ">"] : ["xread", "$"];
  return new CommandError(
    `ERR Unbalanced '${name}' list of streams: for each stream key an ID or '${symbol}' must be specified.`,
  );
}
