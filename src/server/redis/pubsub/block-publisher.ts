/**
 * Publishes the messages of a MULTI block, and puts their numbers of receivers into the reply of EXEC. The
 * leader that has executed the block could count only the subscribers of its own node.
 *
 * While the nodes are behind with their deliveries, the reply of any script or block waits for its messages.
 * That slows its client down, as it does for PUBLISH.
 */
import {
  isMultiBlock,
  type MultiBlock,
  type PublishedMessage,
  type Step,
} from "../../../../protocol/client/call-codec.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { compareBytes, concatBytes, utf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import { itemsOfReply } from "../connection/reply-items.ts";
import { type RoundDependencies, Rounds } from "../sharing/rounds.ts";
import type { Deliveries } from "./deliveries.ts";
import type { Publisher } from "./publisher.ts";

/**
 * The share of the usual wait for a node that delivers nothing. The block is committed already, so a client
 * with a short timeout must not give up and send it again.
 */
const WAIT_SHARE = 1 / 4;
const INTEGER = 0x3a;
const TOPICS = new Map([
  ["PUBLISH", "channels"],
  ["SPUBLISH", "shardChannels"],
]);

export class BlockPublisher {
  readonly #waitMs: number;
  readonly #rounds: Rounds;
  readonly #publisher: Publisher;
  readonly #deliveries: Deliveries;

  constructor(deps: RoundDependencies, publisher: Publisher, deliveries: Deliveries) {
    this.#waitMs = WAIT_SHARE * deps.waitMs;
    this.#rounds = new Rounds({ ...deps, waitMs: this.#waitMs });
    this.#publisher = publisher;
    this.#deliveries = deliveries;
  }

  get #isBehind(): boolean {
    return this.#deliveries.hasWaiting || this.#publisher.isCrowded;
  }

  /** Whether the leader's reply to a step with messages must wait for their delivery. */
  holdsReply(step: Step): boolean {
    if (this.#isBehind) return true;
    return isMultiBlock(step) && step.commands.some(topicOf) && this.#rounds.otherNodes().length > 0;
  }

  /** `messages` is not empty. `done` gets `reply`, with the right counts if the step is a block. */
  publish(
    step: Step,
    messages: readonly PublishedMessage[],
    reply: Uint8Array,
    done: (reply: Uint8Array) => void,
  ): void {
    const { nodes } = this.#publisher;
    const isBehind = this.#isBehind;
    const isBusy = (node: NodeId): boolean => isBehind || this.#publisher.silentMs(node) < this.#waitMs;
    const counts = messages.map(() => 0);
    const send = (node: NodeId, answered: (isEnough: boolean) => void): void => {
      let missing = messages.length;
      const collect = (index: number, response: ClientResponse): void => {
        if (response.kind === "integer") counts[index]! += Number(response.value);
        if (--missing === 0) answered(false);
      };
      this.#publisher.sendTo(node, messages, { reply: collect });
    };
    const finish = (): void => done(isMultiBlock(step) ? withCounts(step, messages, counts, reply) : reply);
    this.#rounds.runWith(nodes, send, finish, isBusy);
  }
}

function withCounts(
  { commands }: MultiBlock,
  messages: readonly PublishedMessage[],
  counts: readonly number[],
  reply: Uint8Array,
): Uint8Array {
  let next = 0;
  const items = itemsOfReply(reply)?.map((item, i) => {
    const args = commands[i]!;
    if (item[0] !== INTEGER || topicOf(args) === undefined) return item;
    // The scripts of the block may have published messages in between.
    while (next < messages.length) {
      const { topic, channel } = messages[next++]!;
      if (topic === topicOf(args) && compareBytes(channel, args[1]!) === 0)
        return utf8(`:${counts[next - 1]}\r\n`);
    }
    return item;
  });
  return items === undefined ? reply : concatBytes([utf8(`*${items.length}\r\n`), ...items]);
}

function topicOf(args: Arguments): string | undefined {
  return TOPICS.get(optionName(args[0]!));
}
