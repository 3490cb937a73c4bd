import type { ClientResponse } from "../../../../protocol/messages.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { integer, optionName, parseCount } from "../../../redis/arguments.ts";
import { NOT_AN_INTEGER, wrongSubcommand } from "../../../redis/errors.ts";
import type { CommandRow } from "../commands/server-command.ts";

export const UNBLOCK: CommandRow = {
  name: "unblock",
  arity: -3,
  flags: ["admin", "noscript", "loading", "stale"],
  summary: "Ends the blocking command of a client on any node.",
  syntax: "client-id:integer [TIMEOUT | ERROR]",
  run: (context, args, position) => {
    const { server } = context;
    const reason = args.length === 3 ? "TIMEOUT" : optionName(args[3]!);
    if (args.length > 4) return context.error(position, wrongSubcommand("CLIENT", "unblock"));
    if (reason !== "TIMEOUT" && reason !== "ERROR")
      return context.error(position, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    if (parseCount(args[2]!) === undefined) return context.error(position, NOT_AN_INTEGER);
    let isFound = server.blocked.unblock(integer(args[2]!), reason);
    const collect = (response: ClientResponse): void => {
      isFound ||= response.kind === "boolean" && response.value;
    };
    const reply = (): void => {
      context.begin(position).integer(Number(isFound));
      context.end(position);
    };
    if (isFound) reply();
    else server.rounds.gather({ subject: "unblock", name: args[2]!, content: utf8(reason) }, collect, reply);
  },
};
