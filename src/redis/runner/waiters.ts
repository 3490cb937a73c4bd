/**
 * The blocked clients of all nodes that wait for keys which this node leads.
 *
 * This table only decides when to wake a client, whose node then repeats the command. So the table is not
 * replicated, a needless wake-up is harmless, and no element is ever taken for a client that has left
 * (`docs/internals/decisions/data-types.md#blocking-commands`).
 *
 * A waiter is either a consumer, which takes what it waits for (BLPOP), or a reader, which does not (XREAD).
 * A write wakes all readers for which a key has entries, and as many consumers as it has elements for. Their
 * commands may return in any order, so each waits for those of the earlier consumers (`turnOf`). If a client
 * leaves during that wait, its command must not run (`withdraws`).
 *
 * A command whose keys belong to several groups runs at the coordinator. That command has one waiter for each
 * key, at the key's leader (`follow`).
 *
 * A pipeline such as `RPUSH q x`, `DEL q` must leave `x` to a waiter. The runner ends it before the `DEL`
 * (`watchSupplies`), and reserves the key. Writes of a reserved key wait for its woken clients (`holdOf`).
 * Only the clients that blocked before the pipeline arrived count. Otherwise, workers that block again
 * between its parts would make it pay a commit for each element.
 */
import type { Ticket } from "../../../protocol/client/call-codec.ts";
import type { KeyWait } from "../../../protocol/client/participant-requests.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import type { CollectionType } from "../../data/collection-header.ts";
import type { AppliedKeys, Hold } from "../../data/command-runner.ts";
import { compareIds, MAX_ID, MIN_ID, type StreamId } from "../../data/stream/id.ts";
import { Stream } from "../../data/stream/stream.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Clock, Timer } from "../../env/env.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { type Consumer, popConsumer, type Supply, WAIT_RENEWAL_MS, type Wait } from "../blocking.ts";
import { GROUP_QUEUE, groupConsumer } from "../commands/stream-reads.ts";
import { HeldWrites } from "./held-writes.ts";
import { type QueuedWaiter, WaiterQueue } from "./waiter-queue.ts";

export interface WaitersDependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  /**
   * Tells the node of a blocked client to repeat the client's command. The outcome is `gone` if the client
   * has stopped waiting, and `unreachable` if the node may not have received the message. The node responds
   * only when the repeated command has ended or its client has left.
   */
  wake(ticket: Ticket, done: (outcome: "waking" | "gone" | "unreachable") => void): void;
}

interface Waiter extends QueuedWaiter {
  readonly id: string;
  readonly keyspace: KeyspaceId | undefined;
  readonly consumer: Consumer | undefined;
  readonly supply: Supply | undefined;
  readonly keys: readonly WaitedKey[];
  /** A consumer's queue at each of its keys. A reader has none. */
  readonly queues: readonly Queue[];
  /** When the command last found nothing. So a client that loses each race ends a pipeline only once. */
  readonly blockedMs: number;
  readonly expiresMs: number;
  /**
   * A waiter is `late` if it was woken but has not repeated its command in time. The waiters behind it then
   * go first.
   */
  state: "waiting" | "woken" | "late" | "removed";
  wokenBy: Queue | undefined;
  /** Makes a woken waiter late. */
  lateTimer: Timer | undefined;
  /** Holds the repeated command, if it has arrived before its turn. */
  early: HeldWrites | undefined;
  /** Whether the client may have left since `early` began to hold its command. */
  isWithdrawn: boolean;
}

type Queue = WaiterQueue<Waiter>;

interface WaitedKey {
  readonly name: string;
  readonly key: Uint8Array;
  /** In the order of their `blockedMs`, each with the id after which it reads. */
  readonly readers: Map<Waiter, StreamId>;
  /** The consumers of the key, by `Consumer.queue`. */
  readonly queues: Map<string, Queue>;
  reservedUntilMs: number;
  /** The key is reserved for the clients that had blocked by this time. */
  blockedByMs: number;
}

/** If a woken client has not repeated its command after this long, the next client in line is woken. */
const LATE_AFTER_MS = 100;
/**
 * The same for a client whose repeated command waits for the disk or for its turn. The limit is needed
 * because the command is dropped without notice if it times out, or if its client leaves.
 */
const PARKED_LATE_AFTER_MS = 1_000;
const WAKE_AGAIN_MS = 200;
/** The rest of a pipeline is expected within this time, which includes the commit of its first part. */
const RESERVED_MS = 1_000;
/**
 * While a client is blocked, its node sends the command again periodically, and once more at the timeout. If
 * the command is overdue by this long, the client is assumed to be gone, and its waiter is removed.
 */
const GRACE_MS = 5_000;

export class Waiters {
  readonly #deps: WaitersDependencies;
  readonly #byId = new Map<string, Waiter>();
  readonly #byKey = new Map<string, WaitedKey>();
  /**
   * The keys of a woken client that is now repeating its command, such as BLPOP. If the command leaves
   * elements in these keys, `executed` wakes the next clients in line.
   */
  #released: WaitedKey[] = [];
  readonly #held: HeldWrites;
  /** The latest `reservedUntilMs` of all keys. */
  #reservedUntilMs = 0;
  #lastOrder = 0;
  #wokenConsumers = 0;
  #isSweepScheduled = false;

  constructor(deps: WaitersDependencies) {
    this.#deps = deps;
    this.#held = new HeldWrites(deps.clock);
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  get hasReservedKeys(): boolean {
    return !this.isEmpty && this.#deps.clock.nowMs() < this.#reservedUntilMs;
  }

  get hasTurns(): boolean {
    return this.#wokenConsumers > 1;
  }

  /** Returns a function that tells whether any key has since lost elements for which a client waits. */
  watchSupplies(transaction: Transaction, keys: readonly Uint8Array[], blockedByMs: number): () => boolean {
    const checks: (() => boolean)[] = [];
    for (const waited of this.#waitedAmong(transaction.keyspace, keys)) {
      const reader = earliestReaderOf(waited, blockedByMs);
      for (const { supply } of [...(reader ? [reader] : []), ...firstConsumersOf(waited, blockedByMs)]) {
        const before = supply?.(transaction, waited.key) ?? 0;
        if (before > 0) checks.push(() => supply!(transaction, waited.key) < before);
      }
    }
    return () => checks.some((hasShrunk) => hasShrunk());
  }

  reserve(keyspace: KeyspaceId | undefined, keys: readonly Uint8Array[], blockedByMs: number): void {
    for (const waited of this.#waitedAmong(keyspace, keys)) {
      this.#reservedUntilMs = this.#deps.clock.nowMs() + RESERVED_MS;
      waited.reservedUntilMs = this.#reservedUntilMs;
      waited.blockedByMs = Math.max(waited.blockedByMs, blockedByMs);
    }
  }

  holdOf(keyspace: KeyspaceId | undefined, keys: readonly Uint8Array[]): Hold | undefined {
    const nowMs = this.#deps.clock.nowMs();
    const reserved = [...this.#waitedAmong(keyspace, keys)].filter(
      (waited) => nowMs < waited.reservedUntilMs,
    );
    const hasWoken = (): boolean => reserved.some(hasWokenWaiter);
    return hasWoken() ? this.#held.holdWhile(hasWoken) : undefined;
  }

  turnOf(user: string | undefined, ticket: Ticket): Hold | undefined {
    // While the cluster needs no login, waiters are registered without their user.
    const waiter = this.#byId.get(idOf(user, ticket)) ?? this.#byId.get(idOf(undefined, ticket));
    if (waiter?.ticket.order !== ticket.order || !isEarly(waiter)) return undefined;
    this.#expectWithin(waiter, PARKED_LATE_AFTER_MS);
    waiter.early ??= new HeldWrites(this.#deps.clock);
    return waiter.early.holdWhile(() => isEarly(waiter));
  }

  #waitedAmong(keyspace: KeyspaceId | undefined, keys: readonly Uint8Array[]): ReadonlySet<WaitedKey> {
    const found = new Set<WaitedKey>();
    for (const key of keys) {
      const waited = this.#byKey.get(nameOf(keyspace, key));
      if (waited !== undefined) found.add(waited);
    }
    return found;
  }

  /**
   * Returns a blocking command's place in line: a number that grows with the log time `nowMs`. A command that
   * is sent again carries its number in `ticket`, and so keeps its place even if the leader changes.
   */
  orderOf(ticket: Ticket, nowMs: number): number {
    this.#lastOrder = Math.max(this.#lastOrder + 1, nowMs * 1000);
    return ticket.order || this.#lastOrder;
  }

  /** Registers a blocked command. `ticket.order` must be the result of `orderOf`. */
  add(user: string | undefined, ticket: Ticket, keyspace: KeyspaceId | undefined, wait: Wait): void {
    this.#add(idOf(user, ticket), ticket, keyspace, wait, false);
  }

  /**
   * Updates the waiter on one key of a blocking command that spans several groups, after the coordinator has
   * run the command. Removes the old waiter, and adds a new waiter if the command still blocks.
   */
  follow({ user, ticket, keyspace, key, wait }: KeyWait): void {
    const id = `${idOf(user, ticket)} ${nameOf(keyspace, key)}`;
    const earlier = this.#byId.get(id);
    if (earlier !== undefined) this.#remove(earlier);
    if (wait !== undefined) {
      const consumer = wait.queue && consumerOf(nameOfBytes(wait.queue));
      const onKey = { keys: [key], timeoutMs: wait.timeoutMs, ...(consumer && { consumer }) };
      this.#add(id, ticket, keyspace, onKey, true);
    }
    if (earlier?.consumer !== undefined) this.#released.push(...earlier.keys);
  }

  #add(
    id: string,
    ticket: Ticket,
    keyspace: KeyspaceId | undefined,
    wait: Wait,
    isCoordinated: boolean,
  ): void {
    const { consumer, timeoutMs, count = 1 } = wait;
    const keys = [...new Set(wait.keys.map((key) => this.#waitedKey(keyspace, key)))];
    const blockedMs = this.#deps.clock.nowMs();
    const waiter: Waiter = {
      id,
      ticket,
      keyspace,
      consumer,
      supply: (consumer ?? wait).supply,
      count,
      isCoordinated,
      keys,
      queues: consumer === undefined ? [] : keys.map((waited) => queueOf(waited, consumer)),
      blockedMs,
      expiresMs: blockedMs + Math.min(timeoutMs || WAIT_RENEWAL_MS, WAIT_RENEWAL_MS) + GRACE_MS,
      state: "waiting",
      wokenBy: undefined,
      lateTimer: undefined,
      early: undefined,
      isWithdrawn: false,
    };
    this.#byId.set(waiter.id, waiter);
    if (consumer === undefined)
      for (const { key, readers } of keys) readers.set(waiter, wait.starts?.get(nameOfBytes(key)) ?? MIN_ID);
    for (const queue of waiter.queues) queue.add(waiter);
    this.#scheduleSweep();
  }

  /** Whether a repeated command must not run, because its client may have left. If so, removes its waiter. */
  withdraws(user: string | undefined, ticket: Ticket): boolean {
    const waiter = this.#byId.get(idOf(user, ticket));
    if (!waiter?.isWithdrawn) return false;
    this.#abandon(waiter);
    return true;
  }

  /** Keeps a woken client's place in line while its repeated command waits for the disk. */
  parked(user: string | undefined, ticket: Ticket): void {
    const waiter = this.#byId.get(idOf(user, ticket));
    if (waiter?.state === "woken") this.#expectWithin(waiter, PARKED_LATE_AFTER_MS);
  }

  /**
   * Removes the waiter of a client whose blocking command has run again. If the command still blocks, call
   * `add` afterwards.
   */
  returned(user: string | undefined, ticket: Ticket, transaction: Transaction): void {
    const waiter = this.#byId.get(idOf(user, ticket));
    if (waiter === undefined) return;
    const isSameWait = waiter.ticket.order === ticket.order && waiter.keyspace === transaction.keyspace;
    if (!isSameWait) this.#abandon(waiter);
    else {
      this.#remove(waiter);
      if (waiter.consumer !== undefined) this.#released = [...waiter.keys];
      else this.#held.review();
    }
  }

  /**
   * Wakes the clients, such as those in BLPOP, for which a write has added elements. Waking them before the
   * write is committed is safe, because their repeated commands come after the write in the log.
   */
  executed(transaction: Transaction, mutations: readonly Mutation[]): void {
    this.#wakeReady(transaction, mutations);
    this.#held.review();
  }

  #wakeReady(transaction: Transaction, mutations: readonly Mutation[]): void {
    const released = this.#released;
    if (released.length > 0) this.#released = [];
    if (this.isEmpty) return;
    const { scope } = transaction;
    for (const { key, queues } of new Set([...released, ...this.#changedBy(mutations)])) {
      if (!scope.holds(scope.shardOf(key))) continue;
      for (const queue of queues.values()) {
        queue.available = queue.first?.consumer?.available(transaction, key) ?? 0;
        this.#wakeDue(queue);
      }
    }
    for (const { kind, keyspace } of mutations) if (kind === "clear") this.#wakeConsumersOf(keyspace);
  }

  /** Wakes the readers of the streams that a committed transaction has taken beyond their ids. */
  committed(mutations: readonly Mutation[], keys: AppliedKeys): void {
    if (this.isEmpty) return;
    const seen = new Set<WaitedKey>();
    for (const mutation of mutations) {
      // These have just written the key, so its lookup needs no disk.
      if (mutation.kind !== "put" && mutation.kind !== "splice") continue;
      const { shard, keyspace, key } = mutation;
      const waited = this.#byKey.get(nameOf(keyspace, key));
      if (waited === undefined || waited.readers.size === 0 || seen.has(waited)) continue;
      seen.add(waited);
      const entry = keys.get(shard, keyspace, key);
      const lastId = (entry && Stream.lastIdOf(entry)) ?? MIN_ID;
      for (const [reader, start] of waited.readers) if (compareIds(start, lastId) < 0) this.#wake(reader);
    }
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

  #wakeDue(queue: Queue): void {
    for (let next = queue.nextDue(); next !== undefined; next = queue.nextDue()) {
      next.wokenBy = queue;
      this.#wake(next);
    }
  }

  #wake(waiter: Waiter): void {
    if (waiter.state !== "waiting") return;
    waiter.state = "woken";
    if (waiter.consumer !== undefined) this.#wokenConsumers++;
    for (const queue of waiter.queues) queue.markWoken(waiter);
    this.#expectWithin(waiter, LATE_AFTER_MS);
    this.#send(waiter);
  }

  #expectWithin(waiter: Waiter, delayMs: number): void {
    waiter.lateTimer?.cancel();
    waiter.lateTimer = this.#deps.clock.timer(delayMs, () => this.#markLate(waiter));
  }

  #send(waiter: Waiter): void {
    const { clock } = this.#deps;
    this.#deps.wake(waiter.ticket, (outcome) => {
      if (outcome === "waking") return;
      waiter.isWithdrawn = waiter.early !== undefined;
      // A late or removed waiter wakes the next one, whose client may be gone too. The timers keep a long
      // series of such clients from becoming a deep recursion.
      if (waiter.isWithdrawn) clock.timer(0, () => this.#markLate(waiter));
      else if (outcome === "gone") clock.timer(0, () => this.#isListed(waiter) && this.#abandon(waiter));
      else {
        clock.timer(0, () => this.#markLate(waiter));
        clock.timer(WAKE_AGAIN_MS, () => this.#isListed(waiter) && this.#send(waiter));
      }
    });
  }

  /**
   * Stops waiting for a woken client that may never repeat its command. Offers its elements to the next
   * clients in line.
   */
  #markLate(waiter: Waiter): void {
    if (waiter.state !== "woken") return;
    for (const queue of waiter.queues) queue.markLate(waiter);
    this.#endTurn(waiter, "late");
    for (const queue of waiter.queues) this.#wakeDue(queue);
    this.#held.review();
  }

  /** Releases the commands that have waited for this waiter. Its queues must be up to date. */
  #endTurn(waiter: Waiter, state: "late" | "removed"): void {
    if (waiter.state === "woken" && waiter.consumer !== undefined) this.#wokenConsumers--;
    waiter.state = state;
    waiter.early?.review();
    for (const { firstWoken } of waiter.queues) firstWoken?.early?.review();
  }

  #abandon(waiter: Waiter): void {
    this.#markLate(waiter);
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
        queue.remove(waiter);
        if (queue.isEmpty) queues.delete(consumer.queue);
      }
      if (readers.size + queues.size === 0) this.#byKey.delete(name);
    }
    this.#endTurn(waiter, "removed");
  }

  #waitedKey(keyspace: KeyspaceId | undefined, key: Uint8Array): WaitedKey {
    const name = nameOf(keyspace, key);
    if (!this.#byKey.has(name))
      this.#byKey.set(name, {
        name,
        key: new Uint8Array(key),
        readers: new Map(),
        queues: new Map(),
        reservedUntilMs: 0,
        blockedByMs: 0,
      });
    return this.#byKey.get(name)!;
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

/** Whether an earlier consumer of one of the waiter's keys has yet to repeat its command. */
function isEarly(waiter: Waiter): boolean {
  return waiter.state === "woken" && waiter.queues.some(({ firstWoken }) => firstWoken !== waiter);
}

function queueOf({ queues }: WaitedKey, { queue }: Consumer): Queue {
  if (!queues.has(queue)) queues.set(queue, new WaiterQueue());
  return queues.get(queue)!;
}

/**
 * The first consumer of each queue, apart from the late ones. Omits those that blocked after `blockedByMs`.
 */
function firstConsumersOf({ queues }: WaitedKey, blockedByMs: number): readonly Waiter[] {
  return [...queues.values()].flatMap(({ first }) => (first && first.blockedMs <= blockedByMs ? first : []));
}

/** Likewise, the reader with the smallest id, which gets every entry that another one gets. */
function earliestReaderOf({ readers }: WaitedKey, blockedByMs: number): Waiter | undefined {
  let earliest: Waiter | undefined;
  let smallest = MAX_ID;
  for (const [reader, start] of readers) {
    if (reader.blockedMs > blockedByMs) break;
    if (reader.state === "late" || reader.supply === undefined || compareIds(start, smallest) >= 0) continue;
    earliest = reader;
    smallest = start;
  }
  return earliest;
}

/** Whether a client for which the key is reserved has yet to repeat its command. */
function hasWokenWaiter(waited: WaitedKey): boolean {
  const { readers, blockedByMs } = waited;
  const reader = readers.keys().find(({ state }) => state === "woken");
  if (reader !== undefined && reader.blockedMs <= blockedByMs) return true;
  return firstConsumersOf(waited, blockedByMs).some(({ state }) => state === "woken");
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
