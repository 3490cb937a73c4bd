/**
 * The timings of a node. Users set some of `TIMING_SETTINGS`, and `completeTimings` chooses the others to
 * fit. `timingsOf` then derives what the parts of a node need.
 * `docs/internals/decisions/time-and-memory.md#stalls` explains the defaults.
 */
import { assert } from "../lib/assert.ts";
import { isLeaseSafe } from "../raft/lease.ts";
import { flagOf, SAME_ON_ALL_NODES, type Setting, syntax, wholeNumber } from "./setting.ts";

/** One day. */
const TIME_MS_MAX = 86_400_000;
/** Clocks that drift further apart are broken. */
const DRIFT_PERCENT_MAX = 40;
/** A leader keeps its leadership when two heartbeats in a row are lost. */
const HEARTBEATS_PER_ELECTION = 3;
/** The longest election timeout, which is twice the shortest, and another election after it. */
const ELECTIONS_PER_REQUEST = 4;
/** The default election timeout for some settings; see `defaultElectionTimeoutMs`. */
const SHORT_ELECTION_TIMEOUT_MS = 500;

/**
 * The default limit of a long step, and those of all other work
 * (`docs/internals/decisions/time-and-memory.md#long-steps`).
 */
const LONG_CPU_MS = 30_000;
const USUAL_CPU_LIMITS = { commandCpuMs: 900, scriptCpuMs: 2_000 };

/** The length of a lease follows from the tick and the election timeout, and nodes compare it. */
export const ONLY_WITHOUT_LEASES =
  "Only without leases. Give all nodes the same value. If the cluster uses `--lease-drift-percent`, stop all nodes first, and then start all of them with the new value.";

/** `faultOfTimings` checks the range, because a program can also pass timings without parsing them. */
interface Timing extends Setting<number> {
  readonly default: number;
  readonly min: number;
  readonly max: number;
}

export const TIMING_SETTINGS = {
  tickMs: {
    ...milliseconds(50),
    help: "interval of the Raft timer; --heartbeat-ms, --election-timeout-ms and --idle-ms must be multiples of it",
    cost: "A shorter tick uses more CPU time, even when the node is idle.",
    rollingRestart: ONLY_WITHOUT_LEASES,
  },
  heartbeatMs: {
    ...milliseconds(100),
    defaultText: "100, but at most a third of --election-timeout-ms",
    help: "interval at which a leader sends heartbeats to its followers",
    cost: "A shorter interval uses more CPU time and network bandwidth. A longer interval needs a longer election timeout.",
    rollingRestart:
      "Yes. If the new interval needs a longer election timeout, raise that timeout on all nodes first. Give all nodes the same value.",
  },
  electionTimeoutMs: {
    ...milliseconds(1_000),
    defaultText:
      "1000, but 500 with leases or if --idle-ms is below 1000, or --request-timeout-ms or --lost-after-ms below 4000",
    help: "a follower starts an election if it hears nothing from its leader for this long, plus a short delay",
    details:
      "Raise the timeout if leaders change often because the machines stall, or because the network or the disks are slow. Above 1000, the times after which a peer counts as down and a disk as slow grow in proportion. With the default tick, the other timings allow values from 150 to 21600000.",
    cost: "With a longer timeout, requests wait longer for a new leader after a machine or its network fails. With a shorter timeout, brief delays cause needless elections.",
    rollingRestart: ONLY_WITHOUT_LEASES,
  },
  requestTimeoutMs: {
    ...milliseconds(5_000),
    defaultText: "5000, but at least 5 times --election-timeout-ms",
    help: "how long a request may wait inside this node before it fails",
    cost: "With a longer timeout, clients wait longer for an error during an outage, and waiting requests hold memory for longer.",
    rollingRestart: SAME_ON_ALL_NODES,
  },
  blockingOutageMs: {
    ...milliseconds(15_000, 0),
    help: "how much longer than other requests a Redis command waits during an outage; with --redis-outage errors, only blocking commands such as BLPOP do",
    cost: "With a longer time, Redis clients learn of an outage later, and stay longer on a node that is cut off.",
    rollingRestart: SAME_ON_ALL_NODES,
  },
  idleMs: {
    ...milliseconds(2_000),
    defaultText: "2000, but at least --election-timeout-ms",
    help: "a Raft group that gets no request for this long stops sending heartbeats until its next request",
    cost: "With a longer time, idle groups use more CPU time and network bandwidth for heartbeats.",
    rollingRestart: SAME_ON_ALL_NODES,
  },
  lostAfterMs: {
    ...milliseconds(300_000),
    defaultText: "300000, but at least 4 times --election-timeout-ms",
    help: "when a node has been down for this long, the cluster copies its shards to other nodes",
    details: "The cluster can do this only if it has more nodes than replicas.",
    cost: "With a shorter time, a slow restart makes the cluster copy data needlessly. With a longer time, the cluster runs with fewer copies for longer after a real loss.",
    rollingRestart: SAME_ON_ALL_NODES,
  },
  commandCpuMs: {
    ...milliseconds(LONG_CPU_MS),
    help: "CPU time after which this node refuses a command that cannot pause, such as a large write",
    details: lowerDefault(USUAL_CPU_LIMITS.commandCpuMs),
    cost: "The node serves no other client while such a command runs. A higher limit therefore lets one command delay all clients for longer.",
    rollingRestart: SAME_ON_ALL_NODES,
  },
  scriptCpuMs: {
    ...milliseconds(LONG_CPU_MS),
    help: "CPU time after which this node stops a Lua script or function",
    details: lowerDefault(USUAL_CPU_LIMITS.scriptCpuMs),
    cost: "The node serves no other client while a script runs. A higher limit therefore lets one script delay all clients for longer.",
    rollingRestart: SAME_ON_ALL_NODES,
  },
  transactionCpuMs: {
    ...milliseconds(0, 0),
    help: "CPU time after which this node rolls back a whole Redis transaction; 0 means the highest of --request-timeout-ms, --command-cpu-ms and --script-cpu-ms",
    cost: "The node serves no other client while a transaction runs. A higher limit therefore lets one transaction delay all clients for longer.",
    rollingRestart: SAME_ON_ALL_NODES,
  },
  leaseDriftPercent: {
    ...syntax("percent", "a whole number of percent, without a sign", wholeNumber),
    range: `a whole number from 1 to ${DRIFT_PERCENT_MAX}, or 0 for no leases`,
    min: 0,
    max: DRIFT_PERCENT_MAX,
    default: 0,
    help: "turn on lease reads, assuming that no clock in the cluster runs fast or slow by more than this percentage; this makes failover slower, and 0 turns leases off",
    details:
      "A leader that holds a lease answers [lease reads](../consistency.md#raft-keyspaces) without asking a majority of the replicas. Only reads that ask for a lease use one; `--redis-reads lease` asks for it on behalf of Redis clients.",
    cost:
      "Leases turn off fast failover. Without leases, followers elect a new leader as soon as their connection to the old leader breaks. With leases, they always wait for a full election timeout. " +
      "A lease read can also return a stale value if a clock drifts by more than this percentage.",
    rollingRestart:
      "No. Nodes refuse to connect to a node that has another value. Stop all nodes, and then start all of them with the new value.",
  },
} satisfies Record<string, Timing>;

export type TimingOptions = { readonly [Key in keyof typeof TIMING_SETTINGS]: number };

const KEYS = Object.keys(TIMING_SETTINGS) as (keyof TimingOptions)[];

export const DEFAULT_TIMING_OPTIONS = Object.fromEntries(
  KEYS.map((key) => [key, TIMING_SETTINGS[key].default]),
) as TimingOptions;

/** The Raft cores count these timings in ticks. */
export const MULTIPLES_OF_TICK: readonly (keyof TimingOptions)[] = [
  "heartbeatMs",
  "electionTimeoutMs",
  "idleMs",
];

/** The timing `longer` must be at least `times` as long as the timing `shorter`. */
interface TimingRule {
  readonly longer: keyof TimingOptions;
  readonly times: number;
  readonly shorter: keyof TimingOptions;
  readonly reason: string;
}

export const TIMING_RULES: readonly TimingRule[] = [
  {
    longer: "electionTimeoutMs",
    times: HEARTBEATS_PER_ELECTION,
    shorter: "heartbeatMs",
    reason: "a leader must keep its leadership when two heartbeats are lost",
  },
  {
    longer: "requestTimeoutMs",
    times: ELECTIONS_PER_REQUEST,
    shorter: "electionTimeoutMs",
    reason: "a request must outlast the longest election timeout and the election after it",
  },
  {
    longer: "idleMs",
    times: 1,
    shorter: "electionTimeoutMs",
    reason: "heartbeats may stop only when all replicas are known to be up",
  },
  {
    longer: "lostAfterMs",
    times: ELECTIONS_PER_REQUEST,
    shorter: "electionTimeoutMs",
    reason: "a restart must not count as a loss",
  },
];

function milliseconds(byDefault: number, min = 1): Omit<Timing, "help" | "cost" | "rollingRestart"> {
  return {
    ...syntax("ms", "a whole number of milliseconds", wholeNumber),
    range: `a whole number of milliseconds from ${min} to ${TIME_MS_MAX}`,
    min,
    max: TIME_MS_MAX,
    default: byDefault,
  };
}

function lowerDefault(usualMs: number): string {
  return `The default is ${usualMs} where a step [may not run long](../limits.md#long-steps). A value that you set applies to all steps. A step also ends after 45 s of real time, unless the value is above 45000. Avoid such a value, because the other nodes excuse a pause of at most 60 s.`;
}

type CpuLimits = Pick<TimingOptions, "commandCpuMs" | "scriptCpuMs" | "transactionCpuMs">;

/** The usual CPU limits, and those of long steps. A limit that is given is the same in both. */
export function cpuLimitsOf(given: Partial<TimingOptions> = {}): Record<"usual" | "long", CpuLimits> {
  const limitsOf = (options: TimingOptions): CpuLimits => {
    const { commandCpuMs, scriptCpuMs, transactionCpuMs, requestTimeoutMs } = options;
    const highestMs = Math.max(requestTimeoutMs, commandCpuMs, scriptCpuMs);
    return { commandCpuMs, scriptCpuMs, transactionCpuMs: transactionCpuMs || highestMs };
  };
  return {
    usual: limitsOf(completeTimings({ ...USUAL_CPU_LIMITS, ...given })),
    long: limitsOf(completeTimings(given)),
  };
}

/** Adds the timings that are not given. Those that depend on the election timeout follow it. */
export function completeTimings(given: Partial<TimingOptions> = {}): TimingOptions {
  const defaults = DEFAULT_TIMING_OPTIONS;
  const { tickMs = defaults.tickMs, electionTimeoutMs = defaultElectionTimeoutMs(given) } = given;
  const heartbeatTicksMax = Math.max(1, Math.floor(electionTimeoutMs / HEARTBEATS_PER_ELECTION / tickMs));
  const elections = (count: number): number => Math.min(count * electionTimeoutMs, TIME_MS_MAX);
  return {
    ...defaults,
    electionTimeoutMs,
    heartbeatMs: Math.min(defaults.heartbeatMs, heartbeatTicksMax * tickMs),
    requestTimeoutMs: Math.max(defaults.requestTimeoutMs, elections(5)),
    idleMs: Math.max(defaults.idleMs, electionTimeoutMs),
    lostAfterMs: Math.max(defaults.lostAfterMs, elections(ELECTIONS_PER_REQUEST)),
    ...given,
  };
}

/**
 * The short timeout applies if a given timing is too
 * short for the usual one. It also applies with leases. That must not change, because nodes with leases of
 * different lengths refuse each other.
 */
function defaultElectionTimeoutMs(given: Partial<TimingOptions>): number {
  const usual = { ...DEFAULT_TIMING_OPTIONS, ...given };
  const isTooLong = TIMING_RULES.some(
    ({ longer, times, shorter }) => shorter === "electionTimeoutMs" && usual[longer] < times * usual[shorter],
  );
  return isTooLong || usual.leaseDriftPercent > 0 ? SHORT_ELECTION_TIMEOUT_MS : usual.electionTimeoutMs;
}

/** Which rule these timings break, with the names of the flags and their values; `undefined` if none. */
export function faultOfTimings(options: TimingOptions): string | undefined {
  const name = (key: keyof TimingOptions) => `--${flagOf(key)} (${options[key]})`;
  for (const key of KEYS) {
    const value = options[key];
    const { min, max, range } = TIMING_SETTINGS[key];
    if (!Number.isInteger(value) || value < min || value > max) {
      return `--${flagOf(key)} must be ${range}, found ${value}`;
    }
  }
  for (const key of MULTIPLES_OF_TICK) {
    if (options[key] % options.tickMs !== 0) {
      return `${name(key)} must be a multiple of ${name("tickMs")}`;
    }
  }
  if (options.leaseDriftPercent > 0 && leaseMsOf(options) < 1) {
    return `${name("leaseDriftPercent")} leaves no time for a lease within ${name("electionTimeoutMs")}: a lease must end before an election can`;
  }
  for (const { longer, times, shorter, reason } of TIMING_RULES) {
    if (options[longer] < times * options[shorter]) {
      return `${name(longer)} must be at least ${times === 1 ? "" : `${times} times `}${name(shorter)}: ${reason}`;
    }
  }
  return undefined;
}

/**
 * How long a follower that has heard its leader certainly votes for no other node. It counts whole ticks. The
 * first one may come at once, and a timer may fire up to a millisecond early.
 */
function promiseMsOf({ electionTimeoutMs, tickMs }: TimingOptions): number {
  return (electionTimeoutMs / tickMs - 1) * (tickMs - 1);
}

/**
 * A lease that a slow clock of the leader measures must end before a promise that a fast clock of a voter
 * measures.
 */
function leaseMsOf(options: TimingOptions): number {
  const { leaseDriftPercent: drift } = options;
  return drift === 0 ? 0 : Math.floor(promiseMsOf(options) * (1 - (2 * drift) / 100));
}

/** The timings of the parts of a node. */
export interface NodeTimings {
  /** One tick of the Raft cores. */
  readonly tickMs: number;
  readonly heartbeatTicks: number;
  /** A follower that hears no leader for this many ticks, or a few more, starts an election. */
  readonly electionTicks: number;
  /**
   * A group without requests for this many ticks becomes quiescent: it sends no heartbeats until the next
   * request.
   */
  readonly quiesceTicks: number;
  /**
   * Quiescent groups take a leader for dead after this silence: about when a group with heartbeats would
   * notice.
   */
  readonly silentLeaderMs: number;
  /**
   * A node closes its connections to a peer after this silence, which starts an election if the peer leads.
   */
  readonly peerSilentMs: number;
  /** The coordinator postpones the requests that need a group after this time without its response. */
  readonly silentGroupMs: number;
  /** How long a request may wait inside a node. */
  readonly requestTimeoutMs: number;
  /** How long a request that must be forwarded may wait for a known leader. */
  readonly forwardWaitMs: number;
  /** How long a leader may answer reads after a majority has confirmed it (`raft/lease.ts`); 0: no leases. */
  readonly leaseMs: number;
  /** How long this node votes for no other node after it heard a leader; 0: no leases rely on it. */
  readonly promiseMs: number;
  /** Interval of compacting logs, balancing leaders and completing the facts of the system group. */
  readonly maintenanceMs: number;
  /** A node's shards are re-replicated after it has been down this long. */
  readonly lostAfterMs: number;
  /** Interval of new attempts to write to a full disk. */
  readonly diskFullRetryMs: number;
  /** The maximum time for handing over leaderships when a node stops. */
  readonly handoverMs: number;
  /** The preferred leaders of a new cluster campaign this long after a majority is connected. */
  readonly settleMs: number;
  /** A node gives up its leaderships after one log sync this slow. */
  readonly slowSyncMs: number;
  /** A node gives up its leaderships when most log syncs take this long. */
  readonly sluggishSyncMs: number;
  /** A node takes leaderships back after this long without a slow sync. */
  readonly calmMs: number;
  /** How long a node waits for the status of the others. */
  readonly statusTimeoutMs: number;
  /** The process exits after this long, even if the node has not stopped. */
  readonly stopMsMax: number;
}

/** Derives the timings from options without a fault. */
export function timingsOf(options: TimingOptions): NodeTimings {
  const { tickMs, heartbeatMs, electionTimeoutMs, requestTimeoutMs, idleMs } = options;
  const leaseMs = leaseMsOf(options);
  assert(
    isLeaseSafe(leaseMs, tickMs - 1, electionTimeoutMs / tickMs, options.leaseDriftPercent / 100),
    `a lease of ${leaseMs} ms outlives the promises that it relies on`,
  );
  // A longer election timeout makes a node more patient with peers and disks. A shorter one only speeds up
  // elections.
  const patienceMs = Math.max(electionTimeoutMs, DEFAULT_TIMING_OPTIONS.electionTimeoutMs);
  return {
    tickMs,
    heartbeatTicks: heartbeatMs / tickMs,
    electionTicks: electionTimeoutMs / tickMs,
    quiesceTicks: idleMs / tickMs,
    silentLeaderMs: 1.5 * electionTimeoutMs,
    peerSilentMs: 2 * patienceMs,
    silentGroupMs: Math.min(patienceMs, 2 * electionTimeoutMs),
    requestTimeoutMs,
    forwardWaitMs: requestTimeoutMs / 2,
    leaseMs,
    promiseMs: leaseMs === 0 ? 0 : promiseMsOf(options),
    maintenanceMs: 1_000,
    lostAfterMs: options.lostAfterMs,
    diskFullRetryMs: 500,
    handoverMs: 2 * patienceMs,
    settleMs: 200,
    slowSyncMs: Math.min(2 * patienceMs, requestTimeoutMs / 2),
    sluggishSyncMs: patienceMs / 16,
    calmMs: 5 * patienceMs,
    statusTimeoutMs: 1_000,
    // A stopping node waits for the requests that are under way.
    stopMsMax: requestTimeoutMs + 10_000,
  };
}

export const DEFAULT_TIMINGS: NodeTimings = timingsOf(DEFAULT_TIMING_OPTIONS);
