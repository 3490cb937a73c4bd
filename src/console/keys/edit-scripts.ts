/**
 * The Lua scripts that edit collections. Each checks that the element is still as the page shows it, and
 * changes it in the same atomic step. A script returns 1 after a change, 0 if the check has failed, or the
 * text of another refusal.
 *
 * A failed script is not rolled back. So a script with several writes first checks its permissions, and makes
 * the write that can fail first. A renamed element is added before the old one is removed, because an empty
 * key would be deleted with its TTL.
 */
import { hasCode } from "../api.ts";
import type { Argument, Store } from "./store.ts";

export const NEIGHBOR_BYTES = 1024;

/** `call` runs a command on the key. `refuse` ends the script, which has written nothing yet. */
const PRELUDE = `local refusal
local function refuse(reason) refusal = reason error("refused") end
local function call(command, ...)
  local reply = redis.pcall(command, KEYS[1], ...)
  if type(reply) == "table" and reply.err then refuse(reply.err:find("^WRONGTYPE") and 0 or reply.err) end
  return reply
end
local function expect(holds, reason) if not holds then refuse(reason or 0) end end
local function permit(command, ...)
  expect(redis.acl_check_cmd(command, KEYS[1], ...), "the user has no permission for " .. command:lower())
end`;

/** Arguments: the command that counts the elements, and the command that adds one, with its arguments. */
export const ADD = `expect(call(ARGV[1]) > 0)
expect(call(unpack(ARGV, 2)) ~= 0, "this element exists already")`;

/** Arguments: the field and its value. */
const IF_FIELD = `expect(call("HGET", ARGV[1]) == ARGV[2])`;
export const REMOVE_FIELD = `${IF_FIELD} call("HDEL", ARGV[1])`;
/** HSET removes the TTL of a field. */
export const UPDATE_FIELD = `${IF_FIELD}
local deadline = call("HPEXPIRETIME", "FIELDS", 1, ARGV[1])[1]
local isRenamed = ARGV[3] ~= ARGV[1]
if isRenamed then
  expect(call("HEXISTS", ARGV[3]) == 0, "the hash has this field already")
  permit("HDEL", ARGV[1])
end
if deadline < 0 then call("HSET", ARGV[3], ARGV[4])
elseif isRenamed then call("HSETEX", "PXAT", string.format("%d", deadline), "FIELDS", 1, ARGV[3], ARGV[4])
else call("HSETEX", "KEEPTTL", "FIELDS", 1, ARGV[3], ARGV[4]) end
if isRenamed then call("HDEL", ARGV[1]) end`;

/** Arguments: the member and its new name. */
export const RENAME_MEMBER = `expect(call("SISMEMBER", ARGV[1]) == 1)
permit("SREM", ARGV[1])
expect(call("SADD", ARGV[2]) == 1, "the set has this member already")
call("SREM", ARGV[1])`;

/** Arguments: the member and its score. A browser and a node may write the same number differently. */
const IF_SCORE = `local score = call("ZSCORE", ARGV[1])
expect(score and (score == ARGV[2] or tonumber(score) and tonumber(score) == tonumber(ARGV[2])))`;
export const REMOVE_SCORED = `${IF_SCORE} call("ZREM", ARGV[1])`;
export const UPDATE_SCORED = `${IF_SCORE}
if ARGV[3] == ARGV[1] then return call("ZADD", ARGV[4], ARGV[3]) end
permit("ZREM", ARGV[1])
expect(call("ZADD", "NX", ARGV[4], ARGV[3]) == 1, "the sorted set has this member already")
call("ZREM", ARGV[1])`;

/**
 * Arguments: the index, the value, its replacement, and the index and the first bytes of each neighbor. After
 * the list has shifted, the index may hold another element with the same value; the neighbors reveal that.
 */
const IF_AT_INDEX = `expect(call("LINDEX", ARGV[1]) == ARGV[2])
for at = 4, #ARGV, 2 do
  local neighbor = call("LINDEX", ARGV[at])
  expect(neighbor and neighbor:sub(1, ${NEIGHBOR_BYTES}) == ARGV[at + 1])
end`;
export const UPDATE_AT_INDEX = `${IF_AT_INDEX} call("LSET", ARGV[1], ARGV[3])`;
/** No command removes by index, so the element is replaced by a unique marker, which LREM then finds. */
export const REMOVE_AT_INDEX = `permit("LREM", 1, ARGV[3]) ${UPDATE_AT_INDEX} call("LREM", 1, ARGV[3])`;

/** Arguments: the document as JSON.GET has returned it, and its replacement. */
export const REPLACE_DOCUMENT = `expect(call("JSON.GET") == ARGV[1]) call("JSON.SET", "$", ARGV[2])`;

/**
 * Runs one of the scripts. Throws an error for the user if it has changed nothing, with the text `changed`
 * after a failed check.
 */
export async function runEdit(
  store: Store,
  key: Uint8Array,
  script: string,
  args: readonly Argument[],
  changed: string,
): Promise<void> {
  const source = `${PRELUDE}
local isDone, failure = pcall(function() ${script} end)
return isDone and 1 or refusal or error(failure)`;
  const result = await store.run<number | string>(["EVAL", source, 1, key, ...args]).catch((error) => {
    if (!hasCode(error, "DENIED") || !/\beval\b/.test(error.message)) throw error;
    throw new Error("an atomic edit needs the permission +eval; the command box works without it", {
      cause: error,
    });
  });
  if (result !== 1) throw new Error(result === 0 ? changed : String(result).replace(/^ERR /, ""));
}
