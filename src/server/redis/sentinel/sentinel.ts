/**
 * The Sentinel role of a node: it names a master to clients, and publishes Sentinel's events to its own
 * subscribers.
 */
import type { Clock } from "../../../env/env.ts";
import type { ClusterMap } from "../cluster/cluster-map.ts";
import type { Subscriptions } from "../pubsub/subscriptions.ts";
import { SentinelEvents } from "./sentinel-events.ts";
import { type NodeHealth, type SentinelView, sentinelView } from "./sentinel-view.ts";

export interface SentinelOptions extends NodeHealth {
  /** The master names that SENTINEL MASTERS lists. */
  readonly names: readonly string[];
}

interface SentinelServer {
  readonly clock: Pick<Clock, "nowMs">;
  readonly cluster: Pick<ClusterMap, "topology">;
  readonly subscriptions: Subscriptions;
}

/**
 * How long a question waits for the end of an election, or of the node's start. Some clients fail at once if
 * no master is named.
 */
const ELECTION_WAIT_MS = 3_000;

export class Sentinel {
  readonly names: readonly string[];
  readonly #health: NodeHealth;
  readonly #server: SentinelServer;
  readonly #events: SentinelEvents;
  readonly #checkedClients = new WeakSet<object>();
  readonly #startedMs: number;
  #wasAsked = false;
  #questions: { readonly deadlineMs: number; readonly answer: (view: SentinelView) => void }[] = [];

  constructor(server: SentinelServer, { names, ...health }: SentinelOptions) {
    this.#server = server;
    this.names = names;
    this.#events = new SentinelEvents(server.clock, server.subscriptions, names);
    this.#health = health;
    this.#startedMs = server.clock.nowMs();
  }

  /**
   * Calls `answer` with the current view, or later if a master is expected soon. `name`: the master name in
   * the question, or empty.
   */
  ask(name: string, answer: (view: SentinelView) => void): void {
    this.#wasAsked = true;
    this.#events.addName(name);
    const view = this.#observe();
    if (!this.#expectsMaster(view)) answer(view);
    else this.#questions.push({ deadlineMs: this.#server.clock.nowMs() + ELECTION_WAIT_MS, answer });
  }

  /**
   * Whether an INFO without arguments is the ready check of ioredis, which must not see a role. It drops a
   * connection whose role differs from the one that it asked Sentinel for, and the node cannot know which one
   * that was.
   */
  isReadyCheck(client: { readonly libraryName: string }): boolean {
    if (!client.libraryName.startsWith("ioredis") || this.#checkedClients.has(client)) return false;
    this.#checkedClients.add(client);
    return true;
  }

  /** Publishes changes and answers waiting questions. The server calls it several times a second. */
  sweep(): void {
    // Without Sentinel clients, a subscriber to all channels gets no events that a Redis server would not
    // send.
    if (!this.#wasAsked && !this.#events.haveSubscribers) {
      this.#events.reset();
      return;
    }
    const view = this.#observe();
    const nowMs = this.#server.clock.nowMs();
    const questions = this.#questions;
    this.#questions = [];
    for (const question of questions) {
      if (this.#expectsMaster(view) && nowMs < question.deadlineMs) this.#questions.push(question);
      else question.answer(view);
    }
  }

  /** A node that has just started is not connected to the others yet. */
  #expectsMaster({ master, isElecting }: SentinelView): boolean {
    return (
      isElecting || (master === undefined && this.#server.clock.nowMs() < this.#startedMs + ELECTION_WAIT_MS)
    );
  }

  #observe(): SentinelView {
    const view = sentinelView(this.#server.cluster.topology(), this.#health);
    this.#events.observe(view);
    return view;
  }
}
