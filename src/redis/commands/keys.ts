import { NO_SESSION } from "../../../protocol/messages.ts";
import type { Arguments } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { keysFrom } from "../key-specs.ts";
import { SHAPE } from "../reply-shapes.ts";
import type { NativeRequest, Translation } from "../translation.ts";
import { fanOut } from "../translation.ts";
import { DIVIDED_WHEN_LARGE } from "./shared-differences.ts";

const COUNT_TIPS = ["request_policy:multi_shard", "response_policy:agg_sum"];

export const KEY_COMMANDS: readonly CommandRow[] = [
  {
    name: "del",
    arity: -2,
    flags: ["write"],
    keys: [keysFrom(1, 1, "RM", "delete")],
    tips: COUNT_TIPS,
    summary: "Deletes keys, and returns how many existed.",
    differences: [DIVIDED_WHEN_LARGE],
    syntax: "key ...",
    runsInParts: true,
    translate: deleteKeys,
  },
  {
    name: "unlink",
    arity: -2,
    flags: ["write", "fast"],
    keys: [keysFrom(1, 1, "RM", "delete")],
    tips: COUNT_TIPS,
    summary: "The same as DEL.",
    differences: [DIVIDED_WHEN_LARGE],
    syntax: "key ...",
    runsInParts: true,
    translate: deleteKeys,
  },
  {
    name: "delete",
    aliasOf: "del",
    arity: -2,
    flags: ["write"],
    keys: [keysFrom(1, 1, "RM", "delete")],
    group: "flotilla",
    tips: COUNT_TIPS,
    summary: "The same as DEL.",
    syntax: "key ...",
    runsInParts: true,
    translate: deleteKeys,
  },
  {
    name: "exists",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: [keysFrom(1, 1, "RO")],
    tips: COUNT_TIPS,
    summary: "Returns how many of the keys exist.",
    differences: [DIVIDED_WHEN_LARGE],
    syntax: "key ...",
    runsInParts: true,
    translate: countExisting,
  },
  {
    // In a keyspace that evicts, TOUCH counts as a use of its keys.
    name: "touch",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: [keysFrom(1, 1, "RO")],
    tips: COUNT_TIPS,
    summary: "Counts as a use of the keys for eviction, and returns how many of them exist.",
    differences: [DIVIDED_WHEN_LARGE],
    syntax: "key ...",
    runsInParts: true,
    touchesKeys: true,
    translate: countExisting,
  },
];

function deleteKeys(args: Arguments): Translation {
  return countKeys(args, (key) => ({ kind: "delete", stamp: NO_SESSION, key }));
}

function countExisting(args: Arguments): Translation {
  return countKeys(args, (key) => ({ kind: "exists", key, consistency: "linearizable" }));
}

/** Replies with the number of keys whose response is true. */
function countKeys(args: Arguments, requestFor: (key: Uint8Array) => NativeRequest): Translation {
  if (args.length === 2) return { request: requestFor(args[1]!), shape: SHAPE.flag };
  let count = 0;
  return fanOut(
    args.slice(1),
    requestFor,
    (reply) => reply.integer(count),
    (_index, response) => {
      if (response.kind === "boolean" && response.value) count++;
      return 0;
    },
  );
}
