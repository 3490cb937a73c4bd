/** What the nodes tell each other about their Redis clients: each node knows only its own. */

import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import type { Channels } from "../../../../protocol/client/call-codec.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type {
  ClientResponse,
  ClientsSubject,
  ErrorResponse,
  RedisClients,
} from "../../../../protocol/messages.ts";
import type { ServerContext } from "../context.ts";
import { PUBLISH_SUBJECTS, type Subscriptions, type Topic } from "../pubsub/subscriptions.ts";

/**
 * Sends a request to all other nodes that are up. `collect` gets each answer, borrowed during the call, and
 * `done` is called after the last one. Nodes that are lost meanwhile, or run a version whose clients can't
 * subscribe, answer with an error. `includes` restricts the nodes.
 */
export function askOtherNodes(
  { cluster, handler }: Pick<ServerContext, "cluster" | "handler">,
  subject: ClientsSubject,
  name: Uint8Array,
  content: Uint8Array,
  collect: (response: ClientResponse) => void,
  done: () => void,
  includes?: (node: NodeId) => boolean,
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
    if (id === cluster.self || !isUp || includes?.(id) === false) continue;
    missing++;
    handler.execute({ kind: "redisClients", node: id, subject, name, content }, sink, 0, "forward");
  }
  arrived();
}

/**
 * Sends a message to the subscribers on all nodes. `done` gets their number, or the error of a node that is
 * overloaded.
 */
export function publishToAll(
  server: Pick<ServerContext, "cluster" | "handler" | "subscriptions" | "vacancies">,
  topic: Channels,
  channel: Uint8Array,
  content: Uint8Array,
  done: (count: number | ErrorResponse) => void,
): void {
  let count = server.subscriptions.publish(topic, channel, content);
  let refusal: ErrorResponse | undefined;
  const collect = (response: ClientResponse): void => {
    if (response.kind === "integer") count += Number(response.value);
    else if (response.kind === "error" && response.error === "OVERLOADED") refusal = response;
  };
  const finish = (): void => server.vacancies.afterRevocation(() => done(refusal ?? count));
  askOtherNodes(
    server,
    PUBLISH_SUBJECTS[topic],
    channel,
    content,
    collect,
    finish,
    server.vacancies.needsMessage,
  );
}

type SubscriptionSubject = "publish" | "publishToShard" | Topic;

/** Answers a request of another node about subscriptions. */
export function answerOtherNode(
  subscriptions: Subscriptions,
  subject: SubscriptionSubject,
  { name, content }: RedisClients,
): ClientResponse {
  switch (subject) {
    case "publish":
      return { kind: "integer", value: BigInt(subscriptions.publish("channels", name, content)) };
    case "publishToShard":
      return { kind: "integer", value: BigInt(subscriptions.publish("shardChannels", name, content)) };
    default: {
      const writer = new ByteWriter();
      writer.beginArray();
      for (const [subscribed, count] of subscriptions.list(subject, name)) {
        writer.bytes(subscribed);
        writer.uint(count);
      }
      writer.endArray();
      return { kind: "value", value: writer.copy(), ageMs: 0 };
    }
  }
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
