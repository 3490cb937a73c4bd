/** Commands on ranges of keys. */
import type { KeyRange } from "../../../protocol/key-after.ts";
import { type KeyType, keyTypeNamed } from "../../../protocol/key-types.ts";
import { SCAN_ENTRIES_MAX } from "../../../protocol/limits.ts";
import type { KeyValue } from "../../../protocol/messages.ts";
import { parseInt64 } from "../../data/integer.ts";
import { prefixEnd } from "../../lib/bytes.ts";
import { globMatches, globPrefix } from "../../lib/glob.ts";
import type { Arguments } from "../arguments.ts";
import { integer, optionName } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import type { Reply } from "../reply.ts";
import { writeItems } from "../reply.ts";
import { countSeries } from "../scan/count.ts";
import { MergedKeys } from "../scan/merged-keys.ts";
import { randomKey } from "../scan/random-key.ts";
import {
  ALL_KEYS,
  type Keep,
  type Scanning,
  scanFrom,
  scanListed,
  scanRange,
  scanSeries,
} from "../scan/scan.ts";
import type { HashedPosition, ScanPosition } from "../scan/scan-cursors.ts";
import type { Scope, Translation, WriteReply } from "../translation.ts";
import { NOVALUES_NEEDS_HSCAN, SCAN_COUNT } from "./collection-parts.ts";
import { DIVIDED_WHEN_LARGE } from "./shared-differences.ts";

export const SCAN_COMMANDS: readonly CommandRow[] = [
  {
    name: "scan",
    arity: -2,
    flags: ["readonly"],
    tips: ["nondeterministic_output", "request_policy:special", "response_policy:special"],
    summary: "Returns all keys in steps. Any node can continue the scan of another.",
    differences: [
      "A cursor works on every node. If the node that returned it has stopped, another node must " +
        "first search for the key at which the scan continues. If that key was deleted, the scan " +
        "repeats many keys.",
    ],
    syntax: "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [TYPE type]",
    translate: scan,
  },
  {
    name: "keys",
    arity: 2,
    flags: ["readonly"],
    categories: ["keyspace", "dangerous"],
    tips: ["request_policy:all_shards", "nondeterministic_output_order"],
    summary: "Returns all keys that match a pattern. It is fast if the pattern begins with plain characters.",
    differences: [
      "With one Raft group, the command reads a snapshot, and does not block other clients.",
      DIVIDED_WHEN_LARGE,
      "A pattern with a literal prefix, such as `user:*`, reads only the keys with that prefix. Any " +
        "other pattern reads all keys.",
      "The size of the reply is [limited](../limits.md#requests-and-replies).",
    ],
    syntax: "pattern:pattern",
    runsInParts: true,
    translate: listKeys,
  },
  {
    name: "dbsize",
    arity: 1,
    flags: ["readonly", "fast"],
    group: "server",
    tips: ["request_policy:all_shards", "response_policy:agg_sum"],
    summary: "Returns the number of keys. The first call in ten minutes counts them one by one.",
    differences: [
      "The count is exact. The first call reads all keys, and so does the first call after a change " +
        "of leader.",
      "Later calls answer at once, until ten minutes pass without a call. During that time, each " +
        "write also reads the value that it replaces.",
      "In a leaderless keyspace, every call reads all keys. So does a call in a transaction or script " +
        "in database 0, if the cluster has several Raft groups.",
    ],
    translate: (_args, scope) => countSeries(scope),
  },
  {
    name: "randomkey",
    arity: 1,
    flags: ["readonly"],
    tips: ["request_policy:all_shards", "response_policy:special", "nondeterministic_output"],
    summary: "Returns a random key.",
    differences: [
      "Not all keys are equally likely. A key that was overwritten recently, or that follows deleted " +
        "keys, is chosen more often.",
      "In a leaderless keyspace, the command chooses among the first 500 keys of a random shard. It " +
        "does the same in a transaction or script in database 0, if the cluster has several Raft " +
        "groups.",
    ],
    translate: (_args, scope) => scanSeries(() => randomKey(scope)),
  },
  {
    name: "scanrange",
    arity: -3,
    flags: ["readonly"],
    group: "flotilla",
    summary:
      "Returns strings with their keys from start up to end, which is excluded; an empty end is after the last key.",
    syntax: "start end [LIMIT count:integer]",
    translate: (args, scope) =>
      listRange(args, scope, 3, args[1]!, args[2]!.length === 0 ? undefined : args[2]),
  },
  {
    name: "scanprefix",
    arity: -2,
    flags: ["readonly"],
    group: "flotilla",
    summary: "Returns the keys of strings that begin with a prefix, and their values.",
    syntax: "prefix [LIMIT count:integer]",
    translate: (args, scope) => listRange(args, scope, 2, args[1]!, prefixEnd(args[1]!)),
  },
];

function scan(args: Arguments, scope: Scope): Translation {
  const position = scope.node.cursors.positionOf(parseInt64(args[1]!) ?? -1n);
  if (position === undefined) throw new CommandError("ERR invalid cursor");
  let limit = SCAN_COUNT;
  let pattern: Uint8Array | undefined;
  let wanted: KeyType | "none" | undefined;
  for (let i = 2; i < args.length; i += 2) {
    const option = optionName(args[i]!);
    const value = args[i + 1];
    if (option === "NOVALUES") throw new CommandError(NOVALUES_NEEDS_HSCAN);
    if (value === undefined) throw new CommandError(SYNTAX_ERROR);
    if (option === "MATCH") pattern = value;
    else if (option === "TYPE") wanted = keyTypeNamed(optionName(value)) ?? "none";
    else if (option === "COUNT" && integer(value) >= 1) limit = Math.min(integer(value), SCAN_ENTRIES_MAX);
    else throw new CommandError(SYNTAX_ERROR);
  }
  return scanSeries((keep) => scanStep({ position, limit, pattern, wanted }, scope, keep));
}

interface ScanOptions {
  readonly position: ScanPosition | HashedPosition;
  readonly limit: number;
  readonly pattern: Uint8Array | undefined;
  readonly wanted: KeyType | "none" | undefined;
}

/** A script may call SCAN thousands of times, and creating a generator function for each call is slow. */
function* scanStep(
  { position, limit, pattern, wanted }: ScanOptions,
  scope: Scope,
  keep: Keep,
): Scanning<WriteReply> {
  const found: Uint8Array[] = [];
  const visit = ({ key, type }: KeyValue): void => {
    if (wanted !== undefined && wanted !== (type ?? "string")) return;
    if (pattern === undefined || globMatches(pattern, key, scope.work)) found.push(keep(key));
  };
  const range = pattern === undefined ? ALL_KEYS : rangeOfPattern(pattern);
  const next = yield* scanFrom(position, scope, range, limit, visit);
  return (reply: Reply) => {
    reply.arrayHeader(2);
    reply.text(next === undefined ? "0" : String(scope.node.cursors.cursorOf(next)));
    writeItems(reply, found);
  };
}

function listKeys(args: Arguments, scope: Scope): Translation {
  const pattern = args[1]!;
  const range = rangeOfPattern(pattern);
  return scanSeries(function* (keep) {
    const found = new MergedKeys();
    yield* scanListed(scope, range, ({ key }) => {
      if (globMatches(pattern, key, scope.work)) found.add(keep(key));
    });
    return found;
  });
}

/**
 * `optionsAt`: the index of `LIMIT count`. Keys and values alternate in a list, also in RESP3, because their
 * order matters.
 */
function listRange(
  args: Arguments,
  scope: Scope,
  optionsAt: number,
  start: Uint8Array,
  end: Uint8Array | undefined,
): Translation {
  let limit = Number.POSITIVE_INFINITY;
  if (args.length > optionsAt) {
    if (args.length !== optionsAt + 2 || optionName(args[optionsAt]!) !== "LIMIT")
      throw new CommandError(SYNTAX_ERROR);
    limit = integer(args[optionsAt + 1]!);
    if (limit < 1) throw new CommandError(NOT_AN_INTEGER);
  }
  const shards = scope.shards();
  const shard = shards.length === 1 ? shards[0] : undefined;
  return scanSeries(function* (keep) {
    const found: Uint8Array[] = [];
    yield* scanRange({ start, end, shard, limit, withValues: true }, ({ key, value }) => {
      found.push(keep(key), keep(value));
    });
    return found;
  }, "ask for less with SCAN or LIMIT");
}

function rangeOfPattern(pattern: Uint8Array): KeyRange {
  const start = globPrefix(pattern);
  return { start, end: prefixEnd(start) };
}
