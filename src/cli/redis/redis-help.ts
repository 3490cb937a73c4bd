/** Help on a Redis command. The node describes it, so the text matches the version that runs. */
import type { Client } from "../../client/client.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { type Reply, textReply } from "../reply.ts";

/** The parts of the reply to COMMAND DOCS that help shows. */
interface CommandDocs {
  readonly summary: string;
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

export async function redisHelp(client: Client, name: string): Promise<Reply> {
  const found = await client.command<Record<string, CommandDocs>>(["COMMAND", "DOCS", name]);
  const [docs] = Object.values(found);
  if (docs === undefined)
    return textReply(false, `The cluster has no Redis command ${escapeControls(name)}.`, {});
  const commands = Object.entries(docs.subcommands ?? { [name]: docs });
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
