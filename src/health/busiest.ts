/** The busiest keys and commands of the last minute, as estimated from samples of the requests. */
import type { MissingNode } from "./request-history.ts";

export type ClientProtocolName = "redis" | "binary" | "http";

export interface Estimate {
  readonly requests: number;
  /** The variance of `requests`; 0 if every request was sampled. */
  readonly variance: number;
}

export interface BusyCommand extends Estimate {
  readonly protocol: ClientProtocolName;
  readonly command: string;
}

export interface BusyKey extends Estimate {
  readonly keyspace: string;
  readonly key: string | { readonly base64: string };
  /** Set if `key` is only the beginning of a long key: a hash of the whole key. */
  readonly hash?: number | undefined;
  /** The requests by command. */
  readonly commands: Readonly<Record<string, number>>;
}

export interface Busiest {
  readonly commands: readonly BusyCommand[];
  readonly keys: readonly BusyKey[];
}

/** The body of `GET /v1/busiest`. Both lists begin with the busiest entry. */
export interface ClusterBusiest extends Busiest {
  /** Without the permission to list keys, `keys` is empty. */
  readonly mayListKeys: boolean;
  readonly missing: readonly MissingNode[];
}

const KEYS_MAX = 50;
/**
 * Among many keys with equal load, some are sampled a few times by chance. A listed estimate is at least this
 * many standard errors.
 */
const STANDARD_ERRORS_MIN = 3;

/** Adds up the estimates of the nodes, and keeps the busiest keys. */
export function clusterBusiest(nodes: readonly Busiest[]): Busiest {
  const commands = Map.groupBy(
    nodes.flatMap((node) => node.commands),
    ({ protocol, command }) => `${protocol} ${command}`,
  );
  const keys = Map.groupBy(
    nodes.flatMap((node) => node.keys),
    ({ keyspace, key, hash }) => JSON.stringify([keyspace, key, hash]),
  );
  const isSampled = nodes.some((node) => node.commands.some(({ variance }) => variance > 0));
  return {
    commands: [...commands.values()].map(added).sort(byRequests),
    keys: [...keys.values()]
      .map((same) => ({ ...added(same), commands: commandsOf(same) }))
      .filter((key) => isReliable(key, isSampled))
      .sort(byRequests)
      .slice(0, KEYS_MAX),
  };
}

function added<Entry extends Estimate>(same: readonly Entry[]): Entry {
  const sum = (field: keyof Estimate): number => same.reduce((total, entry) => total + entry[field], 0);
  return { ...same[0]!, requests: sum("requests"), variance: sum("variance") };
}

function commandsOf(same: readonly BusyKey[]): BusyKey["commands"] {
  const sums: Record<string, number> = {};
  for (const { commands } of same) {
    for (const [command, requests] of Object.entries(commands))
      sums[command] = (sums[command] ?? 0) + requests;
  }
  return sums;
}

/**
 * If requests were skipped, a key that was seen only in a quiet moment has no variance, but its count is
 * still uncertain.
 */
function isReliable({ requests, variance }: Estimate, isSampled: boolean): boolean {
  return requests >= STANDARD_ERRORS_MIN * Math.sqrt(Math.max(variance, isSampled ? requests : 0));
}

function byRequests(a: Estimate, b: Estimate): number {
  return b.requests - a.requests;
}
