/** The commands that read and change when keys expire. */
import type { Command } from "../command.ts";
import { type Reply, textReply } from "../reply.ts";
import { KEY } from "./arguments.ts";
import { parseDuration, showDuration, warnOfPoint } from "./duration.ts";

export const EXPIRY_COMMANDS: readonly Command[] = [
  {
    name: "ttl",
    arguments: [KEY],
    options: [],
    summary: "print how long until a key expires",
    details: ["If the key does not exist, the command prints (nil) and exits with code 1."],
    examples: ["ttl session:1"],
    takesKeys: true,
    plan:
      ([key]) =>
      async ({ client }) =>
        ttlReply(await client.ttl(key!)),
  },
  {
    name: "expire",
    arguments: [KEY, { syntax: "<time>", summary: "the time from now: 500ms, 10s, 5m, 2h, 1d" }],
    options: [],
    summary: "set when a key expires",
    details: ["The exit code is 1 if the key does not exist."],
    examples: ["expire session:1 30m"],
    takesKeys: true,
    plan: ([key, time]) => {
      const ttlMs = parseDuration(time!, "the time");
      return async ({ client, warn }) => {
        const set = await client.expire(key!, ttlMs);
        if (set) warnOfPoint(warn, time!, ttlMs);
        return textReply(set, set ? "OK" : "(no such key)", { set });
      };
    },
  },
  {
    name: "persist",
    arguments: [KEY],
    options: [],
    summary: "remove the expiry time of a key",
    details: ["The exit code is 1 if the key does not exist, or has no expiry time."],
    examples: ["persist session:1"],
    takesKeys: true,
    plan:
      ([key]) =>
      async ({ client }) => {
        const changed = await client.persist(key!);
        return textReply(changed, changed ? "OK" : "(no such key, or it does not expire)", { changed });
      },
  },
];

function ttlReply(ms: number | undefined): Reply {
  if (ms === undefined) return textReply(false, "(nil)", { found: false, ttlMs: null });
  if (ms === Number.POSITIVE_INFINITY)
    return textReply(true, "(does not expire)", { found: true, ttlMs: null });
  return textReply(true, showDuration(ms), { found: true, ttlMs: ms });
}
