/**
 * The blocked clients of all nodes that wait for keys which this node leads.
 *
 * The table only decides when to wake a client, whose node then repeats the command. So it is not replicated,
 * a wrong wake-up is harmless, and no element is ever taken for a client that has left
 * (`docs/internals/decisions/blocking-commands.md`).
 *
 * A command whose keys belong to several groups runs at the coordinator. It has one waiter for each key, at
 * that key's leader (`follow`).
 */
import type { Ticket } from "../../../protocol/client/call-codec.ts";
import type { KeyWait } from "../../../protocol/client/participant-requests.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import type { CollectionType } from "../../data/collection-header.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Clock } from "../../env/env.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { type Consumer, popConsumer, WAIT_RENEWAL_MS, type Wait } from "../blocking.ts";
import { GROUP_QUEUE, groupConsumer } from "../commands/stream-reads.ts";

export interface WaitersDependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  /** Tells a client's node to repeat the command. `unreachable`: the node may not have got the message. */
  wake(ticket: Ticket, done: (outcome: "waking" | "gone" | "unreachable") => void): void;
}

interface Waiter {
  readonly id: string;
  readonly ticket: Ticket;
  readonly keyspace: KeyspaceId | undefined;
  readonly consumer: Consumer | undefined;
  readonly keys: readonly WaitedKey[];
  readonly expiresMs: number;
  /** `late`: it was woken and has not come back in time, so the waiters behind it go first. */
  state: "waiting" | "woken" | "late";
}

interface WaitedKey {
  readonly name: string;
  readonly key: Uint8Array;
  readonly readers: Set<Waiter>;
  /** The consumers by queue, each in the order of arrival. */
  readonly queues: Map<string, Waiter[]>;
}

/** A woken consumer keeps its turn for this long. */
const SLICE_MS = 100;
const WAKE_AGAIN_MS = 200;
/** A waiter is forgotten this long after it should have timed out or renewed its place. */
const GRACE_MS = 5_000;

export class Waiters {
  readonly #deps: WaitersDependencies;
  readonly #byId = new Map<string, Waiter>();
  readonly #byKey = new Map<string, WaitedKey>();
  /** The keys of the consumer whose command is being repeated. The next waiters may be served from them. */
  #released: WaitedKey[] = [];
  #lastOrder = 0;
  #isSweepScheduled = false;

  constructor(deps: WaitersDependencies) {
    this.#deps = deps;
  }

  /**
   * The place in the order of arrival of a command that blocks at the log time `nowMs`. A repeated one keeps
   * it, also at another leader.
   */
  orderOf(ticket: Ticket, nowMs: number): number {
    this.#lastOrder = Math.max(this.#lastOrder + 1, nowMs * 1000);
    return ticket.order || this.#lastOrder;
  }

  /** `ticket` has the result of `orderOf`. */
  add(user: string | undefined, ticket: Ticket, keyspace: KeyspaceId | undefined, wait: Wait): void {
    this.#add(idOf(user, ticket), ticket, keyspace, wait);
  }

  /** Does what `returned` and `add` do, for one key. */
  follow({ user, ticket, keyspace, key, wait }: KeyWait): void {
    const id = `${idOf(user, ticket)} ${nameOf(keyspace, key)}`;
    const earlier = this.#byId.get(id);
    if (earlier !== undefined) this.#remove(earlier);
    if (wait !== undefined) {
      const consumer = wait.queue && consumerOf(nameOfBytes(wait.queue));
      this.#add(id, ticket, keyspace, {
        keys: [key],
        timeoutMs: wait.timeoutMs,
        ...(consumer && { consumer }),
      });
    }
    if (earlier?.consumer !== undefined) this.#released.push(...earlier.keys);
  }

  #add(id: string, ticket: Ticket, keyspace: KeyspaceId | undefined, wait: Wait): void {
    const { consumer, timeoutMs } = wait;
    const { order } = ticket;
    const waiter: Waiter = {
      id,
      ticket,
      keyspace,
      consumer,
      keys: [...new Set(wait.keys.map((key) => this.#waitedKey(keyspace, key)))],
      expiresMs:
        this.#deps.clock.nowMs() + Math.min(timeoutMs || WAIT_RENEWAL_MS, WAIT_RENEWAL_MS) + GRACE_MS,
      state: "waiting",
    };
    this.#byId.set(waiter.id, waiter);
    for (const { readers, queues } of waiter.keys) {
      if (consumer === undefined) readers.add(waiter);
      else {
        const queue = queues.get(consumer.queue) ?? [];
        queue.splice(queue.findLastIndex((other) => other.ticket.order <= order) + 1, 0, waiter);
        queues.set(consumer.queue, queue);
      }
    }
    this.#scheduleSweep();
  }

  /** To be called before a client's blocking command is executed. Removes its earlier wait, if any. */
  returned(user: string | undefined, ticket: Ticket, transaction: Transaction): void {
    const waiter = this.#byId.get(idOf(user, ticket));
    if (waiter === undefined) return;
    const isSameWait = waiter.ticket.order === ticket.order && waiter.keyspace === transaction.keyspace;
    if (!isSameWait) this.#abandon(waiter);
    else {
      this.#remove(waiter);
      if (waiter.consumer !== undefined) this.#released = [...waiter.keys];
    }
  }

  /**
   * Wakes the consumers that a write has made ready. It is not committed yet, but their commands will follow
   * it in the log.
   */
  executed(transaction: Transaction, mutations: readonly Mutation[]): void {
    const released = this.#released;
    if (released.length > 0) this.#released = [];
    if (this.#byKey.size === 0) return;
    const { scope } = transaction;
    scope.confine(undefined);
    for (const { key, queues } of new Set([...released, ...this.#changedBy(mutations)])) {
      if (!scope.holds(scope.shardOf(key))) continue;
      for (const queue of queues.values()) {
        const next = nextOf(queue);
        if (next?.consumer?.isReady(transaction, key)) this.#wake(next);
      }
    }
    for (const { kind, keyspace } of mutations) if (kind === "clear") this.#wakeConsumersOf(keyspace);
  }

  /** Wakes the readers of the keys that a committed transaction has changed. */
  committed(mutations: readonly Mutation[]): void {
    if (this.#byKey.size === 0) return;
    for (const { readers } of this.#changedBy(mutations)) for (const reader of readers) this.#wake(reader);
  }

  #changedBy(mutations: readonly Mutation[]): readonly WaitedKey[] {
    const changed: WaitedKey[] = [];
    for (const mutation of mutations) {
      const waited = isKeyMutation(mutation) && this.#byKey.get(nameOf(mutation.keyspace, mutation.key));
      if (waited && waited !== changed.at(-1)) changed.push(waited);
    }
    return changed;
  }

  #wakeConsumersOf(keyspace: KeyspaceId | undefined): void {
    for (const waiter of this.#byId.values())
      if (waiter.keyspace === keyspace && waiter.consumer !== undefined) this.#wake(waiter);
  }

  #wake(waiter: Waiter): void {
    if (waiter.state !== "waiting") return;
    waiter.state = "woken";
    this.#send(waiter);
    if (waiter.consumer !== undefined) this.#deps.clock.timer(SLICE_MS, () => this.#endTurn(waiter));
  }

  #send(waiter: Waiter): void {
    const { clock } = this.#deps;
    this.#deps.wake(waiter.ticket, (outcome) => {
      if (outcome === "waking") return;
      // The timer keeps a long queue of departed clients from recursing.
      if (outcome === "gone") clock.timer(0, () => this.#isListed(waiter) && this.#abandon(waiter));
      else {
        clock.timer(0, () => this.#endTurn(waiter));
        clock.timer(WAKE_AGAIN_MS, () => this.#isListed(waiter) && this.#send(waiter));
      }
    });
  }

  /** Wakes the waiters behind a consumer that may never come back. */
  #endTurn(waiter: Waiter): void {
    if (waiter.state !== "woken" || waiter.consumer === undefined || !this.#isListed(waiter)) return;
    waiter.state = "late";
    for (const { queues } of waiter.keys) {
      const next = nextOf(queues.get(waiter.consumer.queue)!);
      if (next !== undefined) this.#wake(next);
    }
  }

  #abandon(waiter: Waiter): void {
    this.#endTurn(waiter);
    this.#remove(waiter);
  }

  #isListed(waiter: Waiter): boolean {
    return this.#byId.get(waiter.id) === waiter;
  }

  #remove(waiter: Waiter): void {
    const { id, consumer, keys } = waiter;
    this.#byId.delete(id);
    for (const { name, readers, queues } of keys) {
      if (consumer === undefined) readers.delete(waiter);
      else {
        const queue = queues.get(consumer.queue)!;
        queue.splice(queue.indexOf(waiter), 1);
        if (queue.length === 0) queues.delete(consumer.queue);
      }
      if (readers.size + queues.size === 0) this.#byKey.delete(name);
    }
  }

  #waitedKey(keyspace: KeyspaceId | undefined, key: Uint8Array): WaitedKey {
    const name = nameOf(keyspace, key);
    const waited = this.#byKey.get(name) ?? {
      name,
      key: new Uint8Array(key),
      readers: new Set(),
      queues: new Map(),
    };
    this.#byKey.set(name, waited);
    return waited;
  }

  #scheduleSweep(): void {
    if (this.#isSweepScheduled || this.#byId.size === 0) return;
    this.#isSweepScheduled = true;
    const { clock } = this.#deps;
    clock.timer(GRACE_MS, () => {
      this.#isSweepScheduled = false;
      const nowMs = clock.nowMs();
      for (const waiter of this.#byId.values()) if (waiter.expiresMs <= nowMs) this.#abandon(waiter);
      this.#scheduleSweep();
    });
  }
}

/** The consumer whose turn it is. Only one is woken at a time, so that they are served in order. */
function nextOf(queue: readonly Waiter[]): Waiter | undefined {
  const next = queue.find(({ state }) => state !== "late");
  return next?.state === "waiting" ? next : undefined;
}

function consumerOf(queue: string): Consumer {
  return queue.startsWith(GROUP_QUEUE) ? groupConsumer(queue) : popConsumer(queue as CollectionType);
}

function idOf(user: string | undefined, { node, client }: Ticket): string {
  return `${node} ${client} ${user}`;
}

function nameOf(keyspace: KeyspaceId | undefined, key: Uint8Array): string {
  return `${keyspace ?? 0} ${nameOfBytes(key)}`;
}
