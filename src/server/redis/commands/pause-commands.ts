/** CLIENT PAUSE and CLIENT UNPAUSE. `src/cluster/pause-requests.ts` carries them out. */

import { encodeObject } from "../../../../protocol/cbor-object.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { StoredPause } from "../../../../protocol/stored-pause.ts";
import { type Arguments, optionName, parseCount } from "../../../redis/arguments.ts";
import { CommandError, errorText, SYNTAX_ERROR } from "../../../redis/errors.ts";
import type { CommandContext } from "../context.ts";
import type { CommandRow } from "./server-command.ts";

const NOTHING = new Uint8Array(0);

export const PAUSE_COMMANDS: NonNullable<CommandRow["subcommands"]> = [
  {
    name: "pause",
    arity: -3,
    flags: ["admin", "noscript", "loading", "stale"],
    summary: "Holds back all commands of the cluster's Redis clients, or only writes, for some milliseconds.",
    differences: [
      "The command fails unless every node confirms the pause. After `TIMEOUT`, the nodes that have confirmed stay paused.",
      "The client library and HTTP get an error for each write during the pause, and can still read.",
      "The pause outlasts a restart. Keys still expire during it.",
    ],
    syntax: "timeout:integer [WRITE | ALL]",
    run: pause,
  },
  {
    name: "unpause",
    arity: 2,
    flags: ["admin", "noscript", "loading", "stale"],
    summary: "Ends a pause.",
    run: (context, _args, position) => change(context, position, undefined),
  },
];

function pause(context: CommandContext, args: Arguments, position: number): void {
  const ms = parseCount(args[2]!);
  const mode = args.length === 3 ? "ALL" : optionName(args[3]!);
  if (args.length > 4) throw new CommandError(SYNTAX_ERROR);
  if (mode !== "ALL" && mode !== "WRITE")
    throw new CommandError("ERR CLIENT PAUSE mode must be WRITE or ALL");
  if (ms === undefined) throw new CommandError("ERR timeout is not an integer or out of range");
  if (ms < 0) throw new CommandError("ERR timeout is negative");
  const untilMs = Math.min(Math.floor(context.server.clock.wallMs()) + ms, Number.MAX_SAFE_INTEGER);
  change(context, position, { writesUntilMs: untilMs, readsUntilMs: mode === "ALL" ? untilMs : 0 });
}

function change(context: CommandContext, position: number, pause: StoredPause | undefined): void {
  const { cluster, handler } = context.server;
  const name = pause === undefined ? NOTHING : new Uint8Array(encodeObject(pause));
  const reply = (_id: number, response: ClientResponse): void => {
    if (response.kind === "error") context.error(position, errorText(response));
    else context.simple(position, "OK");
  };
  handler.execute(
    { kind: "redisClients", node: cluster.self, subject: "pause", name, content: NOTHING },
    { reply },
    0,
    "forward",
  );
}
