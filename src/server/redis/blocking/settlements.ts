import type { RequestHandler } from "../../../../protocol/client/request-handler.ts";
import type { KeyspaceId } from "../../../../protocol/ids.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { Settlement } from "../../../data/transaction.ts";
import type { Clock, Timer } from "../../../env/env.ts";
import { nameOfBytes } from "../../../lib/bytes.ts";
import { settleStep } from "../../../redis/commands/settle-step.ts";
import { replyIn, requestOf } from "../connection/local-call.ts";

export interface SettlementsDependencies {
  readonly clock: Pick<Clock, "timer">;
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

/** The settlements of one request. Each key has its own requests, so that a locked key delays no other. */
interface Batch extends Omit<ReceiptName, "id"> {
  readonly settlement: Settlement;
  readonly ids: string[];
  /** The pauses after which the batch is sent again, although it has been committed. */
  repeatsMs: readonly number[];
}

/**
 * Settlements wait this long for a client's write, whose log entry they can share. With an entry and a sync
 * of their own, the clients' next pops would wait for that sync.
 */
const GATHER_MS = 5;
const RETRY_MS = 100;
/** See `abandonUnknown`. */
const REPEATS_MS = [1000, 2000, 4000, 8000];
/** Keeps the step of a batch short. */
const IDS_MAX = 1024;
const PREFIX_DIGITS = 16;

/**
 * Issues the ids of receipts, and tells the leaders what has become of the replies
 * (`docs/internals/decisions/data-types.md#redelivery`). Settling is idempotent, so a request is repeated
 * until it succeeds.
 *
 * No request waits for an earlier one. One commit can hold the pops of any number of clients, so settlements
 * would otherwise fall behind until their receipts time out.
 */
export class Settlements {
  /** Called when the last pending settlement has been committed. */
  onIdle: (() => void) | undefined;
  readonly #deps: SettlementsDependencies;
  readonly #prefix: string;
  /** The batches that are scheduled or in flight. */
  readonly #pending = new Set<Batch>();
  /** By settlement, keyspace and key: the batch that is being gathered. */
  readonly #unsent = new Map<string, Batch>();
  /** Set while any batch is being gathered. */
  #timer: Timer | undefined;
  #issued = 0;
  #isStopped = false;

  constructor(deps: SettlementsDependencies) {
    this.#deps = deps;
    this.#prefix = deps.runId.slice(0, PREFIX_DIGITS);
  }

  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  nextId(): string {
    return this.#prefix + (this.#issued++).toString(36);
  }

  settle(receipt: ReceiptName, settlement: Settlement): void {
    this.#gather(receipt, settlement);
  }

  /**
   * Abandons the receipt of a pop whose outcome is unknown. The pop may still be on its way, for example to a
   * coordinator behind a stalled link, and a settlement that overtakes the pop finds no receipt. So this one
   * is repeated for a while. The receipt of an even later pop times out.
   */
  abandonUnknown(receipt: ReceiptName): void {
    this.#gather(receipt, "abandoned").repeatsMs = REPEATS_MS;
  }

  #gather({ id, keyspace, key }: ReceiptName, settlement: Settlement): Batch {
    const name = `${settlement} ${keyspace} ${nameOfBytes(key)}`;
    const known = this.#unsent.get(name);
    if (known !== undefined && known.ids.length < IDS_MAX) {
      known.ids.push(id);
      return known;
    }
    if (known !== undefined) this.#send(known);
    const batch = { keyspace, key, settlement, ids: [id], repeatsMs: [] };
    this.#pending.add(batch);
    this.#unsent.set(name, batch);
    this.#timer ??= this.#deps.clock.timer(GATHER_MS, () => this.flush());
    return batch;
  }

  /** Sends the gathered settlements. Call it when a client's write is sent. */
  flush(): void {
    if (this.#timer === undefined) return;
    this.#timer.cancel();
    this.#timer = undefined;
    const batches = [...this.#unsent.values()];
    this.#unsent.clear();
    for (const batch of batches) this.#send(batch);
  }

  /** Gives up the pending settlements, because the node has stopped. Their receipts will time out. */
  stop(): void {
    this.#isStopped = true;
    this.#pending.clear();
  }

  #send(batch: Batch): void {
    const { keyspace, key, settlement, ids } = batch;
    if (!this.#pending.has(batch)) return;
    const call = requestOf(key, settleStep(key, settlement, ids));
    const reply = (_id: number, response: ClientResponse): void => this.#received(batch, response);
    this.#deps.handler.execute(
      keyspace === undefined ? call : { ...call, keyspace },
      { reply },
      0,
      "forward",
    );
  }

  #received(batch: Batch, response: ClientResponse): void {
    // The receipts of a dropped keyspace are gone too.
    const isDone =
      response.kind === "error" ? response.error === "NO_KEYSPACE" : typeof replyIn(response) !== "string";
    if (!isDone) this.#deps.clock.timer(RETRY_MS, () => this.#send(batch));
    else if (this.#pending.delete(batch)) {
      this.#scheduleRepeat(batch);
      if (this.isIdle) this.onIdle?.();
    }
  }

  /** The batch is not pending during the pause, so a stopping node does not wait for it. */
  #scheduleRepeat(batch: Batch): void {
    const [pauseMs, ...later] = batch.repeatsMs;
    if (pauseMs === undefined) return;
    batch.repeatsMs = later;
    this.#deps.clock.timer(pauseMs, () => {
      if (!this.#isStopped) this.#pending.add(batch);
      this.#send(batch);
    });
  }
}
