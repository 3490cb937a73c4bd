import { nodeId, shardId } from "../../../protocol/ids.ts";
import type { ChangeMember, ChangeReplica, ClientRequest } from "../../../protocol/messages.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import { type Scenario, SPLITS_FROM_MS } from "../scenarios/scenarios.ts";
import type { Answer, SimulatedMachine } from "../world/machine.ts";
import type { SimulatedFaults } from "./faults.ts";

export interface MemberChangesOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  /** The founders, followed by the machines that may join them. */
  readonly machines: readonly SimulatedMachine[];
  readonly founders: number;
  readonly shards: number;
  /** The number of replicas of each shard, if there are enough nodes. */
  readonly replicas: number;
  /** At least this many nodes stay in the cluster and are not drained. */
  readonly atLeast: number;
  readonly scenario: Scenario;
  /** Whether shards share groups, so that a change of one shard may change any other. */
  readonly sharesGroups?: boolean;
  /** Faults that may hit nodes while the members change. None by default. */
  readonly faults?: () => Pick<SimulatedFaults, "takeDown" | "bringUp" | "cutOff" | "end">;
  readonly trace: (event: string) => void;
}

/** Longest wait before a change. */
const PAUSE_MS_MAX = 2000;
const RETRY_MS = 50;
/** How long an operator retries a change of a replica that may not be possible yet. */
const PATIENCE_MS = 3000;
/** The maximum number of changes in one run. */
const CHANGES_MAX = 6;

/**
 * The maximum number of nodes that a churn run drains and undrains, and the time after which it starts no
 * more.
 */
const CHURNS_MAX = 4;
const ANSWER_MS_MAX = 15_000;
const CHURN_MS_MAX = 9000;
/** Longest wait until a node has lost, or gained, its replicas. */
const HOLDS_MS_MAX = 6000;
/** Long enough for an election without the other nodes. */
const MEETING_MS = 3000;

/** Lets nodes join a simulated cluster, be drained, undrained and removed, in any order. */
export class MemberChanges {
  readonly #options: MemberChangesOptions;
  /** The nodes that belong to the cluster. */
  readonly #states: Map<string, "member" | "draining">;
  readonly #removed = new Set<string>();
  /**
   * By shard: nodes that were given a learner which no later request removed. A promotion may have ended the
   * request.
   */
  readonly #learners: readonly Set<string>[];
  /**
   * By shard: nodes that must have their learner, since the request was acknowledged and no later request can
   * have ended it.
   */
  readonly #lastingLearners: readonly Set<string>[];
  /** By shard: nodes with a request of unknown outcome that ends a learner. It may still take effect. */
  readonly #unsureEnds: readonly Set<string>[];
  /** Nodes with a drain or undrain of unknown outcome. It may still take effect. */
  readonly #unsureStandings = new Set<string>();
  /** Nodes with a request for a learner of unknown outcome. It may still take effect. */
  readonly #unsureAdds = new Set<string>();
  #isDone = true;
  /** The number of changes made. */
  changes = 0;

  constructor(options: MemberChangesOptions) {
    this.#options = options;
    this.#states = new Map(options.machines.slice(0, options.founders).map(({ name }) => [name, "member"]));
    const perShard = () => Array.from({ length: options.shards }, () => new Set<string>());
    [this.#learners, this.#lastingLearners, this.#unsureEnds] = [perShard(), perShard(), perShard()];
  }

  /** Starts the changes. */
  start(): void {
    this.#isDone = false;
    this.#run().then(() => {
      this.#isDone = true;
    });
  }

  /**
   * Removes nodes whose disks are lost, as an operator would. Otherwise their shards would wait for them for
   * ever.
   */
  removeLost(): void {
    this.#isDone = false;
    this.#removeLost().then(() => {
      this.#isDone = true;
    });
  }

  async #removeLost(): Promise<void> {
    for (const { hasBadDisk, name } of this.#options.machines) {
      if (hasBadDisk && this.#states.has(name)) await this.#change("remove", name);
    }
  }

  /**
   * Drains a node that the others can replace, and undrains another one first if needed. Returns false if
   * there is none.
   */
  drainAny(): boolean {
    const { random, atLeast } = this.#options;
    const names = [...this.#states.keys()];
    const able = names.filter((name) => this.#states.get(name) === "member");
    const back = names.find((name) => this.#states.get(name) === "draining");
    const isEnough = able.length > atLeast;
    if (!isEnough && back === undefined) return false;
    this.#isDone = false;
    const drain = async (): Promise<void> => {
      if (!isEnough) await this.#change("undrain", back!);
      await this.#change("drain", able[random.below(able.length)]!);
      this.#isDone = true;
    };
    drain();
    return true;
  }

  /** Whether all changes are done. */
  get isDone(): boolean {
    return this.#isDone;
  }

  /** The machines that belong to the cluster. */
  get machines(): readonly SimulatedMachine[] {
    return this.#options.machines.filter(({ name }) => this.#states.has(name));
  }

  /**
   * Whether every shard has the right number of replicas on the right nodes, and all other nodes have deleted
   * theirs.
   */
  areSettled(): boolean {
    const { machines, shards, replicas } = this.#options;
    const able = [...this.#states.keys()].filter((name) => this.#standingOf(name) === "member");
    const size = Math.min(replicas, able.length);
    for (let shard = 0; shard < shards; shard++) {
      const logs = machines.map((machine) => machine.describe(shardId(shard), 0));
      const leader = logs.find((log) => log?.role === "leader");
      if (leader === undefined || leader.outgoing.length > 0) return false;
      const voters: readonly string[] = leader.voters;
      if (!this.#areLearnersRequested(shard, leader.node, leader.learners)) return false;
      if (!this.#haveLearnersLasted(shard, leader, able)) return false;
      if (voters.length !== size || !voters.every((name) => able.includes(name))) return false;
      const holders = machines.filter((_, number) => logs[number] !== undefined);
      const learners: readonly string[] = leader.learners;
      const isHolder = ({ name }: SimulatedMachine) =>
        voters.includes(name) || learners.includes(name) || this.#removed.has(name);
      if (!holders.every(isHolder)) return false;
    }
    return this.#isSystemGroupSettled(able);
  }

  /**
   * Whether the learners of a shard are those that its leader knows to be requested, and that were requested.
   */
  #areLearnersRequested(shard: number, leader: string, learners: readonly string[]): boolean {
    const machine = this.#options.machines.find(({ name }) => name === leader);
    const requested = machine?.topology()?.shards[shard]?.copies.map(String);
    const isAsked = (name: string) => this.#learners[shard]!.has(name) && this.#standingOf(name) === "member";
    return requested?.sort().join() === [...learners].sort().join() && learners.every(isAsked);
  }

  /**
   * Whether no node has lost a learner that must last. Such a node may vote instead, but only while every
   * node that could vote in its place does so.
   */
  #haveLearnersLasted(
    shard: number,
    { voters, learners }: { readonly voters: readonly string[]; readonly learners: readonly string[] },
    able: readonly string[],
  ): boolean {
    const isScarce = able.every((name) => voters.includes(name) || learners.includes(name));
    const hasLasted = (name: string) => learners.includes(name) || (voters.includes(name) && isScarce);
    return [...this.#lastingLearners[shard]!].every(
      (name) => hasLasted(name) || this.#standingOf(name) !== "member",
    );
  }

  /**
   * The last requested standing of a node. If an earlier request may still take effect, the standing that the
   * leader knows.
   */
  #standingOf(name: string): string | undefined {
    const said = this.#states.get(name);
    if (said === undefined || !this.#unsureStandings.has(name)) return said;
    const { machines } = this.#options;
    const leader = machines.find((machine) => machine.describe(undefined, 0)?.role === "leader");
    return leader?.topology()?.nodes.find(({ id }) => id === name)?.standing;
  }

  #isSystemGroupSettled(able: readonly string[]): boolean {
    const { machines } = this.#options;
    const leader = machines
      .map((machine) => machine.describe(undefined, 0))
      .find((log) => log?.role === "leader");
    if (leader === undefined || leader.outgoing.length > 0) return false;
    const { voters, learners } = leader;
    const known = [...voters, ...learners].map(String).sort();
    return (
      known.join() === [...this.#states.keys()].sort().join() && voters.every((name) => able.includes(name))
    );
  }

  async #run(): Promise<void> {
    const { random, machines, founders, scenario } = this.#options;
    if (scenario === "rejoin") {
      await this.#rejoin();
      return;
    }
    if (scenario === "splits") {
      await this.#moveAtOnce();
      return;
    }
    if (scenario === "churn") await Promise.all([this.#churn(), this.#varyReplicas()]);
    const joiners = machines.slice(founders);
    if (joiners.length > 1 && random.below(3) === 0 && (await this.#exchange(joiners))) return;
    for (let left = 1 + random.below(CHANGES_MAX); left > 0; left--) {
      await this.#sleep(random.float() * PAUSE_MS_MAX);
      const joiner = joiners[0];
      if (joiner !== undefined && random.below(2) === 0) {
        joiners.shift();
        await this.#join(joiner);
      } else await this.#changeAny();
    }
  }

  /**
   * Moves replicas while a group splits: nodes join, or one is drained and may soon get its replicas back.
   */
  async #moveAtOnce(): Promise<void> {
    const { random, machines, founders, atLeast } = this.#options;
    await this.#sleep(SPLITS_FROM_MS - 200 + random.float() * 500);
    await Promise.all(machines.slice(founders).map((joiner) => this.#join(joiner)));
    if (founders > atLeast) {
      const { name } = machines[random.below(founders)]!;
      await this.#change("drain", name);
      await this.#sleep(random.float() * 1000);
      if (random.below(2) === 0) await this.#change("undrain", name);
      if (random.below(3) === 0) await this.#changeAny();
    }
  }

  /**
   * New nodes join and take over from the founders while one founder is down. When it returns, it knows none
   * of the current leaders. Returns false if no founder may be taken down.
   */
  async #exchange(joiners: readonly SimulatedMachine[]): Promise<boolean> {
    const { random, machines, founders, faults } = this.#options;
    await this.#sleep(1000 + random.float() * PAUSE_MS_MAX);
    const away = machines[random.below(founders)]!;
    if (faults?.().takeDown(away) !== true) return false;
    for (const joiner of joiners) await this.#join(joiner);
    for (const { name } of machines.slice(0, founders))
      if (name !== away.name) await this.#change("drain", name);
    return true;
  }

  /**
   * Drains one founder after the other, and undrains it as soon as its replicas are gone, or earlier. Once it
   * votes again, it is restarted in half of the cases. Its last known topology may then be from the time when
   * it held nothing.
   */
  async #churn(): Promise<void> {
    const { random, machines, founders, faults, clock } = this.#options;
    await this.#sleep(1500 + random.float() * 500);
    // A node with learners only may have to vote while another one is drained.
    const reader = random.below(2) === 0 ? machines[random.below(founders)] : undefined;
    if (reader !== undefined) {
      for (let shard = 0; shard < this.#options.shards; shard++)
        await this.#changeReplicaOf("add", reader.name, shard);
    }
    for (let left = CHURNS_MAX; left > 0 && clock.nowMs() < CHURN_MS_MAX; left--) {
      const machine = machines[random.below(founders)]!;
      if (machine.hasBadDisk || machine === reader) continue;
      const { name } = machine;
      await this.#change("drain", name);
      const isPatient = random.below(4) > 0;
      if (isPatient) await this.#until(HOLDS_MS_MAX, () => this.#held(machine)?.length === 0);
      else await this.#sleep(random.float() * PAUSE_MS_MAX);
      await this.#change("undrain", name);
      if (random.below(4) === 0) continue;
      await this.#until(HOLDS_MS_MAX, () => this.#votes(machine));
      await this.#sleep(random.float() * 200);
      if (random.below(2) === 0) faults?.().end(machine);
    }
  }

  /**
   * In half of the runs, raises the number of replicas, and returns to the original one, whether or not the
   * new replicas vote yet.
   */
  async #varyReplicas(): Promise<void> {
    const { random, replicas } = this.#options;
    if (random.below(2) === 0) return;
    for (const count of [replicas + 1 + random.below(2), replicas]) {
      await this.#sleep(1000 + random.float() * 2 * PAUSE_MS_MAX);
      await this.#setReplicas(count);
    }
  }

  /** Asks one node after the other, until one says that the number is committed. */
  async #setReplicas(replicas: number): Promise<void> {
    const { machines, trace } = this.#options;
    const request = { kind: "setReplicas", replicas, dryRun: false, forwarded: false } as const;
    for (let attempt = 0; ; attempt++) {
      const answer = await this.#ask(machines[attempt % machines.length]!, request);
      if (typeof answer !== "string" && answer.kind === "value") break;
      await this.#sleep(RETRY_MS);
    }
    trace(`replicas: ${replicas}`);
    this.changes++;
  }

  /**
   * While one founder is down, another one is drained. It is then undrained and replaces the first. Its
   * returning replica receives the log from the start, and so passes through an old configuration in which
   * both are voters. At that moment the two are cut off together, and they are a majority of that old
   * configuration. They must not elect a leader: the returned node is bound by what its earlier replica had.
   */
  async #rejoin(): Promise<void> {
    const { random, machines, founders, faults } = this.#options;
    await this.#sleep(1500 + random.float() * 1000);
    const first = random.below(founders);
    const away = machines[first]!;
    const back = machines[(first + 1 + random.below(founders - 1)) % founders]!;
    const inCommon = () => this.#held(back)?.filter((shard) => this.#held(away)?.includes(shard));
    await this.#until(HOLDS_MS_MAX, () => (inCommon()?.length ?? 0) > 0);
    const common = inCommon() ?? [];
    if (faults?.().takeDown(away) !== true) return;
    await this.#sleep(200);
    await this.#change("drain", back.name);
    const gone = () => common.filter((shard) => this.#held(back)?.includes(shard) === false);
    await this.#until(HOLDS_MS_MAX, () => gone().length > 0);
    const left = gone();
    await this.#change("undrain", back.name);
    await this.#change("drain", away.name);
    const isBetween = (shard: number): boolean => {
      const log = back.describe(shardId(shard), 0);
      const isVoter = ({ name }: SimulatedMachine) => log?.voters.some((voter) => voter === name) === true;
      return isVoter(back) && isVoter(away) && log?.outgoing.length === 0;
    };
    await this.#until(HOLDS_MS_MAX, () => left.some(isBetween), 1);
    await this.#sleep(random.float() * 20);
    faults().bringUp(away);
    faults().cutOff([away, back], MEETING_MS);
    await this.#sleep(MEETING_MS);
  }

  /** The shards of which a node has a replica, or `undefined` if the node can't answer. */
  #held(machine: SimulatedMachine): readonly number[] | undefined {
    if (machine.status() === undefined) return undefined;
    const shards = Array.from({ length: this.#options.shards }, (_, shard) => shard);
    return shards.filter((shard) => machine.describe(shardId(shard), 0) !== undefined);
  }

  /** Whether a node votes in some shard, as far as it knows. */
  #votes(machine: SimulatedMachine): boolean {
    const isVoter = (shard: number) =>
      machine.describe(shardId(shard), 0)?.voters.some((voter) => voter === machine.name) === true;
    return this.#held(machine)?.some(isVoter) === true;
  }

  /** Waits until `condition` holds, for at most `limitMs`. */
  async #until(limitMs: number, condition: () => boolean, everyMs = RETRY_MS): Promise<void> {
    const { clock } = this.#options;
    const deadlineMs = clock.nowMs() + limitMs;
    while (clock.nowMs() < deadlineMs && !condition()) await this.#sleep(everyMs);
  }

  async #join(machine: SimulatedMachine): Promise<void> {
    machine.install();
    this.#options.trace(`${machine.name}: join`);
    this.changes++;
    this.#states.set(machine.name, "member");
    // The node can be managed once the others know it.
    while (
      !this.#options.machines.some((other) => other.status()?.peers.some(({ id }) => id === machine.name))
    ) {
      await this.#sleep(RETRY_MS);
    }
  }

  async #changeAny(): Promise<void> {
    const { random, machines, atLeast } = this.#options;
    const names = [...this.#states.keys()];
    const able = names.filter((name) => this.#states.get(name) === "member");
    if (random.below(3) === 0) {
      await this.#changeReplica(able);
      return;
    }
    // An operator replaces a node that has lost its disk.
    const lost = machines.find(({ hasBadDisk, name }) => hasBadDisk && this.#states.has(name))?.name;
    const name = lost ?? names[random.below(names.length)]!;
    if (lost === undefined && able.length <= atLeast && this.#states.get(name) === "member") return;
    const successor = able.find((other) => other !== name && other !== lost);
    const action = lost === undefined ? random.below(4) : 2 + random.below(2);
    if (this.#states.get(name) === "draining" && action < 2) await this.#change("undrain", name);
    else if (action < 2) await this.#change("drain", name);
    else if (action === 2 || successor === undefined) await this.#change("remove", name);
    else await this.#change("replace", name, successor);
  }

  /** Adds, promotes, demotes or removes a replica on one of the `able` nodes, in one shard or in all. */
  async #changeReplica(able: readonly string[]): Promise<void> {
    const { random, shards } = this.#options;
    const kinds = ["add", "add", "promote", "demote", "remove"] as const;
    const action: ChangeReplica["action"] = kinds[random.below(kinds.length)]!;
    const which = random.below(4) === 0 ? undefined : random.below(shards);
    // Most promotions are of nodes that have a learner.
    const having = able.filter((name) => which !== undefined && this.#learners[which]!.has(name));
    const names = action === "promote" && having.length > 0 ? having : able;
    await this.#changeReplicaOf(action, names[random.below(names.length)]!, which);
  }

  /**
   * Asks one node after the other for a change of a replica, until one accepts or refuses it, or time is
   * over.
   */
  async #changeReplicaOf(
    action: ChangeReplica["action"],
    name: string,
    which: number | undefined,
  ): Promise<void> {
    const { machines, trace, clock } = this.#options;
    const request: ChangeReplica = {
      kind: "changeReplica",
      action,
      node: nodeId(name),
      forwarded: false,
      shard: which === undefined ? undefined : shardId(which),
    };
    const concerned = which === undefined ? this.#learners : [this.#learners[which]!];
    const meant = which === undefined || this.#options.sharesGroups ? [...this.#learners.keys()] : [which];
    if (action === "add" || action === "demote") for (const shard of meant) this.#learners[shard]!.add(name);
    const ends = action === "promote" || action === "remove";
    if (ends) for (const shard of meant) this.#lastingLearners[shard]!.delete(name);
    const deadlineMs = clock.nowMs() + PATIENCE_MS;
    for (let attempt = 0; clock.nowMs() < deadlineMs; attempt++) {
      const answer = await this.#ask(machines[attempt % machines.length]!, request);
      const isDone = typeof answer !== "string" && answer.kind === "boolean";
      const isRefused =
        typeof answer !== "string" && answer.kind === "error" && answer.error === "BAD_REQUEST";
      if (isDone || isRefused) {
        trace(`${name}: ${action} ${which ?? "everywhere"}${isDone ? "" : " refused"}`);
        if (isDone) this.changes++;
        if (isDone && action === "remove") this.#end(name, concerned);
        // After a request for all shards, the answer does not say in which of them the node votes and so gets
        // no learner.
        if (isDone && !ends && which !== undefined) this.#last(name, which);
        return;
      }
      if (ends) for (const shard of meant) this.#unsureEnds[shard]!.add(name);
      if (action === "add" || action === "demote") this.#unsureAdds.add(name);
      await this.#sleep(RETRY_MS);
    }
    trace(`${name}: ${action} ${which ?? "everywhere"} given up`);
  }

  /** Notes that a node has its learner for good, unless an earlier request may still end it. */
  #last(name: string, shard: number): void {
    const isUnsure = this.#unsureEnds[shard]!.has(name) || this.#unsureStandings.has(name);
    if (!isUnsure) this.#lastingLearners[shard]!.add(name);
  }

  /** Notes that the learners of a node are removed, unless a request for one may still take effect. */
  #end(name: string, copies: readonly Set<string>[]): void {
    if (!this.#unsureAdds.has(name)) for (const each of copies) each.delete(name);
  }

  /** Asks one node after the other for a change of a member, until one says that it is committed. */
  async #change(action: ChangeMember["action"], name: string, successor?: string): Promise<void> {
    const { machines, trace } = this.#options;
    if (action === "remove" || action === "replace")
      machines.find((machine) => machine.name === name)?.remove();
    const request: ChangeMember = {
      kind: "changeMember",
      action,
      node: nodeId(name),
      forwarded: false,
      successor: successor === undefined ? ("" as const) : nodeId(successor),
    };
    if (action !== "undrain") for (const lasting of this.#lastingLearners) lasting.delete(name);
    for (let attempt = 0; ; attempt++) {
      const answer = await this.#ask(machines[attempt % machines.length]!, request);
      if (typeof answer !== "string" && answer.kind === "boolean") break;
      const isKnown = typeof answer !== "string" && answer.kind === "error" && answer.error !== "TIMEOUT";
      if (!isKnown) this.#unsureStandings.add(name);
      await this.#sleep(RETRY_MS);
    }
    trace(`${name}: ${action} ${successor ?? ""}`);
    this.changes++;
    if (action !== "undrain") {
      if (successor !== undefined)
        for (const copies of this.#learners) if (copies.has(name)) copies.add(successor);
      this.#end(name, this.#learners);
    }
    if (action === "drain") this.#states.set(name, "draining");
    else if (action === "undrain") this.#states.set(name, "member");
    else {
      this.#states.delete(name);
      this.#removed.add(name);
    }
  }

  /** Gives up as a client would, because pauses extend a node's own timeout by up to a minute. */
  #ask(machine: SimulatedMachine, request: ClientRequest): Promise<Answer> {
    const timeout = this.#sleep(ANSWER_MS_MAX).then((): Answer => "lost");
    return Promise.race([machine.execute(request, "redirect"), timeout]);
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}
