import { assert } from "../../../lib/assert.ts";
import { type Arguments, shownText } from "../../../redis/arguments.ts";
import { BITFIELD_COMMANDS } from "../../../redis/commands/bitfield.ts";
import { BIT_COMMANDS } from "../../../redis/commands/bits.ts";
import { INCREX } from "../../../redis/commands/bounded-increment.ts";
import { CHUNK_COMMANDS } from "../../../redis/commands/chunks.ts";
import { COLLECTION_COMMANDS } from "../../../redis/commands/collection-commands.ts";
import { CONDITIONAL_DELETE_COMMANDS } from "../../../redis/commands/conditional-deletes.ts";
import { COPY_COMMANDS } from "../../../redis/commands/copies.ts";
import { DUMP_COMMANDS } from "../../../redis/commands/dump.ts";
import { EVAL_COMMANDS } from "../../../redis/commands/eval.ts";
import { EXPIRY_COMMANDS } from "../../../redis/commands/expiry.ts";
import { HYPERLOGLOG_COMMANDS } from "../../../redis/commands/hyperloglog.ts";
import { KEY_COMMANDS } from "../../../redis/commands/keys.ts";
import { OBJECT_COMMANDS } from "../../../redis/commands/object.ts";
import { REFUSED_COMMANDS } from "../../../redis/commands/refused.ts";
import { SCAN_COMMANDS } from "../../../redis/commands/scans.ts";
import { STRING_COMMANDS } from "../../../redis/commands/strings.ts";
import { SUBSTRING_COMMANDS } from "../../../redis/commands/substrings.ts";
import { withoutMarkedSecrets } from "../../../redis/without-secrets.ts";
import type { NamedCommand } from "../../../security/permissions.ts";
import { CLUSTER_COMMANDS } from "../cluster/cluster-commands.ts";
import { DATABASE_COMMANDS } from "../databases/database-commands.ts";
import { CONFIG_COMMAND } from "../diagnostics/config-commands.ts";
import { DIAGNOSTIC_COMMANDS } from "../diagnostics/diagnostics-commands.ts";
import { SERVER_COMMANDS } from "../diagnostics/server-commands.ts";
import { FUNCTION_COMMAND } from "../functions/function-commands.ts";
import { PUBSUB_COMMANDS } from "../pubsub/pubsub-commands.ts";
import { LABEL_COMMANDS } from "../search/label-queries.ts";
import { SEARCH_COMMANDS } from "../search/search-commands.ts";
import { SENTINEL_COMMAND } from "../sentinel/sentinel-commands.ts";
import { aclCommand } from "./acl.ts";
import { CLIENT_COMMAND } from "./client-commands.ts";
import { commandCommand } from "./command.ts";
import { CONNECTION_COMMANDS } from "./connection-commands.ts";
import { SCRIPT_COMMANDS } from "./scripts.ts";
import { type Command, defineCommands } from "./server-command.ts";
import { TRANSACTION_COMMANDS } from "./transaction-commands.ts";

export const COMMANDS: readonly Command[] = [
  ...defineCommands(
    "string",
    ["string"],
    [...STRING_COMMANDS, ...SUBSTRING_COMMANDS, ...CONDITIONAL_DELETE_COMMANDS, INCREX],
  ),
  ...defineCommands("bitmap", ["bitmap"], [...BIT_COMMANDS, ...BITFIELD_COMMANDS]),
  ...defineCommands("hyperloglog", ["hyperloglog"], HYPERLOGLOG_COMMANDS),
  ...defineCommands("generic", [], COLLECTION_COMMANDS),
  ...defineCommands("generic", ["keyspace"], [...KEY_COMMANDS, ...OBJECT_COMMANDS, ...SCAN_COMMANDS]),
  ...defineCommands(
    "generic",
    ["keyspace"],
    [...COPY_COMMANDS, ...DUMP_COMMANDS, ...CHUNK_COMMANDS, ...EXPIRY_COMMANDS],
  ),
  ...defineCommands("connection", ["connection"], CONNECTION_COMMANDS),
  ...defineCommands("transactions", ["transaction"], TRANSACTION_COMMANDS),
  ...defineCommands("scripting", ["scripting"], [...EVAL_COMMANDS, ...SCRIPT_COMMANDS, FUNCTION_COMMAND]),
  ...defineCommands("search", ["search"], SEARCH_COMMANDS),
  ...defineCommands("timeseries", ["timeseries"], LABEL_COMMANDS),
  ...defineCommands("server", [], DATABASE_COMMANDS),
  ...defineCommands("connection", ["connection"], [CLIENT_COMMAND]),
  ...defineCommands("pubsub", [], PUBSUB_COMMANDS),
  ...defineCommands("server", [], [...SERVER_COMMANDS, CONFIG_COMMAND, ...DIAGNOSTIC_COMMANDS]),
  ...defineCommands("cluster", [], CLUSTER_COMMANDS),
  ...defineCommands("sentinel", [], [SENTINEL_COMMAND]),
  ...defineCommands("server", [], REFUSED_COMMANDS),
  ...defineCommands("server", ["connection"], [commandCommand(() => COMMANDS)]),
  ...defineCommands("server", [], [aclCommand(() => NAMED_COMMANDS, findCommand)]),
];

/** All commands and subcommands that ACL rules can name. */
export const NAMED_COMMANDS: readonly NamedCommand[] = COMMANDS.flatMap((command) => [
  command,
  ...command.subcommands.values(),
]).map(({ name, categories, row }) => ({ name, categories, aliasOf: row.aliasOf }));

interface Entry {
  readonly command: Command;
  readonly name: Uint8Array;
}

/** The commands by a hash of their name, so that a lookup allocates no string. */
const BY_HASH = new Map<number, Entry>();
for (const command of COMMANDS) {
  const name = Buffer.from(command.name);
  const hash = hashOf(name);
  assert(!BY_HASH.has(hash), `the command ${command.name} has the same hash as another one`);
  BY_HASH.set(hash, { command, name });
}
const NAME_BYTES_MAX = Math.max(...COMMANDS.map(({ name }) => name.length));

export function findCommand(name: Uint8Array): Command | undefined {
  if (name.length > NAME_BYTES_MAX) return undefined;
  const entry = BY_HASH.get(hashOf(name));
  return entry !== undefined && isSameWord(entry.name, name) ? entry.command : undefined;
}

/** The error for an unknown command. Clients recognize Redis' text. */
export function unknownCommand(sent: Arguments): string {
  // The error shows only about 128 characters of the arguments, so the first 64 arguments are enough.
  const args = withoutMarkedSecrets(sent.slice(0, 64));
  const name = shownText(args[0]!);
  let shown = "";
  for (let i = 1; i < args.length && shown.length < 128; i++) {
    shown += `'${shownText(args[i]!, 128 - shown.length)}' `;
  }
  return `ERR unknown command '${name}', with args beginning with: ${shown}`;
}

const POST = Buffer.from("post");
const HOST = Buffer.from("host:");

/**
 * Whether a command is a line of HTTP. A malicious web page can make a browser send one, so the connection
 * must not run any command that follows.
 */
export function isHttp(name: Uint8Array): boolean {
  return isSameWord(POST, name) || isSameWord(HOST, name);
}

function hashOf(name: Uint8Array): number {
  let hash = name.length;
  for (let i = 0; i < name.length; i++) hash = (Math.imul(hash, 31) + (name[i]! | 0x20)) | 0;
  return hash;
}

function isSameWord(lower: Uint8Array, word: Uint8Array): boolean {
  if (lower.length !== word.length) return false;
  for (let i = 0; i < lower.length; i++) {
    const byte = word[i]!;
    if ((byte >= 0x41 && byte <= 0x5a ? byte | 0x20 : byte) !== lower[i]) return false;
  }
  return true;
}
