import { either, integer, key, maybe, one, type Shape, several, value, word } from "./parts.ts";
import { SCRIPT_CACHE_SHAPES } from "./scripts.ts";

export const CONNECTION_SHAPES: readonly Shape[] = [
  ["PING", maybe(value)],
  ["ECHO", value],
  ["FLUSHDB", maybe(one("ASYNC", "SYNC"))],
  ["WATCH", several(key)],
  ["UNWATCH"],
  ["PUBLISH", one("news", "other"), value],
  ["MULTI"],
  ["EXEC"],
  ["DISCARD"],
  ["NOSUCH", integer],
];

/** Not 0, where keys of a cluster lie in several shards. */
const database = one("1", "2");

/** Commands that Flotilla takes outside of transactions only. */
export const OUTSIDE_SHAPES: readonly Shape[] = [
  ["SELECT", either(database, one("16", "-1"))],
  ["FLUSHALL", maybe(one("ASYNC", "SYNC"))],
  ["PUBSUB", word("NUMSUB", "news")],
  ["CLIENT", one("GETNAME", "NOSUCH")],
  ["CLIENT", word("SETNAME"), one("me", "", "a b")],
  ["CLIENT", word("KILL", "ID", "99999")],
  ["COMMAND", word("GETKEYS", "MSET", "a", "1", "b", "2")],
  ...SCRIPT_CACHE_SHAPES,
];
