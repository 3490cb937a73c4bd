/**
 * The faults of a simulated cluster. Each run draws from its seed which kinds of faults happen, how often,
 * and how long apart. So rare combinations occur in some of the runs.
 *
 * All faults are planned before the run starts, and each has its own seed. So one fault can be left out
 * without a change to the others, which is how a failing run shrinks.
 */
import type { NodeId, ShardId } from "../../../protocol/ids.ts";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import type { LinkState, MemoryNetwork } from "../world/network.ts";
import type { FaultKind } from "./fault-kinds.ts";
import { overload } from "./overload.ts";
import type { PlannedFault } from "./plan.ts";
import { DISK_TRIGGERS, MESSAGE_TRIGGERS, NODE_LOGS } from "./triggers.ts";

/** Disk and network delays after all faults have ended. */
const HEALED_SYNC_MS = 4;
const HEALED_LATENCY_MS = 2;
/** How often crashed processes may be restarted. */
const LOOK_MS = 100;
/** How long a trigger stays set. */
const TRIGGER_MS = 3000;
/** How much faster or slower monotonic clocks may run. */
const DRIFT_MAX = 0.1;

export interface FaultsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: MemoryNetwork;
  readonly machines: readonly SimulatedMachine[];
  /** The first `founders` machines found the cluster. */
  readonly founders: number;
  /** The number of replicas of each shard. */
  readonly replicas: number;
  readonly shards: number;
  readonly plan: readonly PlannedFault[];
  /** Longest duration of a sync and of a network transfer without faults. */
  readonly normal: { readonly syncMs: number; readonly latencyMs: number };
  /**
   * Whether deleting a replica or installing a snapshot may cause a crash at any time, not only when a
   * trigger is set.
   */
  readonly endangersDiskWork?: boolean;
  /** Whether at most one wall clock is wrong at any time. */
  readonly hasOneWrongClock?: boolean;
  /** Called with each event, for the trace. */
  readonly trace: (event: string) => void;
}

/** A fault that waits for a message or a log line. */
interface Trigger {
  readonly event: string;
  readonly fault: (message: Pick<GroupMessage, "from" | "to">) => void;
}

/** A crash during a disk activity comes within this many disk operations. */
const TRIGGERED_OPERATIONS = 40;
/** If one of these kinds is planned, snapshot streams lose messages too. */
const NETWORK_KINDS: ReadonlySet<FaultKind> = new Set<FaultKind>([
  "loss",
  "reorder",
  "partition",
  "disconnect",
]);
/** How long messages are lost after a snapshot stream has started. */
const STREAM_MS = 200;
/** How long syncs of the Raft log may lag behind those of other files. */
const HELD_MS = 250;

type Fault = (machine: SimulatedMachine, durationMs: number, random: Random) => void;

export class SimulatedFaults {
  readonly #options: FaultsOptions;
  /** A crashed process restarts with a chance of one in `#restartChance` each time. */
  readonly #restartChance: number;
  readonly #random: Random;
  #isHealed = false;
  /** Machines that stay down while the others must serve. */
  #off: readonly SimulatedMachine[] = [];
  readonly #losesMessages: boolean;
  /** The number of faults, by kind. */
  readonly counts: Partial<Record<FaultKind, number>> = {};
  /** Machines that stay down for seconds. */
  readonly #down = new Set<SimulatedMachine>();
  /** Machines whose disks are damaged once they have stopped. */
  readonly #toDamage = new Map<SimulatedMachine, Random>();
  #triggers: readonly Trigger[] = [];
  /** Triggered faults that happen once the current message is sent. */
  #due: (() => void)[] = [];

  constructor(options: FaultsOptions) {
    this.#options = options;
    this.#random = options.random;
    this.#losesMessages = options.plan.some(({ kind }) => NETWORK_KINDS.has(kind));
    this.#restartChance = 1 << options.random.below(5);
    options.network.latencyMsMax = options.normal.latencyMs;
    for (const machine of options.machines) machine.syncMsMax = options.normal.syncMs;
    for (const fault of options.plan) options.clock.timer(fault.atMs, () => this.#inject(fault));
    this.#restart();
  }

  get isHealed(): boolean {
    return this.#isHealed;
  }

  /** How many machines may lose their disk without a loss of acknowledged data. */
  get #lossesAllowed(): number {
    const { founders, replicas } = this.#options;
    return Math.floor((Math.min(founders, replicas) - 1) / 2);
  }

  /** Whether the disk of `machine` may be damaged so that it never starts again. */
  #mayDamage(machine: SimulatedMachine): boolean {
    const founders = this.#options.machines.slice(0, this.#options.founders);
    // A cluster is founded only after all founders have met, so they must run until then.
    return this.#mayWipe(machine) && founders.every((other) => other.hasBadDisk || other.mayVote);
  }

  /** Whether `machine` may lose its disk. */
  #mayWipe(machine: SimulatedMachine): boolean {
    const { machines, founders } = this.#options;
    if (machines.indexOf(machine) >= founders) return false;
    if (machine.hasBadDisk) return true;
    const lost = machines.filter(({ hasBadDisk }) => hasBadDisk).length;
    return lost < this.#lossesAllowed && !this.#isNeeded(machine);
  }

  /** Whether some voter set needs `machine` for its majority, by the configurations that nodes know now. */
  #isNeeded({ name }: SimulatedMachine): boolean {
    const { machines, shards } = this.#options;
    if (machines.some((machine) => this.#isShort(machine))) return true;
    const isOneOfTwo = (set: readonly string[]) => set.includes(name) && set.length <= 2;
    return machines.some((machine) =>
      Array.from({ length: shards }, (_, shard) => machine.describe(shardId(shard), 0)).some(
        (log) => log !== undefined && (isOneOfTwo(log.voters) || isOneOfTwo(log.outgoing)),
      ),
    );
  }

  /**
   * Whether `machine` knows of replica sets that are about to shrink: a node leaves, and too few others can
   * replace it.
   */
  #isShort(machine: SimulatedMachine): boolean {
    const nodes = machine.topology()?.nodes ?? [];
    const able = nodes.filter(({ standing, isUp }) => standing === "member" && isUp);
    return (
      able.length < Math.min(nodes.length, this.#options.replicas) &&
      nodes.some(({ standing }) => standing !== "member")
    );
  }

  /** Ends all faults for good. The machines in `off` stay down for now. */
  heal(off: readonly SimulatedMachine[]): void {
    const { network, machines, trace } = this.#options;
    this.#down.clear();
    this.#triggers = [];
    const staying = off.map(({ name }) => name).join() || "none";
    trace(`all faults end; these nodes stay down: ${staying}`);
    this.#isHealed = true;
    this.#off = off;
    network.healAll();
    network.latencyMsMax = HEALED_LATENCY_MS;
    for (const machine of machines) {
      machine.limitDisk(undefined);
      machine.endAtOperation(Number.POSITIVE_INFINITY, "killed");
      machine.syncMsMax = HEALED_SYNC_MS;
      machine.drift(1);
      if (off.includes(machine)) machine.end("killed");
      else {
        machine.resume();
        machine.boot();
      }
    }
  }

  /** Takes a machine down until `bringUp` or `heal`. Returns false if too many are down already. */
  takeDown(machine: SimulatedMachine): boolean {
    if (this.#down.size >= this.#lossesAllowed || this.#isHealed) return false;
    this.#down.add(machine);
    machine.end(this.#random.below(2) === 0 ? "powerLost" : "killed");
    return true;
  }

  /** Starts a machine that was taken down. */
  bringUp(machine: SimulatedMachine): void {
    this.#down.delete(machine);
    if (!this.#isHealed) machine.boot();
  }

  /** Gives a founder an empty disk. Returns false if too many founders have lost theirs. */
  wipe(machine: SimulatedMachine): boolean {
    if (this.#isHealed || !this.#mayWipe(machine)) return false;
    this.counts.diskloss = (this.counts.diskloss ?? 0) + 1;
    machine.wipe();
    return true;
  }

  /** Crashes a process between two disk operations. */
  end(machine: SimulatedMachine): void {
    if (!this.#isHealed) machine.end(this.#random.below(2) === 0 ? "powerLost" : "killed");
  }

  /**
   * Cuts some machines off from all others. No connection breaks, so no node is notified. Returns a function
   * that reconnects them early.
   */
  cutOff(side: readonly SimulatedMachine[], durationMs: number): () => void {
    if (this.#isHealed) return () => {};
    this.#trace(
      `${side.map(({ name }) => name).join() || "no node"} to all others, both ways: stalled`,
      durationMs,
    );
    const { network, machines } = this.#options;
    const others = machines.filter((machine) => !side.includes(machine));
    const set = (to: LinkState): void => {
      for (const { name } of side) network.setLinks(name, others, to);
    };
    let isOver = false;
    const letBack = (): void => {
      if (!isOver && !this.#isHealed) set("open");
      isOver = true;
    };
    set("stalled");
    this.after(durationMs, letBack);
    return letBack;
  }

  /** After `heal`, keeps a machine from restarting until the next `heal`. */
  keepDown(machine: SimulatedMachine): void {
    this.#off = [...this.#off, machine];
  }

  /** Lets the machines that stayed down start again. */
  healAll(): void {
    this.#off = [];
  }

  /** Restarts crashed processes. After `heal` only a process that was already stopping can still end. */
  #restart(): void {
    this.#options.clock.timer(LOOK_MS, () => {
      for (const machine of this.#options.machines) {
        const isDue = this.#isHealed || this.#random.below(this.#restartChance) === 0;
        const isAway = this.#down.has(machine) || this.#off.includes(machine);
        if (!machine.isRunning && isDue && !isAway) machine.boot();
      }
      this.#restart();
    });
  }

  #inject({ number, kind, durationMs, seed }: PlannedFault): void {
    if (this.#isHealed || kind === "members") return;
    const { trace } = this.#options;
    const random = seededRandom(seed);
    const machine = this.#chooseMachine(random);
    trace(`fault ${number}: ${kind}, ${machine.name}`);
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
    this.#faults[kind](machine, durationMs, random);
  }

  /** Any machine, but in half of the cases the leader of a shard, where faults have more effect. */
  #chooseMachine(random: Random): SimulatedMachine {
    const { machines, shards } = this.#options;
    const any = machines[random.below(machines.length)]!;
    const shard = shardId(random.below(shards));
    const prefersLeader = random.below(2) === 0;
    const leads = (machine: SimulatedMachine): boolean => machine.describe(shard, 0)?.role === "leader";
    return (prefersLeader ? machines.find(leads) : undefined) ?? any;
  }

  readonly #faults: Readonly<Record<Exclude<FaultKind, "members">, Fault>> = {
    loss: (_, durationMs, random) => this.#degradeNetwork("lossPercent", 1 + random.below(40), durationMs),
    duplicate: (_, durationMs, random) =>
      this.#degradeNetwork("repeatPercent", 1 + random.below(40), durationMs),
    reorder: (_, durationMs, random) =>
      this.#degradeNetwork("reorderPercent", 1 + random.below(40), durationMs),
    delay: (_, durationMs, random) => {
      const { network } = this.#options;
      network.latencyMsMax = 1 + random.below(100);
      this.#trace(`the network takes ${network.latencyMsMax} ms`, durationMs);
      this.after(durationMs, () => {
        network.latencyMsMax = this.#options.normal.latencyMs;
      });
    },
    partition: (machine, durationMs, random) => this.#partition(machine, durationMs, random),
    swizzle: (_, durationMs, random) => this.#swizzle(durationMs, random),
    disconnect: (machine, _, random) => {
      const other = this.#other(machine, random);
      const notified = random.below(2) === 0 ? "both" : "one";
      this.#options.trace(`${machine.name} loses its connections with ${other.name}, ${notified} notified`);
      this.#options.network.breakConnections(machine.name, other.name, notified);
    },
    crash: (machine, _, random) => {
      if (random.below(4) > 0) machine.endAtOperation(random.below(60), "killed");
      else this.#endMany(random);
    },
    powerloss: (machine, _, random) => {
      if (random.below(4) > 0) machine.endAtOperation(random.below(60), "powerLost");
      else for (const each of this.#options.machines) each.end("powerLost");
    },
    outage: (machine, durationMs, random) => {
      if (!this.takeDown(machine)) return;
      if (random.below(3) === 0) {
        this.#options.trace(`${machine.name} is down until the faults end`);
        return;
      }
      const downMs = 1000 + 4 * durationMs;
      this.#trace(`${machine.name} is down`, downMs);
      this.after(downMs, () => this.#down.delete(machine));
    },
    triggered: (_, durationMs, random) => this.#setTrigger(durationMs, random),
    restart: (machine) => machine.stop(),
    pause: (machine, durationMs, random) => {
      if (random.below(2) === 0) this.#move(machine, durationMs, random, () => machine.pause());
      else {
        machine.pause();
        this.after(durationMs, () => machine.resume());
      }
    },
    suspend: (machine, durationMs, random) => {
      // A second suspended machine would stop the whole cluster, and nothing would be tested.
      if (this.#options.machines.some(({ isPaused }) => isPaused)) return;
      // Long enough for the others to elect a leader and to commit, while no time passes on the suspended
      // machine.
      if (random.below(4) > 0) this.#move(machine, 1_500 + durationMs, random, () => machine.suspend());
      else {
        machine.suspend();
        this.after(durationMs, () => machine.resume());
      }
    },
    drift: (machine, durationMs, random) => {
      const rate = 1 + (2 * random.float() - 1) * DRIFT_MAX;
      machine.drift(rate);
      this.#trace(`the clock of ${machine.name} runs ${rate.toFixed(3)} times as fast`, 4 * durationMs);
      this.after(4 * durationMs, () => machine.drift(1));
    },
    jump: (machine, _, random) => {
      if (this.#options.hasOneWrongClock === true) {
        for (const other of this.#options.machines) if (other !== machine) other.setWallClock(0);
      }
      // Sometimes to a time at which all sessions have expired.
      const farMs = random.below(4) === 0 ? 5_000_000 : 10_000;
      machine.setWallClock(Math.floor((random.float() * 2 - 1) * farMs));
      if (random.below(2) === 0) machine.endAtOperation(random.below(10), "killed");
    },
    overload: (machine, durationMs, random) => {
      const { clock, machines, trace } = this.#options;
      const after = (delayMs: number, action: () => void) => this.after(delayMs, action);
      overload({ clock, after, machine, machines, random, durationMs, trace });
    },
    slowdisk: (machine, durationMs, random) => {
      machine.syncMsMax = 1 + random.below(300);
      this.#trace(`${machine.name} takes ${machine.syncMsMax} ms to sync`, durationMs);
      this.after(durationMs, () => {
        machine.syncMsMax = this.#options.normal.syncMs;
      });
    },
    fsync: (machine) => machine.failNextSync(),
    diskfull: (machine, durationMs, random) => {
      machine.limitDisk(random.below(4096));
      this.after(durationMs, () => machine.limitDisk(undefined));
    },
    bitflip: (machine, _, random) => {
      if (!this.#mayDamage(machine)) return;
      if (random.below(3) === 0) {
        this.#damageStopped(machine, random);
        return;
      }
      machine.damage("bitflip", random);
      // Some damage is found only by a start.
      if (random.below(2) === 0) machine.endAtOperation(random.below(20), "killed");
    },
    misdirect: (machine, _, random) => {
      if (this.#mayDamage(machine)) machine.damage("misdirect", random);
    },
    diskloss: (machine) => {
      if (this.#mayWipe(machine)) machine.wipe();
    },
    transfer: (machine, _, random) => {
      const to: NodeId = nodeId(this.#other(machine, random).name);
      const shard: ShardId | undefined =
        random.below(2) === 0 ? undefined : shardId(random.below(this.#options.shards));
      machine.execute({ kind: "transferLeader", to, shard, forwarded: false }, "redirect");
    },
  };

  /** Flips a bit on the disk of a node after an orderly stop, when the log has a recorded end. */
  #damageStopped(machine: SimulatedMachine, random: Random): void {
    machine.stop();
    if (machine.isStopping) this.#toDamage.set(machine, random);
    else machine.damage("bitflip", random, !machine.isRunning);
  }

  /** Called for each Raft message before it is sent. */
  onMessage(message: GroupMessage): void {
    if (this.#triggers.length === 0) return;
    const fired = this.#triggers.filter(({ event }) => MESSAGE_TRIGGERS[event]?.(message) === true);
    if (fired.length === 0) return;
    this.#triggers = this.#triggers.filter((trigger) => !fired.includes(trigger));
    for (const { event, fault } of fired) {
      this.#options.trace(`${message.from} ${event}, to ${message.to}`);
      this.#due.push(() => fault(message));
    }
  }

  /** Called with each event of the trace. Some are log lines of nodes about their disk activity. */
  onEvent(event: string): void {
    if (event.endsWith(NODE_LOGS.sendsSnapshot)) this.#disturbStream();
    if (event.endsWith("has stopped")) this.#stopped(event);
    const activity = Object.keys(DISK_TRIGGERS).find((name) => event.endsWith(DISK_TRIGGERS[name]!));
    if (activity === undefined || this.#isHealed) return;
    const machine = this.#options.machines.find(({ name }) => event.startsWith(`${name} `));
    if (machine === undefined) return;
    const fired = this.#triggers.some(({ event }) => event === activity);
    this.#triggers = this.#triggers.filter(({ event }) => event !== activity);
    const endangersDiskWork = this.#options.endangersDiskWork === true && this.#random.below(3) === 0;
    if (!fired && !endangersDiskWork) return;
    this.#options.trace(`${machine.name} will crash during this`);
    if (this.#random.below(2) === 0) {
      machine.endAtOperation(
        this.#random.below(TRIGGERED_OPERATIONS),
        this.#random.below(4) === 0 ? "killed" : "powerLost",
      );
      return;
    }
    // Other files become durable before the Raft log entries that were written earlier.
    machine.holdLog(HELD_MS);
    const { process } = machine;
    this.after(this.#random.float() * HELD_MS, () => {
      if (machine.process === process) machine.end("powerLost");
    });
  }

  #stopped(event: string): void {
    for (const [machine, random] of this.#toDamage) {
      if (!event.startsWith(`${machine.name} `)) continue;
      this.#toDamage.delete(machine);
      if (!this.#isHealed && this.#mayDamage(machine)) machine.damage("bitflip", random, true);
    }
  }

  /** Snapshot streams are short, so messages are lost from their start on. */
  #disturbStream(): void {
    if (this.#isHealed || !this.#losesMessages || this.#random.below(3) === 0) return;
    this.#degradeNetwork("lossPercent", 5 + this.#random.below(30), STREAM_MS);
  }

  /** Runs the faults that the last messages triggered. */
  runTriggered(): void {
    if (this.#due.length === 0) return;
    const due = this.#due;
    this.#due = [];
    for (const fault of due) fault();
  }

  /**
   * Sets a trigger: when a node sends a certain message or logs a certain line, a fault hits that node or the
   * receiver.
   */
  #setTrigger(durationMs: number, random: Random): void {
    const { machines, clock } = this.#options;
    const names = [...Object.keys(MESSAGE_TRIGGERS), ...Object.keys(DISK_TRIGGERS)];
    const event = names[random.below(names.length)]!;
    const isSender = random.below(3) > 0;
    const delayMs = random.below(2) === 0 ? undefined : random.float() * 40;
    const choice = random.below(6);
    const fault = ({ from, to }: Pick<GroupMessage, "from" | "to">): void => {
      const machine = machines.find(({ name }) => name === (isSender ? from : to));
      if (machine === undefined || this.#isHealed) return;
      if (choice < 2) machine.end("powerLost");
      else if (choice === 2) machine.end("killed");
      else if (choice === 3) this.#isolate(machine, durationMs);
      else if (choice === 4) this.#partition(machine, durationMs, random);
      // A process may crash while it works, but it can pause only afterwards.
      else this.after(0, () => this.#faults.pause(machine, durationMs, random));
    };
    const trigger: Trigger = {
      event,
      fault: (message) =>
        delayMs === undefined ? fault(message) : this.after(delayMs, () => fault(message)),
    };
    this.#options.trace(`a fault is set for a node that ${event}`);
    this.#triggers = [...this.#triggers, trigger];
    clock.timer(TRIGGER_MS, () => {
      this.#triggers = this.#triggers.filter((other) => other !== trigger);
    });
  }

  /** Cuts a machine off from all others, without breaking connections. */
  #isolate(machine: SimulatedMachine, durationMs: number): void {
    const { network, machines } = this.#options;
    const set = (to: LinkState): void => network.setLinks(machine.name, machines, to);
    this.#trace(`${machine.name} is cut off from the others`, durationMs);
    set("stalled");
    this.after(durationMs, () => set("open"));
  }

  #degradeNetwork(
    what: "lossPercent" | "repeatPercent" | "reorderPercent",
    percent: number,
    durationMs: number,
  ): void {
    const { network } = this.#options;
    network[what] = percent;
    this.#trace(`${what} is ${percent}`, durationMs);
    this.after(durationMs, () => {
      network[what] = 0;
    });
  }

  #endMany(random: Random): void {
    for (const machine of this.#options.machines) {
      if (random.below(4) > 0) machine.end(random.below(2) === 0 ? "powerLost" : "killed");
    }
  }

  /** Moves a machine to another host: it pauses, and resumes before its network does. */
  #move(machine: SimulatedMachine, durationMs: number, random: Random, halt: () => void): void {
    const { network } = this.#options;
    const others = this.#others(machine);
    const pauseMs = 500 + durationMs;
    const networkMs = pauseMs + random.float() * 500;
    this.#trace(`${machine.name} is cut off from the others`, networkMs);
    for (const { name } of others) network.setLink(name, machine.name, "stalled");
    halt();
    this.after(pauseMs, () => machine.resume());
    this.after(networkMs, () => {
      for (const { name } of others) network.setLink(name, machine.name, "open");
    });
  }

  /**
   * Splits all machines into two sets. Or it cuts one machine off from one or more others, in one direction
   * or both; the rest then form a bridge.
   */
  #partition(machine: SimulatedMachine, durationMs: number, random: Random): void {
    const { network, machines } = this.#options;
    if (random.below(3) === 0) {
      this.cutOff(
        machines.filter(() => random.below(2) === 0),
        durationMs,
      );
      return;
    }
    const state: LinkState = random.below(3) === 0 ? "refused" : "stalled";
    const way = (["both ways", "both ways", "out", "in"] as const)[random.below(4)]!;
    const all = this.#others(machine);
    const isSome = random.below(2) === 0;
    const some = all.filter(() => isSome && random.below(2) === 0);
    const others = some.length === 0 ? all : some;
    this.#trace(`${machine.name} to ${others.map(({ name }) => name)}, ${way}: ${state}`, durationMs);
    const set = (to: LinkState): void => {
      for (const { name } of others) {
        if (way !== "in") network.setLink(machine.name, name, to);
        if (way !== "out") network.setLink(name, machine.name, to);
      }
    };
    set(state);
    this.after(durationMs, () => set("open"));
  }

  /** Cuts machines off one after the other, and reconnects them in another order. */
  #swizzle(durationMs: number, random: Random): void {
    const { network, machines } = this.#options;
    const chosen = machines.filter(() => random.below(3) > 0);
    const set = ({ name }: SimulatedMachine, to: LinkState): void => network.setLinks(name, machines, to);
    this.#trace(`${chosen.map(({ name }) => name)} are cut off one after the other`, durationMs);
    for (const machine of chosen) {
      this.after((random.float() * durationMs) / 2, () => set(machine, "stalled"));
      this.after((0.5 + random.float() / 2) * durationMs, () => set(machine, "open"));
    }
  }

  #others(machine: SimulatedMachine): SimulatedMachine[] {
    return this.#options.machines.filter((other) => other !== machine);
  }

  #other(machine: SimulatedMachine, random: Random): SimulatedMachine {
    const others = this.#others(machine);
    return others[random.below(others.length)]!;
  }

  #trace(event: string, durationMs: number): void {
    this.#options.trace(`${event} for ${durationMs.toFixed(0)} ms`);
  }

  /** Runs `action` later, unless the faults have ended by then. */
  after(delayMs: number, action: () => void): void {
    this.#options.clock.timer(delayMs, () => {
      if (!this.#isHealed) action();
    });
  }
}
