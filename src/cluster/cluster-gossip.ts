import type { NodeId, ShardId, Term } from "../../protocol/ids.ts";
import type { GossipMessage, MemberState, NodeLoad } from "../../protocol/peer/gossip-messages.ts";
import type { GossipView } from "../../protocol/peer/gossip-view.ts";
import type { GossipNetwork } from "../../protocol/peer/peer-network.ts";
import type { Env, Timer } from "../env/env.ts";
import { Gossip } from "../gossip/gossip.ts";
import { DEFAULT_GOSSIP, type GossipOptions, scaledOptions } from "../gossip/options.ts";
import { DEFAULT_TIMING_OPTIONS, type NodeTimings } from "../settings/timings.ts";

export interface ClusterGossipDependencies {
  readonly env: Pick<Env, "clock" | "random" | "log">;
  readonly self: NodeId;
  readonly options: GossipOptions;
  readonly network: GossipNetwork;
  readonly isExcused?: (node: NodeId) => boolean;
  /** Measures the load of this node. Called twice a second. */
  readonly load: () => NodeLoad;
  /**
   * Calls `note` for each shard that this node leads. Called with each tick. A group that has just elected a
   * leader is not idle, so idle groups are included only twice a second.
   */
  readonly led: (note: (shard: ShardId, term: Term) => void, includesIdle: boolean) => void;
  readonly onFatal: (error: Error) => void;
}

const LOAD_MS = 500;

/** A longer election timeout slows down the failure detection in proportion. */
export function gossipOptions({ electionTicks, tickMs }: NodeTimings): GossipOptions {
  const factor = (electionTicks * tickMs) / DEFAULT_TIMING_OPTIONS.electionTimeoutMs;
  return factor <= 1 ? DEFAULT_GOSSIP : scaledOptions(DEFAULT_GOSSIP, factor);
}

/** Connects the pure gossip core to the clock, the network and the log. */
export class ClusterGossip {
  readonly #deps: ClusterGossipDependencies;
  readonly #gossip: Gossip;
  readonly #note = (shard: ShardId, term: Term) => this.#gossip.noteLeader(shard, term);
  #timer: Timer | undefined;
  #loadMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ClusterGossipDependencies) {
    const { env, self, options } = deps;
    this.#deps = deps;
    this.#gossip = new Gossip({
      self,
      random: env.random,
      options,
      nowMs: env.clock.nowMs(),
      isExcused: deps.isExcused,
      onChange: (node, state, before) => this.#log(node, state, before),
    });
  }

  /** What this node knows by gossip. Times are on the clock of `env.clock.nowMs`. */
  get view(): GossipView {
    return this.#gossip;
  }

  start(): void {
    this.#scheduleTick();
  }

  /** Announces that this node leaves, and stops. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#send(this.#gossip.leave(this.#nowMs));
  }

  /** `nodes` are the current members, this node included. */
  membersChanged(nodes: Iterable<NodeId>): void {
    this.#gossip.setMembers(nodes);
  }

  received(message: GossipMessage): void {
    this.#send(this.#gossip.receive(message, this.#nowMs));
  }

  /** See `Gossip.keepAlive`. */
  keepAlive(): void {
    this.#send(this.#gossip.keepAlive(this.#nowMs));
  }

  /** A connection to the node was opened or lost: gossip probes the node soon. */
  connectionChanged(node: NodeId): void {
    this.#gossip.probeSoon(node);
  }

  get #nowMs(): number {
    return this.#deps.env.clock.nowMs();
  }

  #scheduleTick(): void {
    const { env, options, onFatal } = this.#deps;
    this.#timer = env.clock.timer(options.tickMs, () => {
      this.#scheduleTick();
      try {
        this.#tick();
      } catch (error) {
        onFatal(error as Error);
      }
    });
  }

  #tick(): void {
    const nowMs = this.#nowMs;
    const isLoadDue = nowMs >= this.#loadMs + LOAD_MS;
    if (isLoadDue) {
      this.#loadMs = nowMs;
      this.#gossip.setLoad(this.#deps.load(), nowMs);
    }
    this.#deps.led(this.#note, isLoadDue);
    this.#send(this.#gossip.tick(nowMs));
  }

  #send(messages: readonly GossipMessage[]): void {
    for (const message of messages) this.#deps.network.gossip(message);
  }

  #log(node: NodeId, state: MemberState, before: MemberState): void {
    const { log } = this.#deps.env;
    if (state === "dead") log.warn("a node is down", { node });
    else if (state === "left") log.info("a node was stopped", { node });
    else if (state === "suspect") log.debug("a node does not respond", { node });
    else if (before !== "suspect") log.info("a node is up again", { node });
  }
}
