import type { WatchEvent } from "../../client/client.ts";
import { selectDatabase } from "../../client/select-database.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Command, type JobAction, UsageError } from "../command.ts";
import { quote } from "../quoting.ts";
import type { Reply } from "../reply.ts";

export const WATCH_COMMAND: Command<JobAction> = {
  name: "watch",
  arguments: [{ syntax: "[prefix]", summary: "include only the keys that begin with this prefix" }],
  options: [
    { flags: "--key <key>", summary: "watch only this key" },
    { flags: "--initial", summary: "print the existing keys first, and then their changes" },
    { flags: "--after <token>", summary: "continue after the event with this token" },
  ],
  summary: "print changes of keys as they happen",
  details: [
    "The command runs until Ctrl-C. It then prints a token, which you can pass to",
    "--after to continue without missing a change. With --json, each event is one",
    "line with its revision and its token. At the prompt, watch means Redis' WATCH",
    "instead: see help redis watch.",
  ],
  examples: ["watch config/", "watch --key leader --initial"],
  takesKeys: true,
  plan: ([prefix], options) => {
    const key = options.key as Uint8Array | undefined;
    const after = options.after === undefined ? undefined : fromUtf8(options.after as Uint8Array);
    if (key !== undefined && prefix !== undefined) throw new UsageError("Give either a prefix or --key.");
    return {
      job: async ({ connect, keyspace, show, signal, warn }) => {
        const client = await connect();
        const store = keyspace === undefined ? client : await selectDatabase(client, keyspace);
        const watcher = store.watch({ key, prefix, after, initial: options.initial === true, signal });
        await watcher.ready;
        warn("watching; press Ctrl-C to stop");
        for await (const event of watcher) await show(eventReply(event));
        warn(`continue with --after ${watcher.token}`);
        return undefined;
      },
    };
  },
};

function eventReply(event: WatchEvent): Reply {
  return { ok: true, isValue: true, text: () => eventLine(event), json: () => event };
}

function eventLine({ kind, key, value, type, operation, expiresAtMs, slots }: WatchEvent): string {
  if (kind === "ready") return kind;
  if (slots !== undefined) return `${kind} slots ${slots.first}-${slots.last}`;
  const words = [kind, quote(key)];
  if (value !== undefined) words.push(quote(value));
  if (kind === "update") words.push(`(${[type, operation].filter(Boolean).join(", ")})`);
  const date = new Date(expiresAtMs ?? Number.NaN);
  if (!Number.isNaN(date.getTime())) words.push(`expires ${date.toISOString()}`);
  else if (kind === "deadline" && expiresAtMs === Number.POSITIVE_INFINITY) words.push("none");
  return words.join(" ");
}
