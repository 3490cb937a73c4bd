/**
 * The ways in which a Redis client does an action: with a command, a transaction or a script. All have the
 * same effect and result.
 */
import type { Action } from "../../support/history.ts";
import { isRow, nameOf, ROW_PARTS } from "./keys.ts";
import { type Reply, resultOf } from "./redis-replies.ts";

export type Way = "command" | "transaction" | "script";

/** Sends commands together, and resolves to their replies. */
type Ask = (commands: readonly (readonly string[])[]) => Promise<readonly Reply[]>;

/** Runs the command in ARGV for each key. */
const FOR_EACH_KEY = `
local replies = {}
for i, key in ipairs(KEYS) do replies[i] = redis.call(ARGV[1], key, unpack(ARGV, 2)) end
return replies`;

/** Replaces the value ARGV[1] with ARGV[2]. Both may be empty, for no value. */
const COMPARE_AND_SET = `
if (redis.call('get', KEYS[1]) or '') ~= ARGV[1] then return 0 end
if ARGV[2] == '' then redis.call('del', KEYS[1]) else redis.call('set', KEYS[1], ARGV[2]) end
return 1`;

/**
 * Does `action` on a key of the history. Resolves to the action with its result; `undefined`: it had no
 * effect, because a watched key has changed. Rejects with an `ErrorReply`, or as `ask` does.
 */
export async function perform(way: Way, key: string, action: Action, ask: Ask): Promise<Action | undefined> {
  const names = isRow(key) ? ROW_PARTS.map((part) => nameOf(key, part)) : [nameOf(key)];
  if (action.kind === "cas") return await compareAndSet(way, names[0]!, action, ask);
  const [command, ...options] = commandOf(action);
  let replies: Reply;
  if (way === "script") {
    const script = ["EVAL", FOR_EACH_KEY, String(names.length), ...names, command, ...options];
    replies = resultOf((await ask([script]))[0]);
  } else if (way === "transaction" || names.length > 1) {
    replies = await transact(
      names.map((name) => [command, name, ...options]),
      ask,
    );
  } else {
    replies = await ask([[command, names[0]!, ...options]]);
  }
  const [first, ...others] = (replies as readonly Reply[]).map(resultOf);
  if (others.some((other) => other !== first)) {
    throw new Error(`a ${way} found half of a batch: ${names.join()} are ${[first, ...others].join()}`);
  }
  return doneBy(action, first as string | undefined);
}

/** Resolves to the replies of `commands`; `undefined`: a watched key has changed. */
async function transact(commands: readonly (readonly string[])[], ask: Ask): Promise<Reply> {
  // Outside of a transaction, the other commands would take effect one by one.
  resultOf((await ask([["MULTI"]]))[0]);
  return (await ask([...commands, ["EXEC"]])).map(resultOf).at(-1);
}

async function compareAndSet(
  way: Way,
  name: string,
  action: Extract<Action, { readonly kind: "cas" }>,
  ask: Ask,
): Promise<Action | undefined> {
  const { expected, value } = action;
  if (way === "command" && expected === undefined && value !== undefined) {
    const reply = resultOf((await ask([["SET", name, value, "NX"]]))[0]);
    return { ...action, result: reply === "OK" };
  }
  if (way === "script") {
    const reply = resultOf(
      (await ask([["EVAL", COMPARE_AND_SET, "1", name, expected ?? "", value ?? ""]]))[0],
    );
    return { ...action, result: reply === "1" };
  }
  const [, found] = (
    await ask([
      ["WATCH", name],
      ["GET", name],
    ])
  ).map(resultOf);
  if (found !== expected) {
    resultOf((await ask([["UNWATCH"]]))[0]);
    return { ...action, result: false };
  }
  const replies = await transact([value === undefined ? ["DEL", name] : ["SET", name, value]], ask);
  return replies === undefined ? undefined : { ...action, result: true };
}

/** The name of a command, and what follows the key. */
function commandOf(action: Exclude<Action, { readonly kind: "cas" }>): readonly [string, ...string[]] {
  switch (action.kind) {
    case "get":
      return ["GET"];
    case "put": {
      const { expiry, value } = action;
      if (expiry === undefined) return ["SET", value];
      return expiry === "keep" ? ["SET", value, "KEEPTTL"] : ["SET", value, "PX", String(expiry)];
    }
    case "delete":
      return ["DEL"];
    case "increment":
      return ["INCRBY", String(action.delta)];
  }
}

/** The action with the result from the reply. */
function doneBy(action: Exclude<Action, { readonly kind: "cas" }>, reply: string | undefined): Action {
  switch (action.kind) {
    case "get":
      return { kind: "get", result: reply };
    case "put":
      return action;
    case "delete":
      return { kind: "delete", result: reply === "1" };
    case "increment":
      return { ...action, result: BigInt(reply!) };
  }
}
