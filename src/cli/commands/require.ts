/** The command that lifts and restores the cluster's security requirements. */

import { REQUIREMENTS } from "../../../protocol/requirements.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Command, UsageError } from "../command.ts";
import { textReply } from "../reply.ts";

export const REQUIRE_COMMAND: Command = {
  name: "require",
  arguments: [
    { syntax: "<what>", summary: "auth or tls", choices: REQUIREMENTS },
    { syntax: "<state>", summary: "off lifts the requirement, on restores it", choices: ["on", "off"] },
  ],
  options: [],
  summary: "lift or restore required authentication or TLS",
  details: [
    "The cluster records a requirement when all members enforce it. The state off",
    "removes only that record. Each node keeps enforcing the requirement until you",
    "restart the node with --no-require-auth or --no-require-tls. Other machines",
    "still need a login without --allow-anonymous, and TLS without --allow-plain.",
  ],
  examples: ["require auth off", "require tls on"],
  takesKeys: false,
  plan: (args) => {
    const [what, state] = args.map((argument) => fromUtf8(argument));
    const name = REQUIREMENTS.find((known) => known === what);
    if (name === undefined || (state !== "on" && state !== "off")) {
      throw new UsageError("require takes auth or tls, then on or off.");
    }
    const required = state === "on";
    const text = required
      ? `the cluster requires ${name}`
      : `the cluster no longer requires ${name}; to turn it off, restart each node with ${name === "auth" ? "--no-require-auth or --allow-anonymous" : "--allow-plain"}`;
    return async ({ client }) => {
      await client.setRequirement(name, required);
      return textReply(true, text, { requirement: name, required });
    };
  },
};
