/** Publishes Sentinel's events to the subscribers of this node. */
import type { TopologyNode } from "../../../../protocol/messages.ts";
import type { Clock } from "../../../env/env.ts";
import { parseAddress } from "../../../lib/address.ts";
import { nameOfBytes, utf8 } from "../../../lib/bytes.ts";
import type { ReceiverFilter, Subscriber, Subscriptions } from "../pubsub/subscriptions.ts";
import { masterFor } from "./master-for.ts";
import { type SentinelView, seenBy } from "./sentinel-view.ts";

/**
 * How long a new master must last before `+switch-master` names it. The clients of a killed master reconnect
 * by themselves meanwhile. ioredis closes for good if the event arrives while it is asking for the master.
 */
const SWITCH_DELAY_MS = 1_000;
/**
 * The shortest time between two reviews of the pending switches. Each question brings a view, and after a
 * failover, thousands of clients ask while as many switches are pending.
 */
const REVIEW_MS = 10;
/** The maximum number of names from clients for which events are published. */
const ASKED_NAMES_MAX = 64;
/** The fields of an event are separated by spaces. */
const NAME_IN_EVENTS = /^[!-~]{1,128}$/;
const SWITCH_MASTER = utf8("+switch-master");
/** The events on which client libraries act. node-redis subscribes to `switch-master` and to `[-+]sdown`. */
const EVENT =
  /^(switch-master|([+-]|\[-\+\])(switch-master|reset-master|[so]down|sentinel|slave|(slave|replica)-reconf-done|convert-to-slave|role-change|elected-leader|failover-end|reboot))$/;
const EVENT_BYTES_MAX = 24;
const EVENT_INITIALS = utf8("+-[s");

/** Whether a channel or pattern stands for events of Sentinel. */
export function namesSentinelEvents(name: Uint8Array): boolean {
  return name.length <= EVENT_BYTES_MAX && EVENT_INITIALS.includes(name[0]!) && EVENT.test(nameOfBytes(name));
}

interface PendingSwitch {
  readonly from: TopologyNode;
  dueMs: number;
}

export class SentinelEvents {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #subscriptions: Subscriptions;
  readonly #listedNames: readonly string[];
  /** The most recently used one is last. */
  readonly #askedNames = new Set<string>();
  #available: readonly TopologyNode[] | undefined;
  /** The last masters, also during an election. There is only one unless clients are spread. */
  #masters: readonly TopologyNode[] = [];
  /**
   * The earlier masters of each subscriber since its last `+switch-master`. A client stays on its substitute
   * when a lost node returns, so the current answer does not tell which node it uses.
   */
  readonly #mayUse = new WeakMap<Subscriber, readonly TopologyNode[]>();
  readonly #switches = new Map<Subscriber, PendingSwitch>();
  #reviewedMs = Number.NEGATIVE_INFINITY;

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
    this.#available = undefined;
    this.#masters = [];
    this.#switches.clear();
  }

  /** Publishes what has changed since the last view. */
  observe(view: SentinelView): void {
    const { master, available, members } = view;
    const isSpread = view.masters !== undefined;
    const named = view.masters ?? (master === undefined ? [] : [master]);
    const before = this.#available;
    const last = this.#masters;
    const current = named.length > 0 ? named : last;
    this.#available = available;
    this.#masters = current;
    if (before === undefined || current.length === 0 || (isSpread && last.length === 0)) return;
    const old = last.length > 0 ? last : current;
    const hasChanged = current.length !== last.length || !current.every((node) => includes(last, node));
    this.#publishNodes("+sdown", without(before, available), old);
    // node-redis asks again after each of these events. If clients are spread, that would make it leave a
    // working node for one that has returned.
    if (!isSpread) {
      this.#publishNodes("-sdown", without(available, before), current);
      // Sentinel does the same after a failover, and node-redis learns of a new master only this way.
      if (hasChanged) this.#publishNodes("+slave", without(members, current), current);
    }
    if (hasChanged) this.#planSwitches(old, last.length === 0);
    this.#publishSwitches(named, view);
  }

  /**
   * Plans `+switch-master` for the subscribers that may be using a node that is no master any more. Later
   * subscribers have been told the new master. `isFirst`: this node knew no master before, so it cannot tell
   * which node a subscriber uses.
   */
  #planSwitches(old: readonly TopologyNode[], isFirst: boolean): void {
    const dueMs = this.#clock.nowMs() + SWITCH_DELAY_MS;
    for (const subscriber of this.#subscriptions.allSubscribersOf(SWITCH_MASTER)) {
      const previous = masterOf(subscriber, old);
      const earlier = this.#mayUse.get(subscriber) ?? [];
      const used = includes(earlier, previous) ? earlier : [...earlier, previous];
      this.#mayUse.set(subscriber, used);
      const lost = isFirst ? previous : used.find((node) => !includes(this.#masters, node));
      const pending = this.#switches.get(subscriber);
      // Changes of other nodes must not postpone the event.
      if (lost === undefined || (pending !== undefined && includes(this.#masters, previous))) continue;
      this.#switches.set(subscriber, { from: pending?.from ?? lost, dueMs });
    }
  }

  #publishSwitches(masters: readonly TopologyNode[], view: SentinelView): void {
    const nowMs = this.#clock.nowMs();
    if (this.#switches.size === 0 || nowMs - this.#reviewedMs < REVIEW_MS) return;
    this.#reviewedMs = nowMs;
    const doubted = masters.filter(({ id }) => view.doubted?.has(id));
    const moves = new Map<Subscriber, string>();
    for (const [subscriber, pending] of this.#switches) {
      // The delay begins when the subscriber's questions are answered.
      if (masters.length === 0 || (doubted.length > 0 && doubted.includes(masterOf(subscriber, masters))))
        pending.dueMs = nowMs + SWITCH_DELAY_MS;
      if (nowMs < pending.dueMs) continue;
      this.#switches.delete(subscriber);
      // Spread clients may stay on a node that has returned meanwhile.
      const used = this.#mayUse.get(subscriber)!;
      const from = view.masters === undefined ? pending.from : used.find((node) => !includes(masters, node));
      if (from === undefined) continue;
      this.#mayUse.delete(subscriber);
      const nodes = [from, masterOf(subscriber, masters)];
      moves.set(
        subscriber,
        nodes.map((node) => hostAndPort(seenBy(node, subscriber.externalAddresses))).join(" "),
      );
    }
    for (const move of new Set(moves.values())) {
      this.#publish(
        SWITCH_MASTER,
        (name) => `${name} ${move}`,
        (subscriber) => moves.get(subscriber) === move,
      );
    }
  }

  /** Describes each node to each subscriber as its master, or as a replica of its master. */
  #publishNodes(event: string, nodes: readonly TopologyNode[], masters: readonly TopologyNode[]): void {
    if (nodes.length === 0) return;
    const channel = utf8(event);
    const subscribers = this.#subscriptions.allSubscribersOf(channel);
    for (const [external, all] of Map.groupBy(subscribers, (each) => each.externalAddresses)) {
      for (const [master, clients] of Map.groupBy(all, (each) => masterOf(each, masters))) {
        const receivers = new Set(clients);
        for (const node of nodes) {
          const content = (name: string): string =>
            describe(name, seenBy(node, external), seenBy(master, external));
          this.#publish(channel, content, (subscriber) => receivers.has(subscriber));
        }
      }
    }
  }

  #publish(channel: Uint8Array, content: (name: string) => string, mayReceive: ReceiverFilter): void {
    for (const name of new Set([...this.#listedNames, ...this.#askedNames]))
      this.#subscriptions.publish("channels", channel, utf8(content(name)), mayReceive);
  }
}

/** `masters` must not be empty. */
function masterOf({ identity }: Subscriber, masters: readonly TopologyNode[]): TopologyNode {
  return masterFor(masters, identity.client)!;
}

/** Clients know a master only by its address. */
function includes(nodes: readonly TopologyNode[], node: TopologyNode): boolean {
  return nodes.some(({ address }) => address === node.address);
}

function without(nodes: readonly TopologyNode[], others: readonly TopologyNode[]): readonly TopologyNode[] {
  const ids = new Set(others.map(({ id }) => id));
  return nodes.filter(({ id }) => !ids.has(id));
}

function describe(name: string, node: TopologyNode, master: TopologyNode): string {
  return node.id === master.id
    ? `master ${name} ${hostAndPort(node)}`
    : `slave ${node.address} ${hostAndPort(node)} @ ${name} ${hostAndPort(master)}`;
}

function hostAndPort({ address }: TopologyNode): string {
  const { host, port } = parseAddress(address)!;
  return `${host} ${port}`;
}
