import { decodeResult } from "../../../../protocol/client/call-codec.ts";
import type { RequestHandler } from "../../../../protocol/client/request-handler.ts";
import type { KeyspaceId } from "../../../../protocol/ids.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { Settlement } from "../../../data/receipts.ts";
import type { Clock } from "../../../env/env.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { settleStep } from "../../../redis/commands/settle-step.ts";
import { callWith } from "../connection/requests.ts";

export interface SettlementsDependencies {
  readonly clock: Pick<Clock, "timer" | "endOfTurn">;
  /** Must not need a user: a receipt is settled even if its user was deleted or has lost a permission. */
  readonly handler: Pick<RequestHandler, "execute">;
  /** Differs among nodes, and after each start of a node. */
  readonly runId: string;
}

/** Names a receipt. `key` is the popped key, or another one of its shard. */
export interface ReceiptName {
  readonly id: string;
  readonly keyspace: KeyspaceId | undefined;
  readonly key: Uint8Array;
}

/** The settlements of one key. Each key has its own requests, so that a locked key delays no other. */
interface KeyQueue extends Omit<ReceiptName, "id"> {
  readonly name: string;
  readonly steps: Arguments[];
}

const RETRY_MS = 100;
/** Even with the longest keys, this many steps fit into one request. */
const STEPS_MAX = 128;
const PREFIX_DIGITS = 16;

/**
 * Issues the ids of receipts, and tells the leaders what has become of the replies
 * (`docs/internals/decisions/redelivery.md`). Settling is idempotent, so a request is repeated until it
 * succeeds.
 */
export class Settlements {
  /** Called when the last pending settlement has been committed. */
  onIdle: (() => void) | undefined;
  readonly #deps: SettlementsDependencies;
  readonly #prefix: string;
  /** Each of these queues has one request scheduled or in flight. */
  readonly #queues = new Map<string, KeyQueue>();
  #issued = 0;

  constructor(deps: SettlementsDependencies) {
    this.#deps = deps;
    this.#prefix = deps.runId.slice(0, PREFIX_DIGITS);
  }

  get isIdle(): boolean {
    return this.#queues.size === 0;
  }

  nextId(): string {
    return this.#prefix + (this.#issued++).toString(36);
  }

  settle({ id, keyspace, key }: ReceiptName, settlement: Settlement): void {
    const name = `${keyspace} ${nameOfBytes(key)}`;
    const step = settleStep(key, id, settlement);
    const known = this.#queues.get(name);
    if (known !== undefined) {
      known.steps.push(step);
      return;
    }
    const queue = { name, keyspace, key, steps: [step] };
    this.#queues.set(name, queue);
    this.#deps.clock.endOfTurn(() => this.#send(queue));
  }

  /** Gives up the pending settlements, because the node has stopped. Their receipts will time out. */
  stop(): void {
    this.#queues.clear();
  }

  #send(queue: KeyQueue): void {
    const { name, keyspace, key, steps } = queue;
    if (!this.#queues.has(name)) return;
    const call = callWith(key, steps.slice(0, STEPS_MAX));
    const reply = (_id: number, response: ClientResponse): void => this.#received(queue, response);
    this.#deps.handler.execute(
      keyspace === undefined ? call : { ...call, keyspace },
      { reply },
      0,
      "forward",
    );
  }

  #received(queue: KeyQueue, response: ClientResponse): void {
    const { clock } = this.#deps;
    if (response.kind === "value") queue.steps.splice(0, decodeResult(response.value!).replies.length);
    // The receipts of a dropped keyspace are gone too.
    else if (response.kind === "error" && response.error === "NO_KEYSPACE") queue.steps.length = 0;
    else {
      clock.timer(RETRY_MS, () => this.#send(queue));
      return;
    }
    if (queue.steps.length > 0) clock.endOfTurn(() => this.#send(queue));
    else if (this.#queues.delete(queue.name) && this.isIdle) this.onIdle?.();
  }
}
