/**
 * The arguments of the commands that name hash fields after the word FIELDS. The order of the checks and
 * their texts are those of Redis 8.8.
 */
import type { DeadlineCondition } from "../../../protocol/messages.ts";
import { parseInt64 } from "../../data/integer.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import { CommandError, NOT_AN_INTEGER, SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { quotedArgument } from "../without-secrets.ts";
import { integerFrom } from "./collection-parts.ts";
import { type ExpiryChange, type ExpiryTime, isUnit, UNITS, type Unit } from "./expiry-options.ts";

/** The latest deadline that Redis accepts for a field, in the year 4199. */
export const FIELD_DEADLINE_MS_MAX = 2 ** 46 - 1;

const REPEATED_FIELDS = "ERR FIELDS keyword specified multiple times";
const MISSING_FIELDS = "ERR missing FIELDS argument";
const CONDITIONS = { NX: "ifNone", XX: "ifSome", GT: "ifLater", LT: "ifEarlier" } as const;

/** Parses `key FIELDS numfields field ...`. */
export function parseFields(args: Arguments): Arguments {
  if (optionName(args[2]!) !== "FIELDS")
    throw new CommandError("ERR Mandatory argument FIELDS is missing or not at the right position");
  if (integerFrom(1, args[3]!, "ERR Number of fields must be a positive integer") !== args.length - 4)
    throw new CommandError("ERR The `numfields` parameter must match the number of arguments");
  return args.slice(4);
}

/** Parses the arguments of HEXPIRE and its relatives. The condition may also follow the fields. */
export function parseExpire(
  args: Arguments,
  unit: Unit,
  wallMs: number,
): { readonly time: ExpiryTime; readonly condition: DeadlineCondition; readonly fields: Arguments } {
  const time = parseFieldTime(args, 2, unit, wallMs);
  const condition = { ifNone: false, ifSome: false, ifLater: false, ifEarlier: false };
  let fields: Arguments | undefined;
  for (let i = 3; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "FIELDS") {
      if (fields !== undefined) throw new CommandError(REPEATED_FIELDS);
      if (i + 2 >= args.length)
        throw new CommandError("ERR FIELDS requires at least numfields and one field argument");
      fields = takeItems(args, i, 1, "ERR Parameter `numFields` should be greater than 0");
      i += 1 + fields.length;
    } else if (option === "NX" || option === "XX" || option === "GT" || option === "LT") {
      condition[CONDITIONS[option]] = true;
    } else throw unknownArgument(args, i);
  }
  if (fields === undefined) throw new CommandError(MISSING_FIELDS);
  if (Object.values(condition).filter(Boolean).length > 1)
    throw new CommandError("ERR Multiple condition flags specified");
  return { time, condition, fields };
}

export interface FieldOptions {
  /** `undefined`: no option names the expiry. */
  readonly change: ExpiryChange | undefined;
  readonly condition: "FNX" | "FXX" | undefined;
  /** Valkey's condition on the whole key. */
  readonly keyCondition: "NX" | "XX" | undefined;
  /** The fields of HGETEX; for HSETEX, each is followed by its value. */
  readonly items: Arguments;
}

/** Parses the arguments of HGETEX or HSETEX, in any order. */
export function parseFieldOptions(
  args: Arguments,
  command: "hgetex" | "hsetex",
  wallMs: number,
): FieldOptions {
  const isSet = command === "hsetex";
  const word = isSet ? "KEEPTTL" : "PERSIST";
  let change: ExpiryChange | undefined;
  let condition: FieldOptions["condition"];
  let keyCondition: FieldOptions["keyCondition"];
  let items: Arguments | undefined;
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "FIELDS") {
      if (items !== undefined) throw new CommandError(REPEATED_FIELDS);
      if (i + 1 === args.length) throw new CommandError(wrongArity(command));
      items = takeItems(args, i, isSet ? 2 : 1, "ERR invalid number of fields");
      i += 1 + items.length;
    } else if (isUnit(option) || option === word) {
      if (change !== undefined)
        throw new CommandError(`ERR Only one of EX, PX, EXAT, PXAT or ${word} arguments can be specified`);
      if (!isUnit(option)) change = { expiry: isSet ? "keep" : "clear", expiryMs: 0 };
      else if (++i === args.length) throw new CommandError("ERR missing expire time");
      else change = parseFieldTime(args, i, option, wallMs);
    } else if (isSet && (option === "FNX" || option === "FXX")) {
      if (condition !== undefined)
        throw new CommandError("ERR Only one of FXX or FNX arguments can be specified");
      condition = option;
    } else if (isSet && (option === "NX" || option === "XX")) {
      if ((keyCondition ?? option) !== option) throw new CommandError(SYNTAX_ERROR);
      keyCondition = option;
    } else throw unknownArgument(args, i);
  }
  if (items === undefined) throw new CommandError(MISSING_FIELDS);
  return { change, condition, keyCondition, items };
}

/** `at`: the index of the word FIELDS. `width`: the number of arguments for each field. */
function takeItems(args: Arguments, at: number, width: number, invalidNumber: string): Arguments {
  const end = at + 2 + width * integerFrom(1, args[at + 1]!, invalidNumber);
  if (end > args.length) throw new CommandError("ERR wrong number of arguments");
  return args.slice(at + 2, end);
}

function parseFieldTime(args: Arguments, at: number, unit: Unit, wallMs: number): ExpiryTime {
  const value = parseInt64(args[at]!);
  if (value === undefined) throw new CommandError(NOT_AN_INTEGER);
  if (value < 0n) throw new CommandError("ERR invalid expire time, must be >= 0");
  const { expiry, ms } = UNITS[unit];
  const expiryMs = Number(value) * ms;
  if (expiryMs + (expiry === "after" ? wallMs : 0) > FIELD_DEADLINE_MS_MAX)
    throw new CommandError(`ERR invalid expire time in '${fromUtf8(args[0]!).toLowerCase()}' command`);
  // "In 0 ms" must mean now, also while log time advances at half speed.
  return expiryMs === 0 ? { expiry: "at", expiryMs } : { expiry, expiryMs };
}

function unknownArgument(args: Arguments, at: number): CommandError {
  return new CommandError(`ERR unknown argument: ${quotedArgument(args, at)}`);
}
