/** The command that deletes keys: one, several, or all that begin with a prefix. */
import type { Client, WriteOptions } from "../../client/client.ts";
import { counted } from "../../lib/counted.ts";
import { type Command, type CommandContext, type Options, UsageError } from "../command.ts";
import { quote } from "../quoting.ts";
import { type Reply, textReply } from "../reply.ts";
import { bytesOf, WRITE_OPTIONS, writeOptionsOf } from "./arguments.ts";
import { DECLINED, hasConsent, YES } from "./consent.ts";

/** Keys that are deleted at the same time. */
const BATCH_KEYS = 1000;

export const DELETE_COMMAND: Command = {
  name: "delete",
  alias: "del",
  arguments: [{ syntax: "[keys...]", summary: "the keys" }],
  options: [
    {
      flags: "--prefix <prefix>",
      summary:
        "delete all keys that begin with this prefix, including keys that are written while the command runs",
    },
    YES,
    ...WRITE_OPTIONS,
  ],
  summary: "delete keys",
  details: [
    "On a terminal, the command asks before it deletes several keys. With --prefix,",
    "it counts the keys first. Without a terminal, both need --yes.",
  ],
  examples: ["delete user:1", "delete user:1 user:2", "delete --prefix user:"],
  takesKeys: true,
  plan: (keys, options) => {
    const write = writeOptionsOf(options);
    const prefix = bytesOf(options.prefix);
    if (prefix !== undefined) {
      if (keys.length > 0) throw new UsageError("delete takes keys or --prefix, not both.");
      return (context) => deletePrefix(context, prefix, options, write);
    }
    if (keys.length === 0) throw new UsageError("delete needs a key, or --prefix: see help delete.");
    if (keys.length > 1) return (context) => deleteSeveral(context, keys, options, write);
    return async ({ client }) => {
      const deleted = await client.delete(keys[0]!, write);
      return textReply(deleted, deleted ? "deleted" : "(no such key)", { deleted });
    };
  },
};

async function deleteSeveral(
  context: CommandContext,
  keys: readonly Uint8Array[],
  options: Options,
  write: WriteOptions,
): Promise<Reply> {
  if (!(await hasConsent(context, options, `delete ${keys.length} keys`))) return DECLINED;
  const deleted = await deleteAll(context.client, keys, write);
  return textReply(deleted > 0, `deleted ${deleted} of ${counted(keys.length, "key")}`, { deleted });
}

async function deletePrefix(
  context: CommandContext,
  prefix: Uint8Array,
  options: Options,
  write: WriteOptions,
): Promise<Reply> {
  const { client } = context;
  const scan = () => client.scan({ prefix, keysOnly: true });
  if (options.yes === undefined) {
    let count = 0;
    for await (const _ of scan()) count++;
    const what = `${counted(count, "key")} with the prefix ${quote(prefix)}`;
    if (count === 0) return textReply(false, `found ${what}; nothing was deleted`, { deleted: 0 });
    if (!(await hasConsent(context, options, `delete ${what}`))) return DECLINED;
  }
  let deleted = 0;
  let batch: Uint8Array[] = [];
  for await (const { key } of scan()) {
    batch.push(key);
    if (batch.length < BATCH_KEYS) continue;
    deleted += await deleteAll(client, batch, write);
    batch = [];
  }
  deleted += await deleteAll(client, batch, write);
  return textReply(deleted > 0, `deleted ${counted(deleted, "key")}`, { deleted });
}

/** How many keys there were. Tries all of them before it throws an error. */
async function deleteAll(client: Client, keys: readonly Uint8Array[], write: WriteOptions): Promise<number> {
  const results = await Promise.allSettled(keys.map((key) => client.delete(key, write)));
  let deleted = 0;
  for (const result of results) {
    if (result.status === "rejected") throw result.reason;
    if (result.value) deleted++;
  }
  return deleted;
}
