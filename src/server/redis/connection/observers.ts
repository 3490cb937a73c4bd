/**
 * The table of the features that must see or delay every command. They do so on the ordinary path, so each of
 * them closes the fast path while it is in use. A new feature of this kind needs a row here. The type
 * `Observer` then demands a case for it in `fast-path.test.ts`, which tries every short read.
 *
 * The rows are statements, because a loop over functions would add 7% to the CPU time of a pipelined GET.
 */
import type { Client } from "./client.ts";

export type Observer = NonNullable<ReturnType<typeof observerOf>>;

/** Returns a feature that must see the client's next command, if there is one. */
export function observerOf(client: Client) {
  const { server } = client;
  if (client.transaction !== undefined) return "MULTI";
  if (client.isSubscribed) return "a subscription";
  if (client.tracker !== undefined) return "CLIENT TRACKING";
  if (client.isNoTouch) return "CLIENT NO-TOUCH";
  if (client.lacksDatabase) return "a refused SELECT";
  if (client.identity.caller === undefined) return "a missing login";
  if (server.monitors.areWatching) return "MONITOR";
  if (server.pause.isActive) return "CLIENT PAUSE";
  if (server.keyEvents.wantsMisses) return "the event keymiss";
  if (server.memory.isShort) return "a shortage of memory";
  return undefined;
}
