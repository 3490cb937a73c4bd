/** Checks the Pub/Sub messages that subscribers have received. A subscriber may miss any message. */
import { Anomaly, type ListTransaction } from "../serializability/history.ts";

export interface Delivery {
  /** The subscriber's connection. */
  readonly subscriber: string;
  readonly message: string;
}

const SKIPPED = "an earlier command of this connection has failed";

/**
 * Throws an `Anomaly` if a subscriber has received the messages of a connection twice or out of order, or a
 * message that must not be published.
 */
export function assertMessageOrder(
  history: readonly ListTransaction[],
  deliveries: readonly Delivery[],
): void {
  const dependents = dependentsIn(history);
  const positions = new Map(history.map(({ message }, at) => [message, at]));
  const received = new Map<string, number[]>();
  for (const { subscriber, message } of deliveries) {
    const at = positions.get(message);
    if (at === undefined) throw new Anomaly(`${subscriber} received ${message}, which was never sent`);
    const sent = history[at]!;
    if (isRefused(sent)) throw new Anomaly(`${subscriber} received a refused message`, sent);
    if (dependents.has(sent))
      throw new Anomaly(`${subscriber} received a message that was queued behind a failed command`, sent);
    const name = `${subscriber} ${sent.connection}`;
    const before = received.get(name) ?? [];
    if (before.includes(at)) throw new Anomaly(`${subscriber} received a message twice`, sent);
    const overtaker = before.find((other) => other > at);
    if (overtaker !== undefined)
      throw new Anomaly(`${subscriber} received messages in reverse order`, sent, history[overtaker]!);
    received.set(name, [...before, at]);
  }
}

/** PUBLISH gets TRYAGAIN if one node is overloaded, although the other nodes deliver the message. */
function isRefused({ outcome, form, error }: ListTransaction): boolean {
  return outcome === "aborted" && !(form === "PUBLISH" && error!.startsWith("TRYAGAIN"));
}

/**
 * Returns the PUBLISH commands that were certainly queued when an earlier command failed. A client cannot see
 * what the node had read by then, except that a skipped command, and so all commands before it, were queued.
 */
function dependentsIn(history: readonly ListTransaction[]): ReadonlySet<ListTransaction> {
  const dependents = new Set<ListTransaction>();
  const skipping = new Set<string>();
  for (const transaction of history.toReversed()) {
    const { connection, form, error } = transaction;
    if (error?.includes(SKIPPED)) skipping.add(connection);
    else if (error !== undefined) skipping.delete(connection);
    else if (form === "PUBLISH" && skipping.has(connection)) dependents.add(transaction);
  }
  return dependents;
}
