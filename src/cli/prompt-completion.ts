/** Tab completion in the prompt: commands, actions, options, nodes, keyspaces, search indexes and keys. */
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import { type Client, FlotillaError } from "../client/client.ts";
import { utf8 } from "../lib/bytes.ts";
import type { CommandSyntax } from "./prompt-commands.ts";
import { quoteIfNeeded, unescapeText } from "./quoting.ts";
import { CONNECTION_COMMANDS, isConnectionCommand, REDIS_COMMAND_NAMES } from "./redis/command-names.ts";
import { typedCommand } from "./typed-command.ts";

const KEYS_MAX = 50;
const REDIS_NAMES = [...REDIS_COMMAND_NAMES, ...CONNECTION_COMMANDS];
const INDEX_COMES_SECOND = ["ft.aliasadd", "ft.aliasupdate", "ft.cursor"];
/** The values of options, by placeholder. */
const OPTION_VALUES: ReadonlyMap<string, readonly string[]> = new Map([
  ["level", ["one", "quorum", "all"]],
  ["mode", ["raft", "quorum"]],
  ["how", ["lww", "siblings", "counter"]],
]);

/** Returns the completions of the last word of `line`, and that word, as readline expects them. */
export async function completeLine(
  line: string,
  commands: readonly CommandSyntax[],
  client: Client | undefined,
): Promise<[string[], string]> {
  const word = [...line.matchAll(/"(?:[^"\\]|\\.)*"?|\S+/g)].at(-1);
  const start = word !== undefined && word.index + word[0].length === line.length ? word.index : line.length;
  const last = line.slice(start);
  try {
    const hits = await completions(line.slice(0, start), last, commands, client);
    return [hits.map((hit) => `${hit} `), last];
  } catch (error) {
    // The cluster is unreachable, or the user lacks the permission.
    if (error instanceof FlotillaError) return [[], last];
    throw error;
  }
}

async function completions(
  before: string,
  last: string,
  commands: readonly CommandSyntax[],
  client: Client | undefined,
): Promise<readonly string[]> {
  const ownNames = commands.flatMap(({ name, alias }) => (alias === undefined ? [name] : [name, alias]));
  const commandNames = [...new Set([...ownNames, ...REDIS_NAMES])];
  if (before.trim() === "") return matching(commandNames, last.toLowerCase());
  const [name = "", ...rest] = before.toLowerCase().trim().split(/\s+/);
  if (name === "redis" && rest.length === 0) return matching(REDIS_NAMES, last.toLowerCase());
  const redisName = name === "redis" ? rest[0]! : name;
  if (name === "redis" || (!ownNames.includes(name) && REDIS_NAMES.includes(name))) {
    if (client === undefined) return [];
    if (redisName === "select") return await keyspacesLike(client, last);
    if (redisName.startsWith("ft.")) {
      const position = rest.length - Number(name === "redis");
      return position === Number(INDEX_COMES_SECOND.includes(redisName))
        ? await indexesLike(client, last)
        : [];
    }
    // The word may be a password, which must not go out as the prefix of a scan.
    return isConnectionCommand(redisName) && redisName !== "watch" ? [] : await keysLike(client, last);
  }
  const typed = typedCommand(before, commands);
  if (typed === undefined) return [];
  const { command, missing, unused, optionValue } = typed;
  const placeholder = (optionValue ?? missing[0]?.syntax)?.replace(/\W/g, "");
  if (placeholder === undefined || last.startsWith("-")) {
    return matching(
      unused.map((flags) => flags.split(" ")[0]!),
      last,
    );
  }
  if (placeholder === "command") return matching(commandNames, last.toLowerCase());
  const choices = optionValue === undefined ? missing[0]?.choices : OPTION_VALUES.get(placeholder);
  if (choices !== undefined) return matching(choices, last.toLowerCase());
  if (client === undefined) return [];
  if (["node", "nodes", "successor"].includes(placeholder)) {
    return matching(
      (await client.topology()).nodes.map(({ id }) => id),
      last,
    );
  }
  if (placeholder === "keyspace" || command.name === "keyspace") return await keyspacesLike(client, last);
  return command.takesKeys ? await keysLike(client, last) : [];
}

function matching(words: readonly string[], prefix: string): readonly string[] {
  return words.filter((word) => word.startsWith(prefix)).sort();
}

async function keyspacesLike(client: Client, typed: string): Promise<readonly string[]> {
  return matching([DEFAULT_KEYSPACE, ...(await client.listKeyspaces()).map(({ name }) => name)], typed);
}

async function indexesLike(client: Client, typed: string): Promise<readonly string[]> {
  const names = await client.commandBytes<(string | Uint8Array)[]>(["FT._LIST"]);
  return matching(
    names.map((name) => quoteIfNeeded(typeof name === "string" ? utf8(name) : name)),
    typed,
  );
}

async function keysLike(client: Client, typed: string): Promise<readonly string[]> {
  const prefix = typed.startsWith('"') ? unescapeText(typed.slice(1)) : typed;
  const scan = client.scan({
    prefix,
    limit: KEYS_MAX,
    keysOnly: true,
    consistency: "stale",
  });
  return await Array.fromAsync(scan, ({ key }) => quoteIfNeeded(key));
}
