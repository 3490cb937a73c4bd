/** What the nodes tell each other about their Redis clients: each node knows only its own. */

import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { ClientResponse, ClientsSubject } from "../../../../protocol/messages.ts";
import type { ServerContext } from "../context.ts";
import type { Subscriptions, Topic } from "../pubsub/subscriptions.ts";

/**
 * Sends a request to all other nodes that are up. `collect` gets each answer, borrowed during the call, and
 * `done` is called after the last one. Nodes that are lost meanwhile, or run a version whose clients can't
 * subscribe, answer with an error.
 */
export function askOtherNodes(
  { cluster, handler }: Pick<ServerContext, "cluster" | "handler">,
  subject: ClientsSubject,
  name: Uint8Array,
  content: Uint8Array,
  collect: (response: ClientResponse) => void,
  done: () => void,
): void {
  // One more than the requests, until all are sent: an answer may come at once.
  let missing = 1;
  const arrived = (): void => {
    missing--;
    if (missing === 0) done();
  };
  const sink: ReplySink = {
    reply: (_requestId, response) => {
      collect(response);
      arrived();
    },
  };
  for (const { id, isUp } of cluster.topology()?.nodes ?? []) {
    if (id === cluster.self || !isUp) continue;
    missing++;
    handler.execute({ kind: "redisClients", node: id, subject, name, content }, sink, 0, "forward");
  }
  arrived();
}

/** Tells another node which names match its pattern, and their numbers of subscribers. */
export function listSubscriptions(
  subscriptions: Subscriptions,
  topic: Topic,
  pattern: Uint8Array,
): ClientResponse {
  const writer = new ByteWriter();
  writer.beginArray();
  for (const [subscribed, count] of subscriptions.list(topic, pattern)) {
    writer.bytes(subscribed);
    writer.uint(count);
  }
  writer.endArray();
  return { kind: "value", value: writer.copy(), ageMs: 0 };
}

/**
 * Calls `visit` for each name in another node's list, and its number of subscribers. The names are borrowed.
 */
export function readCounts(response: ClientResponse, visit: (name: Uint8Array, count: number) => void): void {
  if (response.kind !== "value" || response.value === undefined) return;
  const reader = new CborReader(response.value);
  reader.arrayHeader();
  while (!reader.atBreak()) visit(reader.bytes(), reader.uint());
}
