/**
 * The Sentinel role of a node: it names a master to clients, and publishes Sentinel's events to its own
 * subscribers. A small cluster names one leader to all clients (`sentinel-view.ts`). A large one spreads
 * them over its nodes (`spread.ts`) by their addresses (`master-for.ts`).
 */
import type { NodeId } from "../../../../protocol/ids.ts";
import type { Clock } from "../../../env/env.ts";
import type { ClusterMap } from "../cluster/cluster-map.ts";
import type { Subscriptions } from "../pubsub/subscriptions.ts";
import { masterFor } from "./master-for.ts";
import { SentinelEvents } from "./sentinel-events.ts";
import { type NodeHealth, type SentinelView, sentinelView, viewFor } from "./sentinel-view.ts";
import { Spread, type SpreadOptions } from "./spread.ts";

export interface SentinelOptions extends NodeHealth {
  /** The master names that SENTINEL MASTERS lists. */
  readonly names: readonly string[];
  /** Without it, all clients get the same master. */
  readonly spread?: SpreadOptions;
}

interface Question {
  readonly remote: string;
  readonly deadlineMs: number;
  readonly answer: (view: SentinelView) => void;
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
  readonly health: NodeHealth;
  readonly #spreadOptions: SpreadOptions | undefined;
  readonly #server: SentinelServer;
  readonly #events: SentinelEvents;
  readonly #checkedClients = new WeakSet<object>();
  readonly #startedMs: number;
  #wasAsked = false;
  #questions: Question[] = [];
  /** Set while clients are spread. */
  #spread: Spread | undefined;

  constructor(server: SentinelServer, { names, spread, ...health }: SentinelOptions) {
    this.#server = server;
    this.names = names;
    this.#events = new SentinelEvents(server.clock, server.subscriptions, names);
    this.health = health;
    this.#spreadOptions = spread;
    this.#startedMs = server.clock.nowMs();
  }

  /** Whether clients on different hosts get different masters. It does not depend on which nodes are up. */
  get isSpreading(): boolean {
    return this.#spreadOptions?.applies() === true;
  }

  /**
   * Calls `answer` with the current view of the client at `remote`, or later if its master is expected soon.
   * `name`: the master name in the question, or empty.
   */
  ask(name: string, remote: string, answer: (view: SentinelView) => void): void {
    this.#wasAsked = true;
    this.#events.addName(name);
    const view = viewFor(this.#observe(), remote);
    if (!this.#expectsMaster(view)) answer(view);
    else this.#questions.push({ remote, deadlineMs: this.#server.clock.nowMs() + ELECTION_WAIT_MS, answer });
  }

  /**
   * The master of the client at `remote` if clients are spread. Unlike `ask`, this method does not wait for a
   * node that may hang, but skips it.
   */
  spreadMasterOf(remote: string): NodeId | undefined {
    const view = this.#spreadView(this.health);
    return masterFor(view?.masters?.filter(({ id }) => !view.doubted?.has(id)) ?? [], remote)?.id;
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
      // Other nodes may be asked, and need this node's announcement. `isSilent` would cause frequent pings.
      this.#spreadView({ isUp: this.health.isUp, isSilent: () => false });
      return;
    }
    const common = this.#observe();
    const nowMs = this.#server.clock.nowMs();
    const questions = this.#questions;
    this.#questions = [];
    for (const question of questions) {
      const view = viewFor(common, question.remote);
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
    const view = this.#spreadView(this.health) ?? sentinelView(this.#server.cluster.topology(), this.health);
    this.#events.observe(view);
    return view;
  }

  #spreadView(health: NodeHealth): SentinelView | undefined {
    this.#spread = this.isSpreading ? (this.#spread ?? new Spread(this.#spreadOptions!)) : undefined;
    const topology = this.#spread && this.#server.cluster.topology();
    return topology && this.#spread?.observe(topology, health, this.#server.clock.nowMs());
  }
}
