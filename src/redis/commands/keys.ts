/** Commands on keys and ranges of keys. */
import { shardId } from "../../../protocol/ids.ts";
import { SCAN_ENTRIES_MAX } from "../../../protocol/limits.ts";
import { type ClientRequest, type ClientResponse, NO_SESSION } from "../../../protocol/messages.ts";
import type { RespWriter } from "../../../protocol/resp.ts";
import { parseInt64 } from "../../data/integer.ts";
import { prefixEnd } from "../../lib/bytes.ts";
import { globMatches, globPrefix } from "../../lib/glob.ts";
import { ScatterGather } from "../../server/redis/connection/scatter-gather.ts";
import type { CommandContext, ListItems } from "../../server/redis/context.ts";
import { shardOfDatabase } from "../../server/redis/databases/databases.ts";
import { MergedKeys } from "../../server/redis/scan/merged-keys.ts";
import { RangeScan } from "../../server/redis/scan/range-scan.ts";
import { ShardScan } from "../../server/redis/scan/shard-scan.ts";
import { type Arguments, optionName, parseCount } from "../arguments.ts";
import { type CommandRow, keyAt, keysFrom } from "../command.ts";
import { errorText, LOADING, NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { SHAPE } from "../reply-shapes.ts";

const COUNT_TIPS = ["request_policy:multi_shard", "response_policy:agg_sum"];

export const KEY_COMMANDS: readonly CommandRow[] = [
  {
    name: "del",
    arity: -2,
    flags: ["write"],
    keys: [keysFrom(1, 1, "RM", "delete")],
    group: "generic",
    categories: ["keyspace"],
    tips: COUNT_TIPS,
    summary: "Deletes keys, one by one, and returns how many existed.",
    syntax: "key ...",
    run: deleteKeys,
  },
  {
    name: "unlink",
    arity: -2,
    flags: ["write", "fast"],
    keys: [keysFrom(1, 1, "RM", "delete")],
    group: "generic",
    categories: ["keyspace"],
    tips: COUNT_TIPS,
    summary: "The same as DEL.",
    syntax: "key ...",
    run: deleteKeys,
  },
  {
    name: "delete",
    aliasOf: "del",
    arity: -2,
    flags: ["write"],
    keys: [keysFrom(1, 1, "RM", "delete")],
    group: "flotilla",
    categories: ["keyspace"],
    tips: COUNT_TIPS,
    summary: "The same as DEL.",
    syntax: "key ...",
    run: deleteKeys,
  },
  {
    name: "exists",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: [keysFrom(1, 1, "RO")],
    group: "generic",
    categories: ["keyspace"],
    tips: COUNT_TIPS,
    summary: "Returns how many of the keys exist.",
    syntax: "key ...",
    run: countExisting,
  },
  {
    // Redis also updates the time of last access, by which it evicts keys. Flotilla never evicts.
    name: "touch",
    arity: -2,
    flags: ["readonly", "fast"],
    keys: [keysFrom(1, 1, "RO")],
    group: "generic",
    categories: ["keyspace"],
    tips: COUNT_TIPS,
    summary: "Returns how many of the keys exist.",
    syntax: "key ...",
    run: countExisting,
  },
  {
    name: "type",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO")],
    group: "generic",
    categories: ["keyspace"],
    summary: "Returns string, or none if the key does not exist.",
    syntax: "key",
    run: (context, args, slot) =>
      context.request({ kind: "exists", key: args[1]!, consistency: "linearizable" }, slot, SHAPE.type),
  },
  {
    name: "scan",
    arity: -2,
    flags: ["readonly"],
    group: "generic",
    categories: ["keyspace"],
    tips: ["nondeterministic_output", "request_policy:special"],
    summary: "Returns all keys in steps. Any node can continue the scan of another.",
    syntax: "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [TYPE type]",
    run: scan,
  },
  {
    name: "keys",
    arity: 2,
    flags: ["readonly"],
    group: "generic",
    categories: ["keyspace", "dangerous"],
    tips: ["request_policy:all_shards", "nondeterministic_output_order"],
    summary: "Returns all keys that match a pattern. It is fast if the pattern begins with plain characters.",
    syntax: "pattern:pattern",
    run: listKeys,
  },
  {
    name: "dbsize",
    arity: 1,
    flags: ["readonly", "fast"],
    group: "server",
    categories: ["keyspace"],
    tips: ["request_policy:all_shards", "response_policy:agg_sum"],
    summary: "Returns the number of keys. It counts them one by one.",
    run: countKeys,
  },
  {
    name: "randomkey",
    arity: 1,
    flags: ["readonly"],
    group: "generic",
    categories: ["keyspace"],
    tips: ["request_policy:all_shards", "nondeterministic_output"],
    summary: "Returns a key by chance, out of a few hundred neighbours.",
    run: randomKey,
  },
  {
    name: "scanrange",
    arity: -3,
    flags: ["readonly"],
    group: "flotilla",
    categories: ["keyspace"],
    summary:
      "Returns keys and values from start up to end, which is excluded; an empty end is after the last key.",
    syntax: "start end [LIMIT count:integer]",
    run: (context, args, slot) =>
      scanRange(context, args, slot, 3, args[1]!, args[2]!.length === 0 ? undefined : args[2]),
  },
  {
    name: "scanprefix",
    arity: -2,
    flags: ["readonly"],
    group: "flotilla",
    categories: ["keyspace"],
    summary: "Returns the keys that begin with a prefix, and their values.",
    syntax: "prefix [LIMIT count:integer]",
    run: (context, args, slot) => scanRange(context, args, slot, 2, args[1]!, prefixEnd(args[1]!)),
  },
];

const EMPTY = new Uint8Array(0);
const SCAN_COUNT = 10;
/** Most shards that one SCAN looks into. If they have no matching keys, it returns a cursor without keys. */
const SCAN_SHARDS = 64;
// The entries of a scan are borrowed. `new Uint8Array` copies them below; `slice` of a Buffer would share their memory.

function deleteKeys(context: CommandContext, args: Arguments, slot: number): void {
  countKeysThat(context, args, slot, (key) => ({ kind: "delete", stamp: NO_SESSION, key }));
}

function countExisting(context: CommandContext, args: Arguments, slot: number): void {
  countKeysThat(context, args, slot, (key) => ({ kind: "exists", key, consistency: "linearizable" }));
}

/** Returns for how many keys the response to `request` is true. */
function countKeysThat(
  context: CommandContext,
  args: Arguments,
  slot: number,
  request: (key: Uint8Array) => ClientRequest,
): void {
  if (args.length === 2) {
    context.request(request(args[1]!), slot, SHAPE.flag);
    return;
  }
  let count = 0;
  new ScatterGather(context, slot, args.length - 1, {
    request: (index) => request(args[index + 1]!),
    collect: (_index, response) => {
      if (response.kind !== "boolean") return undefined;
      if (response.value) count++;
      return 0;
    },
    reply: (writer) => writer.integer(count),
  });
}

function scan(context: CommandContext, args: Arguments, slot: number): void {
  const { cluster, cursors } = context.server;
  const position = cursors.positionOf(parseInt64(args[1]!) ?? -1n);
  if (position === undefined) {
    context.error(slot, "ERR invalid cursor");
    return;
  }
  let limit = SCAN_COUNT;
  let pattern: Uint8Array | undefined;
  let type = "STRING";
  for (let i = 2; i < args.length; i += 2) {
    const value = args[i + 1];
    const option = optionName(args[i]!);
    if (value === undefined || (option !== "COUNT" && option !== "MATCH" && option !== "TYPE")) {
      context.error(slot, SYNTAX_ERROR);
      return;
    }
    if (option === "MATCH") pattern = value;
    if (option === "TYPE") type = optionName(value);
    if (option !== "COUNT") continue;
    const count = parseCount(value);
    if (count === undefined || count < 1) {
      context.error(slot, count === undefined ? NOT_AN_INTEGER : SYNTAX_ERROR);
      return;
    }
    limit = Math.min(count, SCAN_ENTRIES_MAX);
  }
  if (type !== "STRING") {
    const writer = context.begin(slot);
    writer.arrayHeader(2);
    writer.text("0");
    writer.arrayHeader(0);
    context.end(slot);
    return;
  }
  const shards = cluster.topology()?.shards.length;
  if (shards === undefined) {
    context.error(slot, LOADING);
    return;
  }
  const prefix = pattern === undefined ? EMPTY : globPrefix(pattern);
  const found: Uint8Array[] = [];
  new ShardScan(context, slot, position, shards, {
    start: prefix,
    end: prefixEnd(prefix),
    limit,
    shardsMax: SCAN_SHARDS,
    visit: (key) => {
      if (pattern !== undefined && !globMatches(pattern, key)) return 0;
      found.push(new Uint8Array(key));
      return key.length;
    },
    reply: (writer, next) => {
      writer.arrayHeader(2);
      writer.text(next === undefined ? "0" : String(cursors.cursorOf(next)));
      writer.arrayHeader(found.length);
      for (const key of found) writer.bulk(key);
    },
  });
}

function listKeys(context: CommandContext, args: Arguments, slot: number): void {
  const pattern = args[1]!;
  const prefix = globPrefix(pattern);
  const found = new MergedKeys();
  visitKeys(
    context,
    slot,
    prefix,
    (key) => {
      if (!globMatches(pattern, key)) return 0;
      found.add(new Uint8Array(key));
      return key.length;
    },
    found,
  );
}

function countKeys(context: CommandContext, _args: Arguments, slot: number): void {
  let count = 0;
  visitKeys(
    context,
    slot,
    EMPTY,
    () => {
      count++;
      return 0;
    },
    (writer) => writer.integer(count),
  );
}

const RANDOM_KEYS = 500;

/** Looks into the shards one by one, the first of them by chance, until one has keys. */
function randomKey(context: CommandContext, _args: Arguments, slot: number): void {
  const { clock, cluster, random } = context.server;
  const shards = cluster.topology()?.shards.length;
  if (shards === undefined) {
    context.error(slot, LOADING);
    return;
  }
  const first = shardOfDatabase(context.database, shards) ?? random.below(shards);
  let tried = 0;
  const look = (): void => {
    const shard = shardId((first + tried++) % shards);
    const range = { start: EMPTY, end: undefined, limit: RANDOM_KEYS, keysOnly: true, shard };
    context.execute({ kind: "scan", ...range, consistency: "linearizable" }, { reply }, 0);
  };
  const reply = (_id: number, response: ClientResponse): void => {
    if (response.kind !== "entries") context.error(slot, errorText(response));
    else if (response.entries.length > 0) {
      context.begin(slot).bulk(response.entries[random.below(response.entries.length)]!.key);
      context.end(slot);
    } else if (tried < shards) clock.endOfTurn(look);
    else {
      context.begin(slot).nullBulk();
      context.end(slot);
    }
  };
  look();
}

/** Visits the keys that begin with `prefix`, in any order. A cluster client gets only those of the shards that this node leads. */
function visitKeys(
  context: CommandContext,
  slot: number,
  prefix: Uint8Array,
  visit: (key: Uint8Array) => number,
  reply: ListItems | ((writer: RespWriter) => void),
): void {
  const shards = context.server.cluster.topology()?.shards.length;
  if (shards === undefined) {
    context.error(slot, LOADING);
    return;
  }
  new ShardScan(context, slot, { shard: 0, after: undefined }, shards, {
    start: prefix,
    end: prefixEnd(prefix),
    limit: Number.POSITIVE_INFINITY,
    shardsMax: shards,
    visit,
    reply,
  });
}

/**
 * `optionsAt`: the index at which `LIMIT count` may stand. The reply has each key and then its value, in RESP3 too as a list
 * rather than a map, because their order matters.
 */
function scanRange(
  context: CommandContext,
  args: Arguments,
  slot: number,
  optionsAt: number,
  start: Uint8Array,
  end: Uint8Array | undefined,
): void {
  let limit = Number.POSITIVE_INFINITY;
  if (args.length > optionsAt) {
    if (args.length !== optionsAt + 2 || optionName(args[optionsAt]!) !== "LIMIT") {
      context.error(slot, SYNTAX_ERROR);
      return;
    }
    const count = parseCount(args[optionsAt + 1]!);
    if (count === undefined || count < 1) {
      context.error(slot, NOT_AN_INTEGER);
      return;
    }
    limit = count;
  }
  const found: Uint8Array[] = [];
  new RangeScan(context, slot, {
    start,
    end,
    limit,
    keysOnly: false,
    visit: ({ key, value }) => {
      found.push(new Uint8Array(key), new Uint8Array(value));
      return key.length + value.length;
    },
    reply: found,
  });
}
