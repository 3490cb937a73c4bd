import type { NodeId } from "../../../protocol/ids.ts";
import type { Log } from "../../env/env.ts";
import type { Offer } from "./initial-layout.ts";

export interface BootstrapDependencies {
  readonly self: NodeId;
  /** This node included. Empty for a node that joins a cluster. */
  readonly initialMembers: readonly NodeId[];
  /** The state that was saved when this node ran last. */
  readonly state: BootstrapState;
  readonly log: Pick<Log, "info">;
  /** Saves the state durably. Returns `false` if the disk is full. */
  readonly write: (state: BootstrapState) => boolean;
}

/** What an initial member must remember if it restarts before the cluster is bootstrapped. */
export interface BootstrapState {
  /** The incarnations of the other initial members that this node has admitted. */
  readonly incarnations: Readonly<Record<string, string>>;
  /**
   * From their last hellos: after a restart, a leader must bootstrap the cluster even if a member is down.
   * Missing before 0.3.0.
   */
  readonly offers?: Readonly<Record<string, Offer>> | undefined;
  /** Every other initial member has recorded the incarnation of this node. */
  readonly isRecordedByAll: boolean;
}

export const NOTHING_RECORDED: BootstrapState = { incarnations: {}, isRecordedByAll: false };

/**
 * Protects a new cluster until its system group has agreed on the data directory of each node.
 *
 * An initial member may lose its disk in this phase and return with an empty one under the same name. It has
 * then forgotten its votes and the entries that it acknowledged. Two nodes that never met its old self can't
 * tell it from a new node. They could form a majority with it, and lose an acknowledged entry.
 *
 * So an initial member neither votes nor acknowledges entries before every other one has durably recorded its
 * incarnation. If it returns with an empty disk after that, at least one other member that kept its disk
 * refuses it.
 */
export class Bootstrap {
  readonly #deps: BootstrapDependencies;
  readonly #others: readonly NodeId[];
  /** The nodes that have recorded and admitted this node since its start. */
  readonly #recordedBy = new Set<NodeId>();
  #state: BootstrapState;
  #loggedMissing = "";

  constructor(deps: BootstrapDependencies) {
    this.#deps = deps;
    this.#others = deps.initialMembers.filter((node) => node !== deps.self);
    this.#state = deps.state;
  }

  /** Whether this node may vote and acknowledge entries. */
  get mayTakePart(): boolean {
    return this.#others.length === 0 || this.#state.isRecordedByAll;
  }

  /** The initial members that have not recorded this node yet. */
  get missing(): readonly NodeId[] {
    return this.mayTakePart ? [] : this.#others.filter((node) => !this.#recordedBy.has(node));
  }

  /** The recorded incarnations of the other initial members. */
  get incarnations(): Readonly<Record<string, string>> {
    return this.#state.incarnations;
  }

  offerOf(node: NodeId): Offer | undefined {
    return this.#state.offers?.[node];
  }

  /**
   * Records the first incarnation of an initial member, and its latest offer. Returns `false` if the
   * incarnation cannot be saved.
   */
  record(node: NodeId, incarnation: string, offer: Offer): boolean {
    if (!this.#others.includes(node) || Bun.deepEquals(this.offerOf(node), offer)) return true;
    const state = {
      ...this.#state,
      incarnations: { [node]: incarnation, ...this.incarnations },
      offers: { ...this.#state.offers, [node]: offer },
    };
    if (!this.#deps.write(state) && this.incarnations[node] === undefined) return false;
    this.#state = state;
    return true;
  }

  /** `node` has admitted this one, so it has recorded its incarnation. */
  wasAdmittedBy(node: NodeId): void {
    if (this.mayTakePart) return;
    this.#recordedBy.add(node);
    this.#saveIfComplete();
  }

  /**
   * To be called regularly until `mayTakePart`. Repeats a save that a full disk has refused, and logs the
   * missing members once for each set.
   */
  maintain(): void {
    this.#saveIfComplete();
    const { missing } = this;
    if (missing.length === 0 || missing.join() === this.#loggedMissing) return;
    this.#loggedMissing = missing.join();
    this.#deps.log.info("waiting for all initial members before the cluster is bootstrapped", { missing });
  }

  #saveIfComplete(): void {
    if (this.mayTakePart || this.missing.length > 0) return;
    const state = { ...this.#state, isRecordedByAll: true };
    if (this.#deps.write(state)) this.#state = state;
  }
}
