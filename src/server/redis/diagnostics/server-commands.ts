/** Commands about the node and its settings. */

import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { ReplySink } from "../../../../protocol/request-handler.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import type { CommandRow } from "../../../redis/command.ts";
import { errorText } from "../../../redis/errors.ts";
import type { CommandContext } from "../context.ts";
import { infoText } from "./info-text.ts";
import { statusText } from "./status-text.ts";

export const SERVER_COMMANDS: readonly CommandRow[] = [
  {
    name: "info",
    arity: -1,
    flags: ["loading", "stale"],
    group: "server",
    categories: ["dangerous"],
    tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
    summary: "Returns facts about the node, in sections.",
    syntax: "[section ...]",
    run: info,
  },
  {
    name: "role",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast"],
    group: "server",
    categories: ["admin", "dangerous"],
    summary:
      "Returns master, because any node accepts writes. The offset is always 0 and the list of replicas empty.",
    run: role,
  },
  {
    name: "time",
    arity: 1,
    flags: ["loading", "stale", "fast"],
    isCallable: true,
    group: "server",
    tips: ["nondeterministic_output"],
    summary: "Returns the node's time since the Unix epoch: seconds, and microseconds within the second.",
    run: time,
  },
  {
    name: "status",
    arity: 1,
    flags: [],
    group: "flotilla",
    categories: ["dangerous"],
    summary: "Shows nodes, shards and their leaders as a text for people.",
    run: status,
  },
];

function role(context: CommandContext, _args: Arguments, slot: number): void {
  const writer = context.begin(slot);
  writer.arrayHeader(3);
  writer.text("master");
  writer.integer(0);
  writer.arrayHeader(0);
  context.end(slot);
}

function time(context: CommandContext, _args: Arguments, slot: number): void {
  const nowMs = context.server.clock.wallMs();
  const seconds = Math.floor(nowMs / 1000);
  const writer = context.begin(slot);
  writer.arrayHeader(2);
  writer.text(String(seconds));
  writer.text(String(Math.floor((nowMs - seconds * 1000) * 1000)));
  context.end(slot);
}

async function info(context: CommandContext, args: Arguments, slot: number): Promise<void> {
  const sections = args.slice(1).map((section) => fromUtf8(section).toLowerCase());
  const { server } = context;
  if (server.isLoading) {
    context.begin(slot).verbatim(infoText(undefined, server, [], sections));
    context.end(slot);
    return;
  }
  const databases = await server.keyCounts.latest();
  replyWithStatus(context, slot, "node", (response) =>
    response.kind === "nodeStatus" ? infoText(response.status, server, databases, sections) : undefined,
  );
}

function status(context: CommandContext, _args: Arguments, slot: number): void {
  replyWithStatus(context, slot, "cluster", (response) =>
    response.kind === "clusterStatus" ? statusText(response.status) : undefined,
  );
}

/** Asks for a status and replies with the text that `render` makes of it. `undefined`: the response was not a status. */
function replyWithStatus(
  context: CommandContext,
  slot: number,
  scope: "node" | "cluster",
  render: (response: ClientResponse) => string | undefined,
): void {
  const sink: ReplySink = {
    reply: (_requestId, response) => {
      const text = render(response);
      const writer = context.begin(slot);
      if (text === undefined) writer.error(errorText(response));
      else writer.verbatim(text);
      context.end(slot);
    },
  };
  context.server.handler.execute({ kind: "status", scope }, sink, 0, "forward");
}
