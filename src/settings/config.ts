/**
 * The configuration of a node, and limits that concern the node as a whole. `node-settings.ts` has the flags,
 * `timings.ts` the timings; the limits of a single part stand with that part.
 */
import type { NodeId } from "../../protocol/ids.ts";
import { type ExternalPort, formatAddress } from "../lib/address.ts";
import { MOVE_LIMITS, type MoveLimits } from "../placement/plan.ts";
import type { GivenSettings, PlainSettings } from "./plain-settings.ts";
import type { TimingOptions } from "./timings.ts";

/** `GivenSettings` adds a property for each row of `plain-settings.ts`. */
export interface NodeConfig extends GivenSettings {
  readonly id: NodeId;
  /** The name or address to listen on; `0.0.0.0` is every address of this machine. */
  readonly host: string;
  readonly port: number;
  readonly dataDirectory: string;
  /**
   * `host:port` where clients and other nodes reach this node, if it differs from the address to listen on.
   */
  readonly address?: string | undefined;
  /** A second port, whose Redis clients are told other addresses for the nodes. */
  readonly external?: ExternalPort | undefined;
  /** `undefined`: the node opens no HTTP port. */
  readonly http?: HttpConfig | undefined;
  /** The failure domains of this node (`host`, `zone`), and its `weight`. */
  readonly labels?: Readonly<Record<string, string>>;
  /**
   * The initial members of the cluster, sorted by id, this node included. Empty: it is alone, joins a
   * cluster, or belongs to one.
   */
  readonly members: readonly Member[];
  /** Addresses of nodes of the cluster to join. */
  readonly seeds?: readonly string[];
  /** The member in whose place the node joins. */
  readonly replaces?: NodeId | undefined;
  /**
   * Proves that the node may join a cluster with users. Empty once the node has joined, because the setting
   * still tells the node to expect users.
   */
  readonly joinToken?: string | undefined;
  /** The number of a start that ran on another data directory, which this one replaces. */
  readonly supersedeStart?: number | undefined;
  /** The keyspaces in which redelivery stays off when the feature level rises to 10. */
  readonly keepRedeliveryOff?: readonly string[] | undefined;
  /** The paths of this node's certificate, its key, and the certificates of the authority. */
  readonly tls?: { readonly cert: string; readonly key: string; readonly ca: string } | undefined;
  /** Has the secret with which nodes without certificates prove their identity. */
  readonly clusterSecretFile?: string | undefined;
  /** Let the cluster record that no node may accept connections without TLS. */
  readonly requireTls?: boolean | undefined;
  /** Refuse clients that have not authenticated, even those of this machine. */
  readonly requireAuth?: boolean | undefined;
  /** Accept clients and nodes from other machines without credentials. */
  readonly allowAnonymous?: boolean | undefined;
  /** Do not enforce the certificate or the secret yet. `false`: all other nodes have theirs. */
  readonly allowPlain?: boolean | undefined;
  /** Timings that differ from the defaults. */
  readonly timings?: Partial<TimingOptions>;
}

export interface HttpConfig {
  /** The name or address to listen on. */
  readonly host: string;
  readonly port: number;
  /** `host:port` where clients reach the HTTP port; `undefined`: derived from the address of the node. */
  readonly address: string | undefined;
  /** Additional names that the `Host` header may have. */
  readonly hostNames: readonly string[];
}

export interface Member {
  readonly id: NodeId;
  /** Where the other nodes reach it. */
  readonly host: string;
  readonly port: number;
  /** `host:port`, with brackets around an IPv6 address. */
  readonly address: string;
}

const MIB = 1024 * 1024;

/** How much a leader sends to a follower before it is acknowledged. */
export interface ReplicationLimits {
  /** The maximum number of bytes of entries in one append. */
  readonly appendBytesMax: number;
  /** The same for a probe. It is repeated, so it must stay below the size that makes a node pause. */
  readonly probeBytesMax?: number;
  /** The maximum number of unacknowledged appends to one follower, and their bytes. */
  readonly inflightAppendsMax: number;
  readonly inflightBytesMax: number;
}

/** How many requests may wait inside a node. */
export interface WaitingLimits {
  /**
   * The maximum number of writes of a group, and of reads for each of its shards, that wait for a majority.
   */
  readonly requestsMax: number;
  /** The maximum number of bytes of forwarded requests without an answer. */
  readonly forwardedBytesMax: number;
}

export const DEFAULT_LIMITS = {
  /** An entry that reaches this size is proposed at once; later writes of the turn go into the next entry. */
  entryBytesMax: 1 * MIB,
  waiting: { requestsMax: 65_536, forwardedBytesMax: 256 * MIB },
  /** The maximum number of snapshots that a node sends at the same time. */
  snapshotStreamsMax: 2,
  replication: { appendBytesMax: 1 * MIB, inflightAppendsMax: 64, inflightBytesMax: 4 * MIB },
  /**
   * `gathers`: scans of all shards that this node coordinates. `shardScans`: scans of one shard or group that
   * it serves.
   */
  scans: {
    gathers: { activeMax: 8, waitingMax: 4096, waitMsMax: 5_000 },
    shardScans: { activeMax: 32, waitingMax: 16_384, waitMsMax: 5_000 },
  },
  /**
   * The maximum number of snapshots that a node keeps for scanning clients. A scan takes one per shard, and
   * one node may lead all shards.
   */
  readingSnapshotsMax: 16_384,
  /** Requests that this node forwards to leaders, for clients that do not know the shards. */
  forwarding: { retryMs: 20, waitingMax: 65_536 },
} as const;

export const DEFAULT_HOST = "127.0.0.1";
export const DEFAULT_PORT = 7001;

/** The limits for moving replicas while this node leads the system group. */
export function moveLimitsOf({ moveMibPerSecond }: PlainSettings): MoveLimits {
  return { ...MOVE_LIMITS, bytesPerSecond: moveMibPerSecond * MIB };
}

export function logBytesOf({ historyMib }: PlainSettings): number {
  return historyMib * MIB;
}

export function memberAt(id: NodeId, host: string, port: number): Member {
  return { id, host, port, address: formatAddress({ host, port }) };
}

/** Where clients and other nodes reach the node. */
export function addressOf({ id, address, members, host, port }: NodeConfig): string {
  const self = members.find((member) => member.id === id) ?? memberAt(id, reachableHost(host), port);
  return address ?? self.address;
}

/** The host for clients of a listener on `host`: `0.0.0.0` and `::` are no addresses to connect to. */
export function reachableHost(host: string): string {
  return host === "0.0.0.0" || host === "::" ? DEFAULT_HOST : host;
}
