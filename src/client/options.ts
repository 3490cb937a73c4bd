/** The options of `connect` and of the client's methods. */
import type { Consistency, KeyspaceMode, QuorumLevel, QuorumSettings } from "../../protocol/messages.ts";
import type { Bytes } from "./bytes.ts";

/**
 * `host:port`, several of them in an array or separated by commas, or a `flotilla://`, `redis://` or
 * `rediss://` URL.
 */
export type ClusterLocation = string | readonly string[];

export interface ConnectOptions extends Omit<ClientOptions, "addresses"> {
  /**
   * Default: the environment variable `FLOTILLA_ADDR`, or else the local cluster of `flotilla start`. Only
   * then do `FLOTILLA_USER`, `FLOTILLA_PASSWORD`, `FLOTILLA_TLS_CA`, `FLOTILLA_TLS_CERT` and
   * `FLOTILLA_TLS_KEY` stand in for the options `user`, `password` and `tls`.
   */
  readonly addresses?: ClusterLocation | undefined;
}

export interface ClientOptions {
  /** `host:port` of one or more nodes. The client learns the other nodes from them. */
  readonly addresses: readonly string[];
  /**
   * Encrypts all connections. `true`: trusts the authorities of the system. `ca`: PEM text of the authorities
   * to trust instead; `cert` and `key`: the client's own certificate. Default: no encryption.
   */
  readonly tls?: boolean | ClientTls;
  /**
   * The user of `password`. Without a password, the client acts as the user of its certificate, or as
   * `default`.
   */
  readonly user?: string;
  readonly password?: Bytes;
  /** The timeout of a request, with all retries. Default 5000 ms. */
  readonly requestTimeoutMs?: number;
  /** The timeout for connecting to a node. Default 1000 ms. */
  readonly connectTimeoutMs?: number;
  /**
   * When a node has been silent for this long, requests that are safe to repeat are sent to another node. A
   * leaderless write moves at most twice. A request that needs no leader stops moving when a node that it
   * has left responds again. Default 300 ms.
   */
  readonly quietMs?: number;
  /**
   * When a node has been silent for this long while requests wait, its connection is closed. Default 3500 ms.
   */
  readonly silenceMs?: number;
  /**
   * Use sessions, so that a write happens once even if it was sent again after a lost answer. Default true.
   * Without sessions a write whose answer is lost fails with the outcome `unknown`, but the first write to
   * each shard is faster.
   */
  readonly sessions?: boolean;
  /** The maximum number of unanswered writes of a session; further writes wait. Default 1024. */
  readonly sessionWindow?: number;
}

/** PEM texts. */
export interface ClientTls {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Decrypts an encrypted `key`. */
  readonly passphrase?: string;
}

export interface ReadOptions {
  /**
   * `linearizable` (default): reads the latest acknowledged write. `lease`: the same and faster, if the
   * cluster was started with a bound on clock drift and no clock exceeds it. `stale`: reads from a near
   * replica, which may be behind. In a leaderless keyspace: how many replicas have to answer (`one`,
   * `quorum`, `all` or a number); default: as the keyspace says.
   */
  readonly consistency?: Consistency;
}

/** For writes to leaderless keyspaces. */
export interface WriteOptions {
  /** How many replicas have to acknowledge the write. Default: as the keyspace says. */
  readonly consistency?: QuorumLevel;
  /** The `context` of `getSiblings`: the write replaces the values that it returned, and no others. */
  readonly context?: Uint8Array;
}

export interface KeyspaceOptions {
  /** `raft` (default): linearizable; `quorum`: leaderless, any replica takes reads and writes. */
  readonly mode?: KeyspaceMode;
  /**
   * Of a leaderless keyspace: how many replicas answer a read or a write that does not say so itself. Default
   * `quorum`.
   */
  readonly read?: QuorumLevel;
  readonly write?: QuorumLevel;
  /**
   * Of a leaderless keyspace, what becomes of concurrent writes. `lww` (default): the last writer wins;
   * `siblings`: all values stay until a client has seen them; `counter`: values are numbers, and increments
   * add up.
   */
  readonly conflicts?: QuorumSettings["conflicts"];
  /**
   * Of a leaderless keyspace: acknowledge writes although too few replicas answer, as long as one does. It
   * keeps the writes for the others, and loses them with its disk. Default false.
   */
  readonly sloppy?: boolean;
  /**
   * All keys lie in one shard, so its transactions never need the coordinator. Not of a leaderless keyspace.
   * Default false.
   */
  readonly colocated?: boolean;
  /**
   * If the reply to a blocking pop does not reach the client's socket, the elements return to their key. Not
   * of a leaderless keyspace. Default true.
   */
  readonly redeliver?: boolean;
}

export interface BatchOptions {
  /**
   * Write all entries or none. With several groups, the batch is fastest if its keys share a hash tag.
   * Default true, except in a leaderless keyspace.
   */
  readonly atomic?: boolean;
}

export interface CommandOptions {
  /** Ends the wait for the reply. The call rejects with TIMEOUT, and a blocked command is cancelled. */
  readonly signal?: AbortSignal | undefined;
}
