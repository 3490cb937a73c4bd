/**
 * The `FT.*` commands (`docs/search.md`). They run on the client's node. For `FT.SEARCH books roses`:
 *
 * 1. `index-lookup.ts` finds the definition of `books`, which the node may use under a lease.
 * 2. `src/search` parses the arguments, so that a mistake is reported without asking a leader.
 * 3. `fan-out.ts` sends a `search` to each group, and `search-page.ts` merges their hits into the reply.
 */
import { bytesOfName, nameOfBytes } from "../../../lib/bytes.ts";
import type { CommandCategory } from "../../../redis/command.ts";
import { CommandError } from "../../../redis/errors.ts";
import { refused } from "../../../redis/refusal.ts";
import { SearchError, shown } from "../../../search/errors.ts";
import type { CommandRow, RunCommand } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";
import { aggregate, useCursor } from "./aggregate.ts";
import { hybrid } from "./hybrid.ts";
import { alterIndex, changeAlias, createIndex, dropIndex, hasFlag } from "./index-changes.ts";
import { info, writeName } from "./index-info.ts";
import { currentIndexes, expectSearch, findIndex, mayRead } from "./index-lookup.ts";
import { search } from "./search-page.ts";
import { tagValues } from "./tag-values.ts";

/** The most bytes that the arguments of a command may have. Each also counts one byte for its length. */
export const COMMAND_BYTES_MAX = 1024 * 1024;

export const READ = { flags: ["readonly", "noscript"], isBarrier: true } as const;
const CHANGE = { flags: ["write", "noscript"], isBarrier: true } as const;
const DANGEROUS = { categories: ["search", "dangerous"] } as const;

const REFUSED: Readonly<Record<string, readonly string[]>> = {
  "search has no query plans or profiles": ["explain", "explaincli", "profile"],
  "search has no settings": ["config"],
  "search has no suggestions": ["sugadd", "sugdel", "sugget", "suglen"],
  "search has no spelling correction": ["spellcheck", "dictadd", "dictdel", "dictdump"],
  "search has no synonyms": ["synadd", "syndump", "synupdate"],
  "write a document with HSET or JSON.SET, and delete it with DEL": ["add", "safeadd", "del"],
  "read a document with HGETALL or JSON.GET": ["get", "mget"],
  "only the replication of Redis uses it": [
    "_createifnx",
    "_alterifnx",
    "_dropifx",
    "_dropindexifx",
    "_aliasaddifnx",
    "_aliasdelifx",
  ],
};

/** The categories that Redis gives the refused commands, besides `search`. */
const REFUSED_BY_CATEGORY: readonly (readonly [CommandCategory, readonly string[]])[] = [
  ["read", ["profile", "sugget", "suglen", "get", "mget"]],
  ["write", ["sugadd", "sugdel", "add", "safeadd", "del", "_dropifx", "_dropindexifx"]],
  ["dangerous", ["_dropifx", "_dropindexifx"]],
  ["admin", ["config"]],
];

export const SEARCH_COMMANDS: readonly CommandRow[] = [
  {
    name: "ft.create",
    arity: -4,
    ...CHANGE,
    summary: "Creates a search index over the hashes or JSON documents with certain prefixes.",
    differences: ["Every database and linearizable keyspace can have indexes."],
    syntax: "index [ON HASH | JSON] [PREFIX count:integer prefix ...] [option ...] SCHEMA field ...",
    run: changing(createIndex),
  },
  {
    name: "ft.dropindex",
    arity: -2,
    ...CHANGE,
    ...DANGEROUS,
    summary: "Drops a search index, and with DD also its documents.",
    differences: [
      "With `DD`, the command is not atomic. It deletes the documents first, so you can repeat it.",
      "If other clients keep writing the documents during `DD`, the command fails after four passes, and the index remains.",
    ],
    syntax: "index [DD]",
    run: changing((context, [name, ...options]) => dropIndex(context, name!, hasFlag(options, "DD"))),
  },
  {
    name: "ft.drop",
    arity: -2,
    ...CHANGE,
    ...DANGEROUS,
    summary: "Drops a search index, and without KEEPDOCS also its documents.",
    syntax: "index [KEEPDOCS]",
    run: changing((context, [name, ...options]) => dropIndex(context, name!, !hasFlag(options, "KEEPDOCS"))),
  },
  {
    name: "ft.alter",
    arity: -6,
    ...CHANGE,
    summary: "Adds fields to a search index.",
    differences: ["The index is built again, and searches wait for that."],
    syntax: "index SCHEMA ADD field ...",
    run: changing(alterIndex),
  },
  {
    name: "ft.aliasadd",
    arity: 3,
    ...CHANGE,
    summary: "Gives a search index a further name.",
    syntax: "alias index",
    run: changing((context, args) => changeAlias(context, "addAlias", args)),
  },
  {
    name: "ft.aliasupdate",
    arity: 3,
    ...CHANGE,
    summary: "Creates an alias, or moves it to another index.",
    syntax: "alias index",
    run: changing((context, args) => changeAlias(context, "moveAlias", args)),
  },
  {
    name: "ft.aliasdel",
    arity: 2,
    ...CHANGE,
    summary: "Deletes an alias of a search index.",
    syntax: "alias",
    run: changing((context, args) => changeAlias(context, "deleteAlias", args)),
  },
  {
    name: "ft.aliaslist",
    arity: 2,
    ...READ,
    summary: "Returns the aliases of a search index.",
    syntax: "index",
    run: running(listAliases),
  },
  {
    name: "ft.tagvals",
    arity: 3,
    ...READ,
    ...DANGEROUS,
    summary: "Returns the distinct tags of a field.",
    syntax: "index field",
    run: running(tagValues),
  },
  {
    name: "ft.search",
    arity: -3,
    ...READ,
    summary: "Returns the documents of an index that match a query.",
    differences: ["See [search](../search.md#differences-from-redis)."],
    syntax: "index query [option ...]",
    run: running(search),
  },
  {
    name: "ft.aggregate",
    arity: -3,
    ...READ,
    summary: "Groups, transforms and sorts the documents of an index that match a query.",
    differences: ["See [search](../search.md#aggregations)."],
    syntax: "index query [step ...]",
    run: running(aggregate),
  },
  {
    name: "ft.hybrid",
    arity: -7,
    ...READ,
    summary: "Ranks the documents of an index by words and by a vector at once.",
    differences: ["See [search](../search.md#hybrid-search)."],
    syntax: "index SEARCH query VSIM field parameter [option ...]",
    run: running(hybrid),
  },
  {
    name: "ft.cursor",
    arity: -4,
    ...READ,
    summary: "Reads the next rows of an aggregation, or deletes its cursor.",
    syntax: "(READ | DEL) index cursor:integer [COUNT count:integer]",
    run: running(useCursor),
  },
  {
    name: "ft.info",
    arity: 2,
    ...READ,
    summary: "Returns the definition of an index, its size, and the progress of its build.",
    differences: ["The reply lacks the statistics about the internals of Redis."],
    syntax: "index",
    run: running(info),
  },
  {
    name: "ft._list",
    arity: 1,
    ...READ,
    summary: "Returns the names of the indexes that the user may search.",
    differences: ["The command is in `@read` instead of `@admin`, because it hides the other indexes."],
    run: running(async (context, _args, position) => {
      const indexes = (await currentIndexes(context)).filter((index) => mayRead(context, index));
      const writer = context.begin(position);
      writer.setHeader(indexes.length);
      for (const { name } of indexes) writeName(writer, name);
      context.end(position);
    }),
  },
  ...Object.entries(REFUSED).flatMap(([reason, names]) =>
    names.map((name): CommandRow => {
      return {
        name: `ft.${name}`,
        arity: -1,
        flags: ["noscript"],
        categories: [
          "search",
          ...REFUSED_BY_CATEGORY.flatMap(([one, all]) => (all.includes(name) ? one : [])),
        ],
        ...refused(`FT.${name.toUpperCase()}`, reason),
      };
    }),
  ),
];

/** As in Redis 8.10, which added the command, an alias cannot stand for the index. */
async function listAliases(
  context: CommandContext,
  [name]: readonly string[],
  position: number,
): Promise<void> {
  const unknown = `SEARCH_INDEX_NOT_FOUND Index not found: ${shown(name!)}`;
  const { name: ownName, aliases = [] } = await findIndex(context, name!, unknown);
  if (ownName !== name) throw new CommandError(unknown);
  const writer = context.begin(position);
  writer.setHeader(aliases.length);
  for (const alias of aliases) writer.bulk(bytesOfName(alias));
  context.end(position);
}

/** `run` gets the arguments after the command's name, as byte strings. */
export function running(
  run: (context: CommandContext, args: readonly string[], position: number) => Promise<void>,
): RunCommand {
  return async (context, args, position) => {
    if (args.reduce((sum, { length }) => sum + length + 1, 0) > COMMAND_BYTES_MAX)
      throw new CommandError(`ERR a search command may have at most ${COMMAND_BYTES_MAX} bytes`);
    try {
      expectSearch(context);
      await run(context, args.slice(1).map(nameOfBytes), position);
    } catch (error) {
      throw error instanceof SearchError ? new CommandError(error.message) : error;
    }
  };
}

function changing(change: (context: CommandContext, args: readonly string[]) => Promise<void>): RunCommand {
  return running(async (context, args, position) => {
    await change(context, args);
    context.simple(position, "OK");
  });
}
