/**
 * A cluster reduced to which nodes are up and which replicas they hold. It carries out the driver's plan step
 * by step, as the groups' leaders would, with random delays and failures. After each step it checks that
 * limits were kept and that no change lost a majority.
 */
import { expect } from "bun:test";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { FailureDomains } from "../../../src/placement/failure-domains.ts";
import {
  afterMove,
  isMoving,
  joiningNodesOf,
  type MoveLimits,
  neededMoves,
  nextMoves,
  type PlacementView,
  type PlanNode,
} from "../../../src/placement/plan.ts";
import { planRequest, type ReplicaAction } from "../../../src/placement/replica-requests.ts";
import { replicaShares, shareOf } from "../../../src/placement/shares.ts";

export type ClusterEvent =
  | { readonly kind: "join"; readonly zone: number; readonly host: number }
  | { readonly kind: "drain" | "remove" | "kill" | "restart"; readonly node: number }
  | { readonly kind: "replace"; readonly node: number; readonly by: number }
  | { readonly kind: "pass"; readonly seconds: number }
  /** An operator's request for one group. */
  | {
      readonly kind: "request";
      readonly action: ReplicaAction;
      readonly node: number;
      readonly groupIndex: number;
    };

export interface SimulatedOptions {
  readonly groups: number;
  readonly replicas: number;
  readonly limits: MoveLimits;
  /** A random number from 0 to 99; 0 means that nothing fails. */
  readonly chance: () => number;
}

interface SimulatedNode {
  readonly id: NodeId;
  readonly zone: string;
  readonly host: string;
  isLeaving: boolean;
  isRemoved: boolean;
  isUp: boolean;
  downSeconds: number;
  replacement: NodeId | undefined;
}

interface SimulatedGroup {
  desiredVoters: NodeId[];
  desiredLearners: readonly NodeId[];
  promoted: readonly NodeId[];
  voters: NodeId[];
  outgoing: NodeId[];
  /** The bytes that each learner still has to receive. */
  learners: Map<NodeId, number>;
  /** The replicas as the driver knows them. */
  reported: { voters: NodeId[]; outgoing: NodeId[]; learners: NodeId[] };
  readonly bytes: number;
  /** The last move was taken back. The removed node may have to return, which limits don't cover. */
  wasStopped: boolean;
}

/** How long a node is silent before it is replaced. */
const LOST_SECONDS = 60;

export class SimulatedPlacement {
  /** The number of replicas whose copying was started. */
  copiesStarted = 0;
  readonly #options: SimulatedOptions;
  readonly #nodes: SimulatedNode[] = [];
  #groups: SimulatedGroup[] = [];
  #budget = 0;
  #isStarted = false;
  #isHealed = false;

  constructor(options: SimulatedOptions) {
    this.#options = options;
  }

  get view(): PlacementView {
    return {
      nodes: this.#nodes.map((node) => this.#planNode(node)),
      groups: this.#groups.map(({ desiredVoters, desiredLearners, reported, bytes }) => {
        return { desiredVoters, desiredLearners, current: reported, bytes };
      }),
      ring: { virtualNodes: 20, replicas: this.#options.replicas },
    };
  }

  /** Places the first replicas of every group. */
  placeAll(): void {
    this.#groups = Array.from({ length: this.#options.groups }, (_, groupIndex) => ({
      desiredVoters: [],
      desiredLearners: [],
      promoted: [],
      voters: [],
      outgoing: [],
      learners: new Map(),
      reported: { voters: [], outgoing: [], learners: [] },
      bytes: 50 + (groupIndex % 3) * 100,
      wasStopped: false,
    }));
    for (const { groupIndex, add } of neededMoves(this.view))
      this.#groups[groupIndex]!.desiredVoters.push(add!);
    for (const group of this.#groups) {
      group.voters = [...group.desiredVoters];
      this.#report(group);
    }
    this.#isStarted = true;
  }

  apply(event: ClusterEvent): void {
    switch (event.kind) {
      case "join": {
        const id = nodeId(`n${this.#nodes.length + 1}`);
        const zone = `z${event.zone}`;
        const node = {
          id,
          zone,
          host: `${zone}h${event.host}`,
          isLeaving: false,
          isRemoved: false,
          isUp: true,
        };
        this.#nodes.push({ ...node, downSeconds: 0, replacement: undefined });
        break;
      }
      case "pass":
        for (let second = 0; second < event.seconds; second++) this.#second();
        break;
      case "kill":
        // No plan can help a group that has lost its majority for good.
        if (this.#canLose(event.node)) this.#node(event.node).isUp = false;
        break;
      case "restart":
        if (!this.#node(event.node).isRemoved) this.#wake(this.#node(event.node));
        break;
      case "replace":
      case "drain":
      case "remove": {
        const node = this.#node(event.node);
        const stay = this.#nodes.filter(({ isLeaving, id }) => !isLeaving && id !== node.id);
        if (node.isLeaving || stay.length === 0 || !this.#isStarted) return;
        node.isLeaving = true;
        for (const group of this.#groups)
          group.desiredLearners = group.desiredLearners.filter((id) => id !== node.id);
        if (event.kind === "replace") node.replacement = this.#node(event.by).id;
        break;
      }
      case "request":
        if (this.#isStarted) this.#request(event.action, this.#node(event.node).id, event.groupIndex);
    }
  }

  /** No request may make a set smaller than it was or should be, or leave it without a live majority. */
  #request(action: ReplicaAction, node: NodeId, at: number): void {
    const { view } = this;
    const plan = planRequest(view, { action, node, groupIndex: at % this.#groups.length });
    if (plan.kind !== "changes") return;
    for (const { groupIndex, desiredVoters, desiredLearners, promoted } of plan.changes) {
      const group = this.#groups[groupIndex]!;
      expect(new Set(desiredVoters).size).toBe(desiredVoters.length);
      expect(desiredVoters.length).toBeGreaterThanOrEqual(
        Math.min(this.#options.replicas, group.desiredVoters.length),
      );
      if (desiredVoters.join() !== group.desiredVoters.join()) {
        expect([this.#hasMajority(group.reported.voters), this.#hasMajority(desiredVoters)]).toEqual([
          true,
          true,
        ]);
        group.wasStopped = true;
      }
      group.desiredVoters = [...desiredVoters];
      group.desiredLearners = desiredLearners;
      group.promoted = promoted;
    }
  }

  /** As if the node had been silent for long enough. */
  setLost(node: number): void {
    this.#node(node).downSeconds = LOST_SECONDS;
  }

  /** Ends all failures. Nodes that are down come back, or stay away for good. */
  heal(comeBack: boolean): void {
    for (const node of this.#nodes) {
      if (comeBack) this.#wake(node);
      else if (!node.isUp) node.downSeconds = LOST_SECONDS;
    }
    this.#isHealed = true;
  }

  /** Runs until no replica moves any more, at most `seconds`. Returns how long that took. */
  settle(seconds: number): number {
    for (let second = 0; second < seconds; second++) {
      const isAtRest = this.#groups.every((group) => {
        const current = this.#truth(group);
        const desiredLearners = group.desiredLearners.filter((id) => !group.desiredVoters.includes(id));
        return !isMoving({ ...group, current }) && desiredLearners.length === current.learners.length;
      });
      if (isAtRest && nextMoves(this.view, this.#options.limits).length === 0 && this.#allSeen())
        return second;
      this.#second();
    }
    return seconds;
  }

  /** Checks the final state: leaving and lost nodes have no replicas, and the others have their shares. */
  checkRest(): void {
    const { nodes } = this.view;
    const useful = nodes.filter(({ isLeaving, health }) => !isLeaving && health === "up");
    useful.sort((a, b) => (a.id < b.id ? -1 : 1));
    if (useful.length === 0) return;
    const size = Math.min(useful.length, this.#options.replicas);
    const domains = new FailureDomains(useful);
    const loads = new Array<number>(useful.length).fill(0);
    // Sets with requested learners are the best only among the other nodes.
    const isFree = this.#groups.every(({ desiredLearners }) => desiredLearners.length === 0);
    for (const { voters, desiredLearners, learners } of this.#groups) {
      expect([...learners.keys()].sort()).toEqual(
        desiredLearners.filter((id) => !voters.includes(id)).sort(),
      );
      // A requested learner votes only if all other nodes that could do so already vote.
      if (desiredLearners.some((id) => voters.includes(id))) {
        expect(useful.every(({ id }) => voters.includes(id) || desiredLearners.includes(id))).toBe(true);
      }
      const places = voters
        .map((id) => useful.findIndex((node) => node.id === id))
        .filter((place) => place >= 0);
      expect(new Set(places).size).toBe(size);
      if (isFree) expect(domains.costOf(places)).toBe(domains.costOf(domains.bestSet(size)));
      for (const place of places) loads[place]!++;
      if (size === this.#options.replicas) expect(voters).toHaveLength(size);
      // With too few nodes, a lost one may keep its place, and a leaving one only while too few others are
      // up.
      for (const id of voters) {
        const { isLeaving, health } = nodes.find((node) => node.id === id)!;
        if (isLeaving)
          expect(voters.some((other) => nodes.find((node) => node.id === other)!.health !== "up")).toBe(true);
        else if (health !== "up") expect(voters.length).toBeLessThanOrEqual(this.#options.replicas);
      }
    }
    if (!isFree) return;
    for (const [place, share] of replicaShares(domains, this.#groups.length, size).entries()) {
      expect(loads[place]!).toBeGreaterThanOrEqual(shareOf(share).low);
      expect(loads[place]!).toBeLessThanOrEqual(shareOf(share).high);
    }
  }

  #node(at: number): SimulatedNode {
    return this.#nodes[at % this.#nodes.length]!;
  }

  #wake(node: SimulatedNode): void {
    node.isUp = true;
    node.downSeconds = 0;
  }

  #planNode(node: SimulatedNode): PlanNode {
    const { id, zone, host, isLeaving, replacement } = node;
    const health = node.isUp ? "up" : node.downSeconds < LOST_SECONDS ? "down" : "lost";
    return { id, zone, host, weight: 1, isLeaving, replacement, health };
  }

  #isUp(id: NodeId): boolean {
    return this.#nodes.find((node) => node.id === id)!.isUp;
  }

  #hasMajority(set: readonly NodeId[]): boolean {
    return set.length === 0 || 2 * set.filter((id) => this.#isUp(id)).length > set.length;
  }

  #canLose(at: number): boolean {
    const lost = this.#node(at).id;
    const survives = (set: readonly NodeId[]) =>
      set.length === 0 || 2 * set.filter((id) => id !== lost && this.#isUp(id)).length > set.length;
    return this.#groups.every(({ voters, outgoing }) => survives(voters) && survives(outgoing));
  }

  #truth({ voters, outgoing, learners }: SimulatedGroup) {
    return { voters, outgoing, learners: [...learners.keys()] };
  }

  #report(group: SimulatedGroup): void {
    const { voters, outgoing, learners } = this.#truth(group);
    group.reported = { voters: [...voters], outgoing: [...outgoing], learners };
    group.promoted = group.promoted.filter((id) => group.desiredVoters.includes(id));
    group.desiredLearners = group.desiredLearners.filter(
      (id) => !(group.promoted.includes(id) && voters.includes(id)),
    );
  }

  #allSeen(): boolean {
    return this.#groups.every(
      (group) => JSON.stringify(group.reported) === JSON.stringify(this.#truth(group)),
    );
  }

  #fails(percent: number): boolean {
    return !this.#isHealed && this.#options.chance() >= 100 - percent;
  }

  #second(): void {
    for (const node of this.#nodes) if (!node.isUp) node.downSeconds++;
    this.#drive();
    for (const group of this.#groups) {
      if (!this.#hasMajority(group.voters) || !this.#hasMajority(group.outgoing)) continue;
      if (!this.#fails(30)) this.#stepTowardsDesired(group);
      if (!this.#fails(20)) this.#report(group);
    }
  }

  /** The driver's turn. It may crash in the middle. */
  #drive(): void {
    const { limits } = this.#options;
    this.#budget = Math.min(limits.bytesPerSecond, this.#budget + limits.bytesPerSecond);
    for (const move of nextMoves(this.view, limits, this.#budget)) {
      if (this.#fails(10)) return;
      const group = this.#groups[move.groupIndex]!;
      expect(new Set([move.add, move.remove]).size).toBe(2);
      expect(isMoving({ ...group, current: group.reported })).toBe(move.reason === "stop");
      if (move.add !== undefined) expect(group.desiredVoters).not.toContain(move.add);
      if (move.remove !== undefined) expect(group.desiredVoters).toContain(move.remove);
      const couldDecide = this.#hasMajority(group.reported.voters);
      group.desiredVoters = afterMove(group.desiredVoters, move);
      // Both the current and the desired set can decide, unless the move returns to the current set.
      if (move.reason !== "stop")
        expect([couldDecide, this.#hasMajority(group.desiredVoters)]).toEqual([true, true]);
      else expect(group.reported.voters).not.toContain(move.remove!);
      group.wasStopped = move.reason === "stop";
      if (move.reason === "stop" || move.add === undefined) continue;
      expect(this.#budget).toBeGreaterThan(0);
      this.#budget -= move.bytes;
      this.copiesStarted++;
    }
    this.#checkLimits();
  }

  #checkLimits(): void {
    const { limits } = this.#options;
    const received = new Map<NodeId, number[]>();
    let copies = 0;
    for (const group of this.#groups) {
      if (group.wasStopped) continue;
      const joining = joiningNodesOf({ ...group, current: group.reported });
      copies += Math.min(1, joining.length);
      for (const id of joining) received.set(id, [...(received.get(id) ?? []), group.bytes]);
    }
    expect(copies).toBeLessThanOrEqual(limits.moves);
    for (const bytes of received.values()) {
      expect(bytes.length).toBeLessThanOrEqual(limits.movesPerNode);
      const sum = bytes.reduce((all, each) => all + each, 0);
      expect(bytes.length === 1 || sum <= limits.bytesPerNode).toBe(true);
    }
  }

  /** What the group's leader does in a second: one step towards the desired replicas. */
  #stepTowardsDesired(group: SimulatedGroup): void {
    const { desiredVoters, desiredLearners, voters, learners } = group;
    if (group.outgoing.length > 0) {
      group.outgoing = [];
      return;
    }
    for (const id of learners.keys()) {
      if (!desiredVoters.includes(id) && !desiredLearners.includes(id)) learners.delete(id);
    }
    for (const id of desiredLearners)
      if (!voters.includes(id) && !learners.has(id)) learners.set(id, group.bytes);
    const joining = desiredVoters.filter((id) => !voters.includes(id));
    if (joining.length === 0 && voters.length === desiredVoters.length) return;
    for (const id of joining) {
      if (!learners.has(id)) learners.set(id, group.bytes);
      else if (this.#isUp(id)) learners.set(id, Math.max(0, learners.get(id)! - 60));
    }
    if (joining.some((id) => learners.get(id)! > 0 || !this.#isUp(id))) return;
    // A leader proposes no change that it could not commit.
    if (!this.#hasMajority(desiredVoters)) return;
    group.outgoing = voters;
    group.voters = [...desiredVoters];
    for (const id of joining) learners.delete(id);
    // A demoted voter has all data.
    for (const id of desiredLearners)
      if (voters.includes(id) && !desiredVoters.includes(id)) learners.set(id, 0);
  }
}
