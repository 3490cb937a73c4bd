/** Commands on the expiry of keys. */

import { ANY_DEADLINE, type DeadlineCondition, NO_SESSION } from "../../../protocol/messages.ts";
import { type Arguments, optionName, shownText } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { SHAPE, type Shape } from "../reply-shapes.ts";
import type { Scope, Translation } from "../translation.ts";
import { fanOut } from "../translation.ts";
import { CLEAR, EXPIRED, type ExpiryChange, isUnit, parseTime, type Unit } from "./expiry-options.ts";
import { STORES_REPLY } from "./shared-differences.ts";

export const EXPIRY_COMMANDS: readonly CommandRow[] = [
  expireCommand("expire", "EX", "seconds:integer", "Makes a key expire after a number of seconds."),
  expireCommand(
    "pexpire",
    "PX",
    "milliseconds:integer",
    "Makes a key expire after a number of milliseconds.",
  ),
  expireCommand(
    "expireat",
    "EXAT",
    "unix-time-seconds:unix-time",
    "Makes a key expire at a time in seconds since the Unix epoch.",
  ),
  expireCommand(
    "pexpireat",
    "PXAT",
    "unix-time-milliseconds:unix-time",
    "Makes a key expire at a time in milliseconds since the Unix epoch.",
  ),
  ttlCommand(
    "ttl",
    "left",
    SHAPE.seconds,
    "Returns the seconds until a key expires; -1 if it never does, -2 if it does not exist.",
  ),
  ttlCommand(
    "pttl",
    "left",
    SHAPE.integer,
    "Returns the milliseconds until a key expires; -1 if it never does, -2 if it does not exist.",
  ),
  ttlCommand(
    "expiretime",
    "at",
    SHAPE.seconds,
    "Returns when a key expires, in seconds since the Unix epoch; -1 if it never does, -2 if it does not exist.",
  ),
  ttlCommand(
    "pexpiretime",
    "at",
    SHAPE.integer,
    "Returns when a key expires, in milliseconds since the Unix epoch; -1 if it never does, -2 if it does not exist.",
  ),
  {
    name: "persist",
    arity: 2,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "update")],
    summary: "Removes the expiry of a key.",
    syntax: "key",
    translate: (args) => changeExpiry(args, CLEAR, ANY_EXPIRY, SHAPE.flag),
  },
  {
    name: "setex",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "OW", "update")],
    group: "string",
    categories: ["string"],
    summary: "Sets the value of a key that expires after a number of seconds.",
    syntax: "key seconds:integer value",
    overwrites: () => true,
    translate: (args, scope) => setWithExpiry(args, scope, "setex", "EX"),
  },
  {
    name: "psetex",
    arity: 4,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "OW", "update")],
    group: "string",
    categories: ["string"],
    summary: "Sets the value of a key that expires after a number of milliseconds.",
    syntax: "key milliseconds:integer value",
    overwrites: () => true,
    translate: (args, scope) => setWithExpiry(args, scope, "psetex", "PX"),
  },
  {
    name: "getex",
    arity: -2,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    alsoReads: true,
    group: "string",
    categories: ["string"],
    summary: "Returns the value of a key, and changes its expiry.",
    differences: [STORES_REPLY],
    syntax:
      "key [EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time | " +
      "PXAT unix-time-milliseconds:unix-time | PERSIST]",
    translate: getAndExpire,
  },
  {
    name: "getdel",
    arity: 2,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "delete")],
    group: "string",
    categories: ["string"],
    summary: "Returns the value of a key, and deletes the key.",
    differences: [STORES_REPLY],
    syntax: "key",
    translate: (args) => changeExpiry(args, EXPIRED, ANY_DEADLINE, SHAPE.oldValue),
  },
];

function expireCommand(name: string, unit: Unit, timeSyntax: string, summary: string): CommandRow {
  return {
    name,
    arity: -3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "update")],
    summary,
    syntax: `key ${timeSyntax} [NX | XX | GT | LT]`,
    translate: (args, scope) => expire(args, scope, name, unit),
  };
}

function ttlCommand(name: string, form: "left" | "at", shape: Shape, summary: string): CommandRow {
  return {
    name,
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO", "access")],
    tips: form === "left" ? ["nondeterministic_output"] : [],
    summary,
    syntax: "key",
    translate: (args) => ({
      request: { kind: "ttl", key: args[1]!, form, consistency: "linearizable" },
      shape,
    }),
  };
}

function expire(args: Arguments, scope: Scope, name: string, unit: Unit): Translation {
  const condition = parseCondition(args);
  if (typeof condition === "string") throw new CommandError(condition);
  const time = parseTime(unit, args[2]!, "any", name, scope.node.clock);
  if ("error" in time) throw new CommandError(time.error);
  return changeExpiry(args, time, condition, SHAPE.flag);
}

/** Only a key that expires. Any other is not changed, which WATCH would notice. */
const ANY_EXPIRY: DeadlineCondition = { ...ANY_DEADLINE, ifSome: true };

/**
 * Changes the expiry of the key `args[1]`. Shape `oldValue` returns its value, any other whether the expiry
 * changed.
 */
function changeExpiry(
  args: Arguments,
  { expiry, expiryMs }: ExpiryChange<"clear" | "after" | "at">,
  condition: DeadlineCondition,
  shape: Shape,
): Translation {
  const answersOld = shape === SHAPE.oldValue;
  return {
    request: { kind: "expire", stamp: NO_SESSION, key: args[1]!, expiry, expiryMs, condition, answersOld },
    shape,
  };
}

/** Reads the options of `EXPIRE key time`, or returns the error. */
function parseCondition(args: Arguments): DeadlineCondition | string {
  let ifNone = false;
  let ifSome = false;
  let ifLater = false;
  let ifEarlier = false;
  for (let i = 3; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "NX") ifNone = true;
    else if (option === "XX") ifSome = true;
    else if (option === "GT") ifLater = true;
    else if (option === "LT") ifEarlier = true;
    else return `ERR Unsupported option ${shownText(args[i]!)}`;
  }
  if (ifNone && (ifSome || ifLater || ifEarlier)) {
    return "ERR NX and XX, GT or LT options at the same time are not compatible";
  }
  if (ifLater && ifEarlier) return "ERR GT and LT options at the same time are not compatible";
  return { ifNone, ifSome, ifLater, ifEarlier };
}

function setWithExpiry(args: Arguments, scope: Scope, name: string, unit: Unit): Translation {
  const time = parseTime(unit, args[2]!, "positive", name, scope.node.clock);
  if ("error" in time) throw new CommandError(time.error);
  return {
    request: {
      kind: "putWith",
      stamp: NO_SESSION,
      key: args[1]!,
      value: args[3]!,
      condition: "always",
      expiry: time.expiry,
      expiryMs: time.expiryMs,
      answersOld: false,
    },
    shape: SHAPE.okOrNull,
  };
}

function getAndExpire(args: Arguments, scope: Scope): Translation {
  let unit: Unit | "PERSIST" | undefined;
  let time: Uint8Array | undefined;
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]!);
    const isSecond = unit !== undefined && unit !== option;
    if (isSecond || !(option === "PERSIST" || (isUnit(option) && i + 1 < args.length)))
      throw new CommandError(SYNTAX_ERROR);
    unit = option;
    if (option !== "PERSIST") time = args[++i]!;
  }
  if (unit === undefined) {
    return { request: { kind: "get", key: args[1]!, consistency: "linearizable" }, shape: SHAPE.value };
  }
  const change = unit === "PERSIST" ? CLEAR : parseTime(unit, time!, "positive", "getex", scope.node.clock);
  if ("error" in change) return failIfPresent(args, change.error);
  const condition = unit === "PERSIST" ? ANY_EXPIRY : ANY_DEADLINE;
  return changeExpiry(args, change, condition, SHAPE.oldValue);
}

/** Redis checks the time of GETEX only if the key exists. */
function failIfPresent(args: Arguments, error: string): Translation {
  let isPresent = false;
  return fanOut(
    [args[1]!],
    (key) => ({ kind: "exists", key, consistency: "linearizable" }),
    (reply) => (isPresent ? reply.error(error) : reply.nullBulk()),
    (_index, response) => {
      isPresent = response.kind === "boolean" && response.value;
      return 0;
    },
  );
}
