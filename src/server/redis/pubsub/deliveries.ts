import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { RedisClients } from "../../../../protocol/messages.ts";
import { WORK } from "../../../time/kinds.ts";
import type { TimeBudget } from "../../../time/time-budget.ts";
import type { Subscriptions } from "./subscriptions.ts";

/**
 * Passes messages to this node's subscribers, in the order of their arrival and within the time budget. The
 * response tells the number of receivers, and comes only after the delivery. That slows the publishers down,
 * and their nodes thereby bound this queue (`publisher.ts`).
 */
export class Deliveries {
  readonly #subscriptions: Subscriptions;
  readonly #time: TimeBudget;

  constructor(subscriptions: Subscriptions, time: TimeBudget) {
    this.#subscriptions = subscriptions;
    this.#time = time;
  }

  get hasWaiting(): boolean {
    return this.#time.waiting(WORK.messages) > 0;
  }

  /** `request` has the subject `publish` or `publishToShard`. */
  add(request: RedisClients, sink: ReplySink, requestId: number): void {
    const time = this.#time;
    const deliver = (): void => {
      const topic = request.subject === "publish" ? "channels" : "shardChannels";
      const count = this.#subscriptions.publish(topic, request.name, request.content);
      sink.reply(requestId, { kind: "integer", value: BigInt(count) });
    };
    if (!this.hasWaiting && time.hasTime(WORK.messages)) time.run(WORK.messages, deliver);
    else
      time.defer(WORK.messages, (waitedMs) => {
        time.recordWait(waitedMs);
        deliver();
      });
  }
}
