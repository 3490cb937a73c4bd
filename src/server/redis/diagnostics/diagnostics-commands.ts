/** Commands that show what clients do, and how long it takes. All but MONITOR are about this node alone. */

import { storedBytesOf } from "../../../data/collection-header.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName, parseCount } from "../../../redis/arguments.ts";
import { ONE_NODE } from "../../../redis/commands/shared-differences.ts";
import { CommandError, NOT_AN_INTEGER, SYNTAX_ERROR } from "../../../redis/errors.ts";
import { keyAt } from "../../../redis/key-specs.ts";
import type { Reply } from "../../../redis/reply.ts";
import { fanOut, type Translation } from "../../../redis/translation.ts";
import { REDIS_VERSION } from "../../../redis/version.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import { MEMORY_STATS } from "./memory-stats.ts";
import { filterOf } from "./monitors.ts";

const ALL_NODES = "request_policy:all_nodes";
const ALL_SUCCEEDED = "response_policy:all_succeeded";
const SPECIAL = "response_policy:special";
const CHANGING = "nondeterministic_output";

const WHOLE_DURATION =
  "A duration includes the time for forwarding the command to the leader, and for replication.";

export const DIAGNOSTIC_COMMANDS: readonly CommandRow[] = [
  {
    name: "monitor",
    arity: -1,
    flags: ["admin", "noscript", "loading", "stale"],
    isBarrier: true,
    summary:
      "Shows the commands of all clients on all nodes. The patterns choose by command, key, and client address.",
    differences: [
      "The command covers all nodes that respond. With `--redirect moved`, it covers only the node " +
        "that you are connected to.",
      "A command appears when its node accepts it, so the order can differ from the order of " + "execution.",
      "The commands of a transaction appear at `EXEC`, even if `WATCH` aborts the transaction. The " +
        "commands of a script appear when the leader runs them.",
      "After the first 16 MiB of a script's commands, their arguments may be shortened.",
      "Redis has no filters. In Flotilla, `MONITOR COMMAND *set MATCH user:* CLIENT 10.0.0.7:*` shows" +
        " only the commands whose name, key and client address match these patterns.",
    ],
    syntax: "[COMMAND pattern:pattern] [MATCH pattern:pattern] [CLIENT pattern:pattern]",
    revealsAllKeyspaces: true,
    run: monitor,
  },
  {
    name: "slowlog",
    arity: -2,
    flags: [],
    summary: "Commands about slow commands.",
    differences: [ONE_NODE, WHOLE_DURATION],
    subcommands: [
      {
        name: "get",
        arity: -2,
        flags: ["admin", "loading", "stale"],
        tips: [ALL_NODES, CHANGING],
        summary: "Returns the latest slow commands.",
        syntax: "[count:integer]",
        revealsAllKeyspaces: true,
        answer: getSlow,
      },
      {
        name: "len",
        arity: 2,
        flags: ["admin", "loading", "stale"],
        tips: [ALL_NODES, "response_policy:agg_sum", CHANGING],
        summary: "Returns the number of slow commands.",
        answer: ({ times }, _args, reply) => reply.integer(times.slow.length),
      },
      {
        name: "reset",
        arity: 2,
        flags: ["admin", "loading", "stale"],
        tips: [ALL_NODES, ALL_SUCCEEDED],
        summary: "Forgets all slow commands.",
        run: (context, _args, position) => {
          context.server.times.slow.reset();
          context.simple(position, "OK");
        },
      },
    ],
  },
  {
    name: "latency",
    arity: -2,
    flags: [],
    summary: "Commands about how long commands take.",
    differences: [ONE_NODE, WHOLE_DURATION],
    subcommands: [
      {
        name: "latest",
        arity: 2,
        flags: ["admin", "noscript", "loading", "stale"],
        tips: [CHANGING, ALL_NODES, SPECIAL],
        summary: "Returns the latest and the longest delay of each event.",
        run: latest,
      },
      {
        name: "history",
        arity: 3,
        flags: ["admin", "noscript", "loading", "stale"],
        tips: [CHANGING, ALL_NODES, SPECIAL],
        summary: "Returns the delays of an event, command or fast-command, with their times.",
        syntax: "event",
        run: history,
      },
      {
        name: "reset",
        arity: -2,
        flags: ["admin", "noscript", "loading", "stale"],
        tips: [ALL_NODES, ALL_SUCCEEDED],
        summary: "Forgets the delays of events, or of all.",
        syntax: "[event ...]",
        run: resetEvents,
      },
      {
        name: "histogram",
        arity: -2,
        flags: ["admin", "noscript", "loading", "stale"],
        tips: [CHANGING, ALL_NODES, SPECIAL],
        summary: "Returns for each command how many calls took at most 1, 2, 4, ... microseconds.",
        syntax: "[command ...]",
        run: histogram,
      },
    ],
  },
  {
    name: "memory",
    arity: -2,
    flags: [],
    summary: "Commands about memory.",
    subcommands: [
      {
        name: "usage",
        arity: -3,
        flags: ["readonly"],
        keys: [keyAt(2, "RO")],
        summary: "Returns the size of a key and its value in bytes. For a collection, it is an estimate.",
        differences: ["The size includes no overhead, so it is smaller than in Redis for a short value."],
        syntax: "key [SAMPLES count:integer]",
        execute: (transaction, args, reply) => {
          checkSamples(args);
          const entry = transaction.get(args[2]!);
          writeUsage(reply, args[2]!, entry && storedBytesOf(entry));
        },
        translate: stringUsage,
      },
      MEMORY_STATS,
    ],
  },
  {
    name: "lolwut",
    arity: -1,
    flags: ["readonly", "fast"],
    summary: "Returns the version of Redis that the node follows.",
    syntax: "[VERSION version:integer]",
    answer: (_server, _args, reply) => reply.verbatim(`Redis ver. ${REDIS_VERSION}\n`),
  },
];

function replyInteger(context: CommandContext, position: number, value: number): void {
  context.begin(position).integer(value);
  context.end(position);
}

function monitor(context: CommandContext, args: Arguments, position: number): void {
  const options = args.slice(1);
  const filter = filterOf(options);
  if (filter === undefined) context.error(position, SYNTAX_ERROR);
  else context.server.monitors.add(context, options, filter, () => context.simple(position, "OK"));
}

function getSlow({ times: { slow } }: ServerContext, args: Arguments, writer: Reply): void {
  const count = args.length === 2 ? 10 : args.length === 3 ? parseCount(args[2]!) : undefined;
  if (count === undefined || count < -1)
    throw new CommandError("ERR count should be greater than or equal to -1");
  const shown = slow.newest(count < 0 ? slow.length : count);
  writer.arrayHeader(shown.length);
  for (const command of shown) {
    writer.arrayHeader(6);
    writer.integer(command.id);
    writer.integer(command.startedSeconds);
    writer.integer(command.microseconds);
    writer.arrayHeader(command.args.length);
    for (const arg of command.args) writer.bulk(arg);
    writer.text(command.client);
    writer.text(command.clientName);
  }
}

function latest(context: CommandContext, _args: Arguments, position: number): void {
  const { events } = context.server.times;
  const writer = context.begin(position);
  writer.arrayHeader(events.size);
  for (const [name, { samples, maxMs }] of events) {
    const last = samples.at(-1)!;
    writer.arrayHeader(4);
    writer.text(name);
    writer.integer(last.seconds);
    writer.integer(last.ms);
    writer.integer(maxMs);
  }
  context.end(position);
}

function history(context: CommandContext, args: Arguments, position: number): void {
  const samples = context.server.times.events.get(fromUtf8(args[2]!))?.samples ?? [];
  const writer = context.begin(position);
  writer.arrayHeader(samples.length);
  for (const { seconds, ms } of samples) {
    writer.arrayHeader(2);
    writer.integer(seconds);
    writer.integer(ms);
  }
  context.end(position);
}

function resetEvents(context: CommandContext, args: Arguments, position: number): void {
  const { times } = context.server;
  const names = args.length > 2 ? args.slice(2).map(fromUtf8) : [...times.events.keys()];
  replyInteger(context, position, names.filter((name) => times.resetEvent(name)).length);
}

/** As Redis, returns for a command with subcommands the histograms of those. */
function histogram(context: CommandContext, args: Arguments, position: number): void {
  const names = new Set(args.slice(2).map((name) => fromUtf8(name).toLowerCase()));
  const found = context.server.times.counts.filter(
    ([name, { calls }]) =>
      calls > 0 && (names.size === 0 || names.has(name) || names.has(name.split("|")[0]!)),
  );
  const writer = context.begin(position);
  writer.mapHeader(found.length);
  for (const [name, { calls, histogram: counts }] of found) {
    const used = [...counts.keys()].filter((exponent) => counts[exponent]! > 0);
    writer.text(name);
    writer.mapHeader(2);
    writer.text("calls");
    writer.integer(calls);
    writer.text("histogram_usec");
    writer.mapHeader(used.length);
    let sum = 0;
    for (const exponent of used) {
      sum += counts[exponent]!;
      writer.integer(2 ** exponent);
      writer.integer(sum);
    }
  }
  context.end(position);
}

function checkSamples(args: Arguments): void {
  if (args.length === 3) return;
  const samples = args.length === 5 && optionName(args[3]!) === "SAMPLES" ? parseCount(args[4]!) : -1;
  if (samples === undefined) throw new CommandError(NOT_AN_INTEGER);
  if (samples < 0) throw new CommandError(SYNTAX_ERROR);
}

function stringUsage(args: Arguments): Translation {
  checkSamples(args);
  const key = args[2]!;
  let valueBytes: number | undefined;
  return fanOut(
    [key],
    () => ({ kind: "get", key, consistency: "linearizable" }),
    (reply: Reply) => writeUsage(reply, key, valueBytes),
    (_index, response) => {
      if (response.kind === "value") valueBytes = response.value?.length;
      return 0;
    },
  );
}

function writeUsage(reply: Reply, key: Uint8Array, valueBytes: number | undefined): void {
  if (valueBytes === undefined) reply.nullBulk();
  else reply.integer(key.length + valueBytes);
}
