/**
 * Publishes the messages of a MULTI block, and puts their numbers of receivers into the reply of EXEC. The
 * leader that has executed the block could count only the subscribers of its own node.
 */
import {
  isMultiBlock,
  type MultiBlock,
  type PublishedMessage,
  type Step,
} from "../../../../protocol/client/call-codec.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { compareBytes, concatBytes, utf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import { itemsOfReply } from "../connection/reply-items.ts";
import { type RoundDependencies, Rounds } from "../sharing/rounds.ts";
import { PUBLISH_SUBJECTS, type Subscriptions } from "./subscriptions.ts";
import type { VacancyLeases } from "./vacancy-leases.ts";

/**
 * The share of the usual wait for other nodes. The block is committed already, so a client with a short
 * timeout must not give up and send it again.
 */
const WAIT_SHARE = 1 / 4;
const INTEGER = 0x3a;
const TOPICS = new Map([
  ["PUBLISH", "channels"],
  ["SPUBLISH", "shardChannels"],
]);

export class BlockPublisher {
  readonly #rounds: Rounds;
  readonly #subscriptions: Subscriptions;
  readonly #vacancies: VacancyLeases;

  constructor(deps: RoundDependencies, subscriptions: Subscriptions, vacancies: VacancyLeases) {
    this.#rounds = new Rounds({ ...deps, waitMs: WAIT_SHARE * deps.waitMs });
    this.#subscriptions = subscriptions;
    this.#vacancies = vacancies;
  }

  /** Whether the leader's reply to a step with messages may have counts that are too low. */
  needsCounts(step: Step): boolean {
    return isMultiBlock(step) && step.commands.some(topicOf) && this.#rounds.otherNodes().length > 0;
  }

  /** `messages` is not empty. `done` gets the corrected `reply`, at the end of a turn. */
  publish(
    block: MultiBlock,
    messages: readonly PublishedMessage[],
    reply: Uint8Array,
    done: (reply: Uint8Array) => void,
  ): void {
    const nodes = this.#rounds.liveNodes().filter(this.#vacancies.needsMessage);
    const counts: number[] = [];
    let missing = messages.length;
    for (const [i, { topic, channel, content }] of messages.entries()) {
      counts[i] = this.#subscriptions.publish(topic, channel, content);
      const collect = (response: ClientResponse): boolean => {
        if (response.kind === "integer") counts[i]! += Number(response.value);
        return false;
      };
      this.#rounds.run(nodes, { subject: PUBLISH_SUBJECTS[topic], name: channel, content }, collect, () => {
        if (--missing === 0) done(withCounts(block, messages, counts, reply));
      });
    }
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
