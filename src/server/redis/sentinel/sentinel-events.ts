/** Publishes Sentinel's events to the subscribers of this node. */
import type { TopologyNode } from "../../../../protocol/messages.ts";
import type { Clock } from "../../../env/env.ts";
import { parseAddress } from "../../../lib/address.ts";
import { utf8 } from "../../../lib/bytes.ts";
import type { ReceiverFilter, Subscriber, Subscriptions } from "../pubsub/subscriptions.ts";
import type { SentinelView } from "./sentinel-view.ts";

/**
 * How long a new master must last before `+switch-master` names it. The clients of a killed master reconnect
 * by themselves meanwhile. ioredis closes for good if the event arrives while it is asking for the master.
 */
const SWITCH_DELAY_MS = 1_000;
/** The maximum number of names from clients for which events are published. */
const ASKED_NAMES_MAX = 64;
/** The fields of an event are separated by spaces. */
const NAME_IN_EVENTS = /^[!-~]{1,128}$/;
const SWITCH_MASTER = utf8("+switch-master");

interface PendingSwitch {
  readonly from: TopologyNode;
  /** The subscribers at the time of the change. Later ones have been told the new master. */
  readonly subscribers: ReadonlySet<Subscriber>;
  dueMs: number;
}

export class SentinelEvents {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #subscriptions: Subscriptions;
  readonly #listedNames: readonly string[];
  /** The most recently used one is last. */
  readonly #askedNames = new Set<string>();
  #available: readonly TopologyNode[] | undefined;
  /** The last master, also during an election. */
  #master: TopologyNode | undefined;
  #switch: PendingSwitch | undefined;

  constructor(clock: Pick<Clock, "nowMs">, subscriptions: Subscriptions, listedNames: readonly string[]) {
    this.#clock = clock;
    this.#subscriptions = subscriptions;
    this.#listedNames = listedNames;
  }

  get haveSubscribers(): boolean {
    return this.#subscriptions.subscribersOf(SWITCH_MASTER) !== undefined;
  }

  /** Some clients ignore events about other master names than their own. */
  addName(name: string): void {
    if (!NAME_IN_EVENTS.test(name)) return;
    this.#askedNames.delete(name);
    this.#askedNames.add(name);
    const [oldest] = this.#askedNames;
    if (this.#askedNames.size > ASKED_NAMES_MAX) this.#askedNames.delete(oldest!);
  }

  /** Forgets the last view, so that the next one causes no events. */
  reset(): void {
    this.#available = this.#master = this.#switch = undefined;
  }

  /** Publishes what has changed since the last view. */
  observe({ master, available, members }: SentinelView): void {
    const before = this.#available;
    const last = this.#master;
    const current = master ?? last;
    this.#available = available;
    this.#master = current;
    if (before === undefined || current === undefined) return;
    const old = last ?? current;
    for (const node of without(before, available)) this.#publishNode("+sdown", node, old);
    for (const node of without(available, before)) this.#publishNode("-sdown", node, current);
    if (current.address !== last?.address) {
      // Sentinel does the same after a failover, and node-redis learns of a new master only this way.
      for (const node of without(members, [current])) this.#publishNode("+slave", node, current);
      const subscribers = new Set(this.#subscriptions.subscribersOf(SWITCH_MASTER));
      const dueMs = this.#clock.nowMs() + SWITCH_DELAY_MS;
      this.#switch = { from: this.#switch?.from ?? old, subscribers, dueMs };
    }
    this.#publishSwitch(master);
  }

  #publishSwitch(master: TopologyNode | undefined): void {
    const pending = this.#switch;
    if (pending === undefined) return;
    const nowMs = this.#clock.nowMs();
    if (master === undefined) pending.dueMs = nowMs + SWITCH_DELAY_MS;
    if (master === undefined || nowMs < pending.dueMs) return;
    this.#switch = undefined;
    const byName = this.#subscriptions.subscribersOf(SWITCH_MASTER);
    this.#publish(
      SWITCH_MASTER,
      (name) => `${name} ${hostAndPort(pending.from)} ${hostAndPort(master)}`,
      (subscriber) => pending.subscribers.has(subscriber) || byName?.has(subscriber) !== true,
    );
  }

  #publishNode(channel: string, node: TopologyNode, master: TopologyNode): void {
    this.#publish(utf8(channel), (name) =>
      node.id === master.id
        ? `master ${name} ${hostAndPort(node)}`
        : `slave ${node.address} ${hostAndPort(node)} @ ${name} ${hostAndPort(master)}`,
    );
  }

  #publish(channel: Uint8Array, content: (name: string) => string, mayReceive?: ReceiverFilter): void {
    for (const name of new Set([...this.#listedNames, ...this.#askedNames]))
      this.#subscriptions.publish("channels", channel, utf8(content(name)), mayReceive);
  }
}

function without(nodes: readonly TopologyNode[], others: readonly TopologyNode[]): readonly TopologyNode[] {
  const ids = new Set(others.map(({ id }) => id));
  return nodes.filter(({ id }) => !ids.has(id));
}

function hostAndPort({ address }: TopologyNode): string {
  const { host, port } = parseAddress(address)!;
  return `${host} ${port}`;
}
