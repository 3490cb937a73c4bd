/**
 * The timings of a node. Users set those of `TIMING_SETTINGS`; `timingsOf` derives what the parts of a node
 * need. Nothing adapts by itself: an operator knows the network and the disks.
 */
import { assert } from "../lib/assert.ts";
import { isLeaseSafe } from "../raft/lease.ts";
import { flagOf, SettingError, wholeNumber } from "./setting.ts";

/** All nodes of a cluster should have the same values. */
export const TIMING_SETTINGS = {
  tickMs: {
    ...milliseconds(50),
    help: "one tick of Raft; the heartbeat interval, the election timeout and the idle time must be multiples of it",
  },
  heartbeatMs: {
    ...milliseconds(100),
    help: "interval of the heartbeats that an idle leader sends",
  },
  electionTimeoutMs: {
    ...milliseconds(500),
    help: "a follower that hears no leader for this long, or a little longer, starts an election",
  },
  requestTimeoutMs: {
    ...milliseconds(5_000),
    help: "how long a request may wait inside a node",
  },
  blockingOutageMs: {
    ...milliseconds(15_000),
    help: "how long a blocking Redis command such as BLPOP keeps waiting through an outage (0: no longer than other commands)",
  },
  idleMs: {
    ...milliseconds(2_000),
    help: "a shard without requests for this long stops its heartbeats until the next request",
  },
  lostAfterMs: {
    ...milliseconds(300_000),
    help: "re-replicate a node's shards after it has been down this long",
  },
  commandCpuMs: {
    ...milliseconds(900),
    help: "CPU time after which a command that cannot pause is refused; the node serves no other client meanwhile",
  },
  scriptCpuMs: {
    ...milliseconds(2_000),
    help: "the same for a Lua script or function; keep both below half of --request-timeout-ms",
  },
  transactionCpuMs: {
    ...milliseconds(0),
    help: "CPU time after which a whole Redis transaction is rolled back (0: the request timeout, or a higher limit of a command or script)",
  },
  leaseDriftPercent: {
    placeholder: "percent",
    help: "most that a clock of the cluster runs faster or slower than real time; allows reads by lease (0: no leases)",
    default: 0,
    parse: parsePercent,
  },
} as const;

export type TimingOptions = { readonly [Key in keyof typeof TIMING_SETTINGS]: number };

const KEYS = Object.keys(TIMING_SETTINGS) as (keyof TimingOptions)[];

export const DEFAULT_TIMING_OPTIONS = Object.fromEntries(
  KEYS.map((key) => [key, TIMING_SETTINGS[key].default]),
) as TimingOptions;

/** One day. */
const TIME_MS_MAX = 86_400_000;
/** Clocks that drift further apart are broken. */
const DRIFT_PERCENT_MAX = 40;
/** A leader keeps its leadership when two heartbeats in a row are lost. */
const HEARTBEATS_PER_ELECTION = 3;
/** The longest election timeout, which is twice the shortest, and another election after it. */
const ELECTIONS_PER_REQUEST = 4;

function milliseconds(byDefault: number) {
  return { placeholder: "ms", default: byDefault, parse: parseMilliseconds } as const;
}

function parseMilliseconds(text: string): number {
  const value = wholeNumber(text);
  if (value !== undefined) return value;
  throw new SettingError(`must be a whole number of milliseconds, found "${text}"`);
}

function parsePercent(text: string): number {
  const value = wholeNumber(text);
  if (value !== undefined) return value;
  throw new SettingError(`must be a whole number of percent, without a sign, found "${text}"`);
}

/** Which rule these timings break, with the names of the flags and their values; `undefined` if none. */
export function faultOfTimings(options: TimingOptions): string | undefined {
  const name = (key: keyof TimingOptions) => `--${flagOf(key)} (${options[key]})`;
  for (const key of KEYS) {
    const value = options[key];
    const mayBeZero = key === "transactionCpuMs" || key === "blockingOutageMs";
    if (key === "leaseDriftPercent" || (mayBeZero && value === 0)) continue;
    if (!Number.isInteger(value) || value < 1 || value > TIME_MS_MAX) {
      return `--${flagOf(key)} must be a whole number of milliseconds from 1 to ${TIME_MS_MAX}, found ${value}`;
    }
  }
  for (const key of ["heartbeatMs", "electionTimeoutMs", "idleMs"] as const) {
    if (options[key] % options.tickMs !== 0) {
      return `${name(key)} must be a multiple of ${name("tickMs")}`;
    }
  }
  const { heartbeatMs, electionTimeoutMs, requestTimeoutMs, idleMs, lostAfterMs, leaseDriftPercent } =
    options;
  if (
    !Number.isInteger(leaseDriftPercent) ||
    leaseDriftPercent < 0 ||
    leaseDriftPercent > DRIFT_PERCENT_MAX
  ) {
    return `--${flagOf("leaseDriftPercent")} must be a whole number from 1 to ${DRIFT_PERCENT_MAX}, or 0 for no leases, found ${leaseDriftPercent}`;
  }
  if (leaseDriftPercent > 0 && leaseMsOf(options) < 1) {
    return `${name("leaseDriftPercent")} leaves no time for a lease within ${name("electionTimeoutMs")}: a lease must end before an election can`;
  }
  if (electionTimeoutMs < HEARTBEATS_PER_ELECTION * heartbeatMs) {
    return `${name("electionTimeoutMs")} must be at least ${HEARTBEATS_PER_ELECTION} times ${name("heartbeatMs")}: a leader must keep its leadership when two heartbeats are lost`;
  }
  if (requestTimeoutMs < ELECTIONS_PER_REQUEST * electionTimeoutMs) {
    return `${name("requestTimeoutMs")} must be at least ${ELECTIONS_PER_REQUEST} times ${name("electionTimeoutMs")}: a request must outlast the longest election timeout and the election after it`;
  }
  if (idleMs < electionTimeoutMs) {
    return `${name("idleMs")} must be at least ${name("electionTimeoutMs")}: heartbeats may stop only when all replicas are known to be up`;
  }
  if (lostAfterMs < ELECTIONS_PER_REQUEST * electionTimeoutMs) {
    return `${name("lostAfterMs")} must be at least ${ELECTIONS_PER_REQUEST} times ${name("electionTimeoutMs")}: a restart must not count as a loss`;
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
  /**
   * A node gives up its leaderships after one log sync this slow, or when most syncs take a quarter of it.
   */
  readonly slowSyncMs: number;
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
  return {
    tickMs,
    heartbeatTicks: heartbeatMs / tickMs,
    electionTicks: electionTimeoutMs / tickMs,
    quiesceTicks: idleMs / tickMs,
    silentLeaderMs: 1.5 * electionTimeoutMs,
    requestTimeoutMs,
    forwardWaitMs: requestTimeoutMs / 2,
    leaseMs,
    promiseMs: leaseMs === 0 ? 0 : promiseMsOf(options),
    maintenanceMs: 1_000,
    lostAfterMs: options.lostAfterMs,
    diskFullRetryMs: 500,
    handoverMs: Math.max(2_000, 2 * electionTimeoutMs),
    settleMs: 200,
    slowSyncMs: electionTimeoutMs / 2,
    calmMs: 10 * electionTimeoutMs,
    statusTimeoutMs: 1_000,
    // A stopping node waits for the requests that are under way.
    stopMsMax: requestTimeoutMs + 10_000,
  };
}

export const DEFAULT_TIMINGS: NodeTimings = timingsOf(DEFAULT_TIMING_OPTIONS);
