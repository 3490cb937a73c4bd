/** `redis-commands.md`: the command table of a node, and the commands that it lacks. */
import { assert } from "../../src/lib/assert.ts";
import { COMMANDS } from "../../src/server/redis/commands/command-table.ts";
import type { Command } from "../../src/server/redis/commands/server-command.ts";
import { anchor, blocks, code, list, table, text } from "./markdown.ts";
import { MISSING_COMMANDS } from "./missing-commands.ts";

const SKETCHES = "[Sketches](sketches.md) describes their accuracy, their size and their limits.";

/** The heading of each `group` of the command table, and what holds for all its commands. */
const GROUPS: Readonly<Record<string, readonly [heading: string, introduction?: string]>> = {
  generic: ["Keys and expiry"],
  string: ["Strings"],
  hash: [
    "Hashes",
    "A hash of up to 512 fields and 256 KiB keeps its fields in the order of their insertion, until a field gets an " +
      "expiry time. The order of other hashes is unspecified. Fields expire as in Redis 8.8.",
  ],
  list: ["Lists"],
  set: [
    "Sets",
    "A set of up to 512 members and 256 KiB keeps its members in the order of their insertion, or in numeric order " +
      "if all are integers. The order of larger sets is unspecified, and so is the order in the replies of " +
      "`SINTER`, `SUNION` and `SDIFF`.",
  ],
  "sorted-set": [
    "Sorted sets",
    "A score of -0 is stored as 0. The 17th digit of a score in a reply may differ from Redis.",
  ],
  stream: ["Streams"],
  bitmap: ["Bitmaps"],
  hyperloglog: ["HyperLogLog"],
  geo: ["Geospatial indexes"],
  json: [
    "JSON documents",
    "[JSON documents](json.md) describes the paths, the numbers, the limits, and the differences that concern all these commands.",
  ],
  bloom: [
    "Bloom filters",
    "[Bloom filters](bloom-filters.md) describes their size, their limits, and how to copy one.",
  ],
  cuckoo: ["Cuckoo filters", SKETCHES],
  cms: ["Count-min sketches", SKETCHES],
  topk: ["Top-K lists", SKETCHES],
  tdigest: ["T-digests", SKETCHES],
  timeseries: [
    "Time series",
    "[Time series](time-series.md) describes their limits, and the differences that concern all these commands.",
  ],
  vectorset: [
    "Vector sets",
    "[Vector sets](vector-sets.md) describes their limits, and the differences that concern all these commands.",
  ],
  search: ["Search", "[Search](../search.md) describes indexes, queries and their limits."],
  transactions: ["Transactions", "See also [transactions](../scripts.md#transactions) in the manual."],
  scripting: ["Scripts and functions", "See also [scripts](../scripts.md#scripts) in the manual."],
  pubsub: [
    "Publish and subscribe",
    "A message reaches the subscribers on all nodes. Subscribers on different nodes may receive concurrent " +
      "messages in different orders.",
  ],
  connection: ["Connections"],
  server: ["Server and users"],
  cluster: ["Redis Cluster"],
  sentinel: ["Redis Sentinel"],
  flotilla: ["Additional commands", "Redis does not have these commands."],
};

/** The commands of Redis 8.8 and Valkey 9.1 that Redis 7.4 lacks. */
const NEWER_COMMANDS = "DELEX DELIFEQ DIGEST HGETDEL HGETEX HSETEX INCREX MSETEX XACKDEL XDELEX XNACK";
const NEWER_OPTIONS: Readonly<Record<string, string>> = {
  SET: "`IFEQ`, `IFNE`, `IFDEQ`, `IFDNE`",
  BITOP: "`DIFF`, `DIFF1`, `ANDOR`, `ONE`",
  "ZUNION ZINTER ZUNIONSTORE ZINTERSTORE": "`AGGREGATE COUNT`",
  ZSCAN: "`NOSCORES`",
  "XADD XTRIM": "`KEEPREF`, `DELREF`, `ACKED`",
  "GEOSEARCH GEOSEARCHSTORE": "`BYPOLYGON`",
};

const INTRODUCTION = `# Redis commands

This page lists every command that a node knows, and then the [missing commands](#missing-commands). Search it for the name of a command in upper case.
Each command has one of three states:

- **Supported.** The command works as in Redis, except for the differences that are listed below it.
- **No effect.** The command replies \`OK\` and does nothing, so that tools that send it keep working.
- **Refused.** The command replies with an error.

Redis 7.2 is the model for replies and error texts. For commands that Redis 7.2 lacks, such as \`HEXPIRE\` and the [newer commands](#newer-commands), the model is Redis 8.8, or Valkey 9.1 if only Valkey has the command.

Some differences apply to many commands, and are not repeated here:

- Keys, values, writes and the work of a command have lower [limits](../limits.md) than in Redis.
- [Redis clients](../redis.md) describes databases, pipelines, blocking commands and notifications. [Failover](../failover.md) describes what happens when a node fails.
- A leaderless keyspace holds only strings, and [refuses many commands](../consistency.md#leaderless-keyspaces). The databases 0 to 15 are not leaderless.

In a syntax line, \`[a]\` is optional, \`a | b\` is a choice, and \`a ...\` may be repeated. Parentheses group arguments, and you do not type them.
The names with \`@\` are the command's ACL categories, which a rule such as \`+@read\` allows.
The [glossary](../internals/glossary.md) defines terms such as keyspace, shard and Raft group.`;

export function redisCommandsPage(): string {
  const all = COMMANDS.flatMap((command) => [command, ...command.subcommands.values()]);
  for (const { row } of all) assert(row.group in GROUPS, `add the group ${row.group} to GROUPS`);
  const headings = [
    ...Object.values(GROUPS).map(([heading]) => heading),
    "Newer commands",
    "Missing commands",
  ];
  return blocks(
    INTRODUCTION,
    list(headings.map((heading) => `[${heading}](#${anchor(heading)})`)),
    ...Object.entries(GROUPS).flatMap(([group, [heading, introduction]]) => [
      `## ${heading}`,
      introduction,
      ...all
        .filter(({ row }) => row.group === group)
        .sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1))
        .map(entryOf),
    ]),
    "## Newer commands",
    `Flotilla has these commands of Redis 8.8 and Valkey 9.1, which Redis 7.4 lacks: ${links(NEWER_COMMANDS)}.`,
    "It also has these newer options:",
    table(
      ["commands", "options"],
      Object.entries(NEWER_OPTIONS).map(([names, options]) => [links(names), options]),
    ),
    "## Missing commands",
    "A node does not know these commands of Redis 8.8, of its modules and of Valkey 9.1. It replies with " +
      "`ERR unknown command` or `ERR unknown subcommand`.",
    ...Object.entries(MISSING_COMMANDS).flatMap(([heading, { names, advice }]) => [
      `### ${text(heading)}`,
      `**Missing:** ${names.map(code).join(", ")}.`,
      advice,
    ]),
  );
}

function entryOf(command: Command): string {
  const { row, subcommands, categories } = command;
  const heading = `### ${nameOf(command)}`;
  const differences = row.differences ?? [];
  if (subcommands.size > 0 && row.run === undefined)
    return blocks(heading, text(row.summary), list(differences));
  const state = row.refusal !== undefined ? "Refused" : row.hasNoEffect ? "No effect" : "Supported";
  const syntax = (row.syntax ?? "").replaceAll(/:[\w-]+|\+(?=\.\.\.)/g, "");
  return blocks(
    heading,
    // The rows of refused subcommands do not declare the arguments that Redis takes.
    state === "Refused" && syntax === "" ? undefined : code(`${nameOf(command)} ${syntax}`.trim()),
    `**${state}.** ${text(row.summary)} ${code(categories.map((category) => `@${category}`).join(" "))}`,
    list([...differences, ...(onlyRedisScriptsCall(command) ? ["A script cannot call this command."] : [])]),
  );
}

/** The flags of a row are those of Redis, whose scripts may call every command without `noscript`. */
function onlyRedisScriptsCall({ row, isScriptable }: Command): boolean {
  const isOfRedis = row.group !== "flotilla" && row.refusal === undefined;
  return isOfRedis && !isScriptable && row.answer === undefined && !row.flags.includes("noscript");
}

function nameOf({ name }: Command): string {
  return name.toUpperCase().replace("|", " ");
}

function links(names: string): string {
  return names
    .split(" ")
    .map((name) => `[${code(name)}](#${anchor(name)})`)
    .join(", ");
}
