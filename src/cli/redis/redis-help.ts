/**
 * Help on a Redis command, or on a group such as `@list`. The node describes it, so the text matches the
 * version that runs.
 */
import type { Client } from "../../client/client.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { type Reply, textReply } from "../reply.ts";

/** The parts of the reply to COMMAND DOCS that help shows. */
interface CommandDocs {
  readonly summary: string;
  readonly group: string;
  readonly arguments?: readonly ArgumentDocs[];
  readonly subcommands?: Readonly<Record<string, CommandDocs>>;
}

interface ArgumentDocs {
  readonly name: string;
  readonly type: string;
  readonly token?: string;
  readonly flags?: readonly string[];
  readonly arguments?: readonly ArgumentDocs[];
}

type DocsByName = Record<string, CommandDocs>;

export async function redisHelp(client: Client, name: string): Promise<Reply> {
  if (name.startsWith("@")) return groupHelp(client, name);
  const found = await client.command<DocsByName>(["COMMAND", "DOCS", name]);
  if (Object.keys(found).length > 0) return docsReply(found);
  return textReply(false, `The cluster has no Redis command ${escapeControls(name)}.`, {});
}

async function groupHelp(client: Client, name: string): Promise<Reply> {
  const all = Object.entries(await client.command<DocsByName>(["COMMAND", "DOCS"]));
  // Older versions of redis-cli spell it @sorted_set.
  const found = all.filter(([, { group }]) => `@${group}` === name.toLowerCase().replace("_", "-"));
  if (found.length > 0) return docsReply(Object.fromEntries(found));
  const groups = [...new Set(all.map(([, { group }]) => `@${group}`))].sort().join(", ");
  return textReply(false, escapeControls(`There is no group ${name}. The groups are ${groups}.`), {});
}

function docsReply(found: DocsByName): Reply {
  const commands = Object.keys(found)
    .sort()
    .flatMap((name) => Object.entries(found[name]!.subcommands ?? { [name]: found[name]! }));
  const lines = commands.flatMap(([fullName, { summary, arguments: args = [] }]) => [
    [fullName.replace("|", " ").toUpperCase(), ...args.map(syntaxOf)].join(" "),
    `  ${summary}`,
  ]);
  return textReply(true, lines.map(escapeControls).join("\n"), found);
}

function syntaxOf({ name, type, token, flags = [], arguments: parts }: ArgumentDocs): string {
  const isOptional = flags.includes("optional");
  const inner = parts?.map(syntaxOf).join(type === "oneof" ? " | " : " ");
  const needsBrackets =
    type === "oneof" && (!isOptional || token !== undefined || flags.includes("multiple"));
  const value = type === "pure-token" ? undefined : needsBrackets ? `<${inner}>` : (inner ?? name);
  const once = [token, value].filter((part) => part !== undefined).join(" ");
  const repeated = flags.includes("multiple_token") ? once : value;
  const text = flags.includes("multiple") ? `${once} [${repeated} ...]` : once;
  return isOptional ? `[${text}]` : text;
}
