/** The nodes of the demo and the actions on them. The prompt and the web page both use this controller. */

import { type Client, type ClientOptions, FlotillaError } from "../client/client.ts";
import type { Clock } from "../env/env.ts";
import { pause } from "../migration/job.ts";
import { damageLargestTable, followRepair } from "./damage.ts";
import type { DemoEvent, DemoState } from "./demo-state.ts";
import { Load } from "./load.ts";
import { type NodeAction, type NodeLauncher, Refusal, SupervisedNode } from "./supervised-node.ts";

const NODES_MAX = 7;
const EVENTS_MAX = 50;
/** Longer than an election, and short enough for a button. */
const ANSWER_MS_MAX = 2500;
const POLL_MS = 20;

export interface ControllerParts {
  readonly clock: Clock;
  /** The nodes that bootstrap the cluster. */
  readonly founders: readonly NodeLauncher[];
  /** Prepares a node that joins through the addresses `seeds`. */
  prepareJoin(seeds: readonly string[], token: string): NodeLauncher;
  connect(options: ClientOptions): Promise<Client>;
}

/** Actions throw `Refusal`, and return as soon as they have begun. */
export class Controller {
  readonly #parts: ControllerParts;
  readonly #load: Load;
  readonly #events: DemoEvent[] = [];
  readonly #nodes: SupervisedNode[];
  /** The node that `damage` has not seen intact again. Restarting two at once could cost the majority. */
  #damaged: SupervisedNode | undefined;
  #isClosed = false;

  constructor(parts: ControllerParts) {
    this.#parts = parts;
    this.#load = new Load({
      clock: parts.clock,
      connect: () => parts.connect({ addresses: this.addresses }),
      report: (text) => this.#report(text),
    });
    this.#nodes = parts.founders.map((launcher) => this.#supervise(launcher));
  }

  get state(): DemoState {
    const nodes = this.nodes.map(({ id, address, pid, state }) => ({ id, address, pid, state }));
    return { nodes, canAdd: nodes.length < NODES_MAX, load: this.#load.state, events: [...this.#events] };
  }

  get nodes(): readonly SupervisedNode[] {
    return this.#nodes.filter((node) => !node.isRemoved);
  }

  /** The addresses of the running nodes, or of all nodes if none runs. */
  get addresses(): readonly string[] {
    const running = this.#running();
    return (running.length > 0 ? running : this.#nodes).map(({ address }) => address);
  }

  /** Starts the cluster. Rejects with `Refusal` if a node ends before all shards have leaders. */
  async bootstrap(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.bootstrap()));
  }

  /** `name` is the id of a node, or `leader`. */
  async act(action: NodeAction, name: string): Promise<void> {
    const id = name === "leader" ? await this.#leader() : name;
    const node = this.nodes.find((candidate) => candidate.id === id);
    if (node === undefined) {
      const known = this.nodes.map((other) => other.id).join(", ");
      throw new Refusal(`there is no node ${name}, only ${known}`, "unknownNode");
    }
    if (action === "damage") this.#damage(node);
    else node[action]();
  }

  async addNode(): Promise<void> {
    this.#requireRoom();
    // A cluster with users admits a node only with a token. Creating one also proves that there is a
    // majority.
    const token = await this.#ask("cannot add a node", (client) => client.createToken());
    this.#requireRoom();
    const node = this.#supervise(this.#parts.prepareJoin(this.addresses, token));
    this.#nodes.push(node);
    node.join();
  }

  startLoad(): void {
    if (this.#load.state.isRunning) throw new Refusal("the load is already running");
    this.#report("Started the load.");
    this.#load.start();
  }

  stopLoad(): void {
    if (!this.#load.state.isRunning) throw new Refusal("the load is not running");
    this.#report("Stopped the load.");
    this.#load.stop();
  }

  /**
   * Waits until no node is starting, stopping or damaged and the load has reported its results, or for
   * `timeoutMs`.
   */
  async settle(timeoutMs: number): Promise<void> {
    const { clock } = this.#parts;
    const deadlineMs = clock.nowMs() + timeoutMs;
    while (clock.nowMs() < deadlineMs) {
      const isChanging =
        this.#damaged !== undefined ||
        this.nodes.some(({ state }) => state === "starting" || state === "stopping");
      // Without a majority, the load has no results until the user starts a node.
      const hasMajority = this.#running().length > this.nodes.length / 2;
      if (!isChanging && (this.#load.isSettled || !hasMajority)) return;
      await pause(clock, POLL_MS);
    }
  }

  /** Kills all nodes: their data is about to be deleted, and a paused node would not stop gracefully. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#load.close();
    await Promise.all(this.#nodes.map((node) => node.dispose()));
  }

  #damage(node: SupervisedNode): void {
    node.require("damage", ["running"]);
    if (this.#damaged !== undefined)
      throw new Refusal(`${this.#damaged.id} is already damaged; wait for its repair`);
    this.#damaged = node;
    this.#damageAndFollow(node)
      .catch((error: Error) => this.#report(`Cannot follow the repair of ${node.id}: ${error.message}`))
      .finally(() => {
        this.#damaged = undefined;
      });
  }

  async #damageAndFollow(node: SupervisedNode): Promise<void> {
    let table = damageLargestTable(node);
    if (table === undefined) {
      this.#report(`${node.id} has no table to damage yet. A restart makes it write one.`);
      await node.restart();
      node.require("damage", ["running"]);
      table = damageLargestTable(node);
    }
    this.#report(`Overwrote a part of engine/${table} on ${node.id}, and started a scrub.`);
    using client = await this.#parts.connect({ addresses: this.addresses, requestTimeoutMs: ANSWER_MS_MAX });
    await followRepair(client, node, this.#parts.clock, (text) => this.#report(text));
  }

  #supervise(launcher: NodeLauncher): SupervisedNode {
    return new SupervisedNode(launcher, {
      nowMs: () => this.#parts.clock.nowMs(),
      report: (text) => this.#report(text),
      onFault: (done) => void this.#load.noteFault(done),
    });
  }

  #running(): readonly SupervisedNode[] {
    return this.#nodes.filter(({ state }) => state === "running");
  }

  #requireRoom(): void {
    if (this.#isClosed) throw new Refusal("the demo is ending");
    if (this.nodes.length >= NODES_MAX) throw new Refusal(`the demo runs at most ${NODES_MAX} nodes`);
  }

  /** The running node that leads the most shards. Waits for an election in progress. */
  #leader(): Promise<string> {
    const { clock } = this.#parts;
    return this.#ask("cannot find the leader", async (client) => {
      for (const deadlineMs = clock.nowMs() + ANSWER_MS_MAX; clock.nowMs() < deadlineMs; ) {
        const { shards } = await client.topology();
        const [most] = this.#running()
          .map(({ id }) => ({ id, count: shards.filter(({ leader }) => leader === id).length }))
          .sort((a, b) => b.count - a.count);
        if (most !== undefined && most.count > 0) return most.id;
        await pause(clock, POLL_MS);
      }
      throw new Refusal("no running node is a leader; start or resume a majority of the nodes");
    });
  }

  async #ask<T>(failure: string, question: (client: Client) => Promise<T>): Promise<T> {
    if (this.#running().length === 0) throw new Refusal(`${failure}: no node is running`);
    let client: Client | undefined;
    try {
      client = await this.#parts.connect({ addresses: this.addresses, requestTimeoutMs: ANSWER_MS_MAX });
      return await question(client);
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      const reason = error.retryable
        ? "no majority of the nodes answers; start or resume a node"
        : `${error.message} (the demo acts as the user default)`;
      throw new Refusal(`${failure}: ${reason}`);
    } finally {
      client?.close();
    }
  }

  #report(text: string): void {
    const id = (this.#events.at(-1)?.id ?? 0) + 1;
    this.#events.push({ id, atMs: this.#parts.clock.wallMs(), text });
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
  }
}
