import type { Activity, ClientResponse } from "../../protocol/messages.ts";
import { utf8 } from "../lib/bytes.ts";
import { nodeBusiest } from "../server/activity/node-busiest.ts";
import type { Components } from "./components.ts";
import type { Services } from "./services.ts";

/** Returns this node's part of the console's charts or of its busiest keys. */
export function answerActivity(
  { access, env, history, server }: Services,
  keyspaces: Components["keyspaces"],
  { subject, user }: Activity,
): ClientResponse {
  const permissions = user === undefined ? undefined : access.permissionsOf(user);
  const answer =
    subject === "history"
      ? history.readings(env.clock.nowMs())
      : nodeBusiest(server.sampler.samples, permissions, (keyspace) => keyspaces.nameOf(keyspace));
  return { kind: "value", value: utf8(JSON.stringify(answer)), ageMs: 0 };
}
