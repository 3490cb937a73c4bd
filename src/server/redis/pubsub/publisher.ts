import type { PublishedMessage } from "../../../../protocol/client/call-codec.ts";
import type { ReplySink, RequestHandler } from "../../../../protocol/client/request-handler.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ErrorResponse, RedisClients } from "../../../../protocol/messages.ts";
import type { Clock, Log } from "../../../env/env.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { ClusterMap } from "../cluster/cluster-map.ts";
import type { Deliveries } from "./deliveries.ts";
import type { LostMessages } from "./lost-messages.ts";
import type { LostPublishers } from "./lost-publishers.ts";
import { PUBLISH_SUBJECTS } from "./subscriptions.ts";
import type { VacancyLeases } from "./vacancy-leases.ts";

export interface PublisherDependencies {
  /** Acts for the node itself, and not for a user. */
  readonly handler: RequestHandler;
  readonly cluster: Pick<ClusterMap, "self" | "topology">;
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Pick<Log, "warn" | "info">;
  readonly deliveries: Deliveries;
  readonly vacancies: VacancyLeases;
  readonly lostMessages: Pick<LostMessages, "add">;
  readonly lostPublishers: Pick<LostPublishers, "announceSteps">;
}

/** The deliveries that may be in flight to one node. They take that node about a tenth of a second. */
const DELIVERIES_MAX = 128 * 1024;
/**
 * Beyond this, messages wait on this node. One script can publish more of them than the connection to a peer
 * accepts.
 */
const SENT_DELIVERIES_MAX = 4 * DELIVERIES_MAX;
/** A message counts as at least this many deliveries, because its channel may have gained subscribers. */
const RECEIVERS_MIN = 64;
/** A long message counts as one more message for each so many bytes. */
const MESSAGE_BYTES = 4096;
/** The numbers of receivers are remembered for at most this many channels of a node. */
const CHANNELS_MAX = 1024;

/** The messages of one command, on their way to one node. */
interface Burst {
  readonly messages: readonly PublishedMessage[];
  /** Gets each response, with the index of its message as the request id. */
  readonly sink: ReplySink;
  sent: number;
}

/** The messages to one node. */
class Flow {
  /** Of the messages that were sent and have no response yet. */
  deliveries = 0;
  readonly #send: (message: PublishedMessage, sink: ReplySink, index: number) => void;
  /** The bursts that have unsent messages, numbered in the order of publishing. */
  readonly #unsent = new Map<number, Burst>();
  #first = 0;
  #isSending = false;
  /** The latest number of receivers of each channel that has more than `RECEIVERS_MIN`. */
  readonly receivers = new Map<string, number>();
  deliveredMs = Number.NEGATIVE_INFINITY;
  missed = 0;
  /** The value of `missed` when the node last got a message. */
  missedBefore = 0;

  constructor(send: (message: PublishedMessage, sink: ReplySink, index: number) => void) {
    this.#send = send;
  }

  add(messages: readonly PublishedMessage[], sink: ReplySink): void {
    if (messages.length === 1 && this.#unsent.size === 0 && this.deliveries < SENT_DELIVERIES_MAX)
      this.#send(messages[0]!, sink, 0);
    else {
      this.#unsent.set(this.#first + this.#unsent.size, { messages, sink, sent: 0 });
      this.sendWaiting();
    }
  }

  /** To be called after a response. A refusal may come at once, and call this again. */
  sendWaiting(): void {
    if (this.#isSending) return;
    this.#isSending = true;
    while (this.#unsent.size > 0 && this.deliveries < SENT_DELIVERIES_MAX) {
      const burst = this.#unsent.get(this.#first)!;
      const index = burst.sent++;
      if (burst.sent === burst.messages.length) this.#unsent.delete(this.#first++);
      this.#send(burst.messages[index]!, burst.sink, index);
    }
    this.#isSending = false;
  }
}

/**
 * Sends the messages of this node's clients to the subscribers on all nodes. A message has no timeout: its
 * publisher waits until each node has delivered it, or has lost its connection.
 *
 * The publisher also estimates the deliveries that each node has yet to make. While they are many, each
 * connection has only one message in flight. So the queue at a busy node stays short, and a client that
 * publishes rarely passes those that flood a channel.
 */
export class Publisher {
  readonly #deps: PublisherDependencies;
  readonly #flows = new Map<NodeId, Flow>();

  constructor(deps: PublisherDependencies) {
    this.#deps = deps;
  }

  /** Whether further messages should wait for those in flight. */
  get isCrowded(): boolean {
    for (const { deliveries } of this.#flows.values()) if (deliveries >= DELIVERIES_MAX) return true;
    return false;
  }

  /** For each node, the messages that it may have missed because it could not be reached. */
  get missed(): ReadonlyMap<NodeId, number> {
    return new Map([...this.#flows].map(([node, { missed }]) => [node, missed]));
  }

  /** The time since `node` last delivered a message. */
  silentMs(node: NodeId): number {
    return this.#deps.clock.nowMs() - this.#flowTo(node).deliveredMs;
  }

  /** This node, and the others that may have subscribers. */
  get nodes(): readonly NodeId[] {
    const { cluster, vacancies } = this.#deps;
    const nodes = [cluster.self];
    for (const { id } of cluster.topology()?.nodes ?? [])
      if (id !== cluster.self && vacancies.needsMessage(id)) nodes.push(id);
    return nodes;
  }

  /** `done` gets the number of receivers, or the error of a node that is overloaded. */
  publish(message: PublishedMessage, done: (count: number | ErrorResponse) => void): void {
    const { nodes } = this;
    let pending = nodes.length;
    let count = 0;
    let refusal: ErrorResponse | undefined;
    const sink: ReplySink = {
      reply: (_requestId, response) => {
        if (response.kind === "integer") count += Number(response.value);
        else if (response.kind === "error" && response.error === "OVERLOADED") refusal = response;
        if (--pending === 0) this.#deps.vacancies.afterRevocation(() => done(refusal ?? count));
      },
    };
    for (const node of nodes) this.#flowTo(node).add([message], sink);
  }

  /**
   * Sends the messages of a step, at least one, to `node`. `sink` gets each response, with the index of its
   * message as the request id. The messages that have to wait cost no time or memory yet, because one script
   * can publish millions.
   */
  sendTo(node: NodeId, messages: readonly PublishedMessage[], sink: ReplySink): void {
    this.#deps.lostPublishers.announceSteps(node);
    this.#flowTo(node).add(messages, sink);
  }

  #send(node: NodeId, message: PublishedMessage, sink: ReplySink, index: number): void {
    const { topic, channel: name, content } = message;
    const request: RedisClients = {
      kind: "redisClients",
      node,
      subject: PUBLISH_SUBJECTS[topic],
      name,
      content,
    };
    const flow = this.#flowTo(node);
    const { cluster, deliveries, handler, lostMessages } = this.#deps;
    const known = flow.receivers.size === 0 ? undefined : flow.receivers.get(nameOfBytes(name));
    const cost = (known ?? RECEIVERS_MIN) * Math.ceil((1 + content.length) / MESSAGE_BYTES);
    flow.deliveries += cost;
    const reply: ReplySink["reply"] = (_requestId, response) => {
      flow.deliveries -= cost;
      if (response.kind === "error") {
        lostMessages.add(node, message);
        this.#noteMiss(node, flow, response.message);
      } else if (response.kind === "integer") {
        this.#noteDelivery(node, flow);
        const count = Number(response.value);
        if (flow.receivers.size > CHANNELS_MAX) flow.receivers.clear();
        if (count > RECEIVERS_MIN) flow.receivers.set(nameOfBytes(name), count);
        else if (known !== undefined) flow.receivers.delete(nameOfBytes(name));
      }
      sink.reply(index, response);
      flow.sendWaiting();
    };
    if (node === cluster.self) deliveries.add(request, { reply }, 0);
    else handler.execute(request, { reply }, 0, "forward");
  }

  #flowTo(node: NodeId): Flow {
    let flow = this.#flows.get(node);
    if (flow === undefined) {
      flow = new Flow((message, sink, index) => this.#send(node, message, sink, index));
      this.#flows.set(node, flow);
    }
    return flow;
  }

  #noteMiss(node: NodeId, flow: Flow, reason: string): void {
    if (flow.missed++ > flow.missedBefore) return;
    this.#deps.log.warn("the subscribers of a node are missing published messages", { node, reason });
  }

  #noteDelivery(node: NodeId, flow: Flow): void {
    flow.deliveredMs = this.#deps.clock.nowMs();
    const missed = flow.missed - flow.missedBefore;
    if (missed === 0) return;
    flow.missedBefore = flow.missed;
    this.#deps.log.info("the subscribers of a node get published messages again", { node, missed });
  }
}
