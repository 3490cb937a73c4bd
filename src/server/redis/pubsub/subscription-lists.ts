/** The subscriptions of a node's clients, as it reports them to another node for PUBSUB. */

import { ByteWriter, CborReader } from "../../../../protocol/cbor.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { Subscriptions, Topic } from "./subscriptions.ts";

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
