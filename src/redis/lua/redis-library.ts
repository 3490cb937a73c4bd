/** Those functions of the library `redis` that run no command. */
import { createHash } from "node:crypto";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { REDIS_VERSION } from "../version.ts";
import type { Library } from "./library.ts";
import { LuaError } from "./lua-error.ts";
import { LUA_TYPE } from "./lua-module.ts";
import type { LuaStack } from "./lua-values.ts";
import type { ScriptLog } from "./script-limits.ts";

const LOG_LEVEL_MAX = 3;
/** Redis cuts its messages at this length too. */
const LOGGED_BYTES_MAX = 1024;
const REPLICATION_FLAGS = 3;

export const REDIS_CONSTANTS = {
  LOG_DEBUG: 0,
  LOG_VERBOSE: 1,
  LOG_NOTICE: 2,
  LOG_WARNING: 3,
  REPL_NONE: 0,
  REPL_AOF: 1,
  REPL_SLAVE: 2,
  REPL_REPLICA: 2,
  REPL_ALL: 3,
  REDIS_VERSION,
  REDIS_VERSION_NUM: REDIS_VERSION.split(".").reduce((number, part) => 256 * number + Number(part), 0),
} as const;

export const redisLibrary = (log?: ScriptLog): Library => ({
  sha1hex: (stack) => {
    if (stack.top !== 1) throw new LuaError("wrong number of arguments", "reply");
    stack.pushText(createHash("sha1").update(stack.bytes(1)).digest("hex"));
    return 1;
  },
  error_reply: (stack) => {
    const text = onlyText(stack)?.replace(/^-/, "");
    // A single word is no code.
    const error = text?.includes(" ") ? text : `ERR ${text ?? "wrong number or type of arguments"}`;
    return pushField(stack, "err", Buffer.from(error, "latin1"));
  },
  status_reply: (stack) => {
    const text = onlyText(stack);
    return text === undefined
      ? pushField(stack, "err", utf8("ERR wrong number or type of arguments"))
      : pushField(stack, "ok", Buffer.from(text, "latin1"));
  },
  log: (stack) => {
    if (stack.top < 2) throw new LuaError("redis.log() requires two arguments or more.", "reply");
    if (!stack.isNumber(1)) {
      throw new LuaError("First argument must be a number (log level).", "reply");
    }
    const level = Math.trunc(stack.number(1));
    if (!(level >= 0 && level <= LOG_LEVEL_MAX)) throw new LuaError("Invalid debug level.", "reply");
    let message = "";
    for (let i = 2; i <= stack.top && message.length < LOGGED_BYTES_MAX; i++) {
      if (stack.type(i) === LUA_TYPE.string || stack.type(i) === LUA_TYPE.number)
        message += ` ${fromUtf8(stack.bytes(i).subarray(0, LOGGED_BYTES_MAX))}`;
    }
    log?.(level, message.slice(1, 1 + LOGGED_BYTES_MAX));
    return 0;
  },
  /** What a script changes is always replicated. */
  set_repl: (stack) => {
    if (stack.top !== 1) throw new LuaError("redis.set_repl() requires two arguments.", "reply");
    const flags = Math.trunc(stack.number(1));
    if (!(flags >= 0 && flags <= REPLICATION_FLAGS)) {
      throw new LuaError(
        "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
        "reply",
      );
    }
    return 0;
  },
});

/** The only argument, if it is a string. Each character is a byte. */
function onlyText(stack: LuaStack): string | undefined {
  const isText = stack.top === 1 && stack.type(1) === LUA_TYPE.string;
  return isText ? stack.latin1(1) : undefined;
}

function pushField(stack: LuaStack, name: string, value: Uint8Array): number {
  stack.pushTable();
  stack.setField(name, () => stack.pushBytes(value));
  return 1;
}
