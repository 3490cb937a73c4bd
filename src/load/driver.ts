/** The interface between the clients of a load and a protocol. */

import type { Clock, Transport } from "../env/env.ts";
import type { Address } from "../lib/address.ts";

/** The kind of a request. A scan asks for `scanLimit` entries, starting at its key. */
export type RequestKind = "get" | "staleGet" | "put" | "scan";

/**
 * Sends requests of numbered clients, each of which has at most one in flight. The state of a request is in
 * arrays indexed by the client's number, so no object is created for it.
 */
export interface Driver extends ResendCounts {
  /** Connects. Rejects with an error that lists what could not be reached. */
  open(listener: DriverListener): Promise<void>;
  /**
   * Sends a request of `client`, at the latest at the end of this turn of the event loop. The listener gets
   * exactly one answer in a later turn. A request without an answer times out.
   */
  submit(client: number, kind: RequestKind, key: number, scanLimit: number, nowMs: number): void;
  /** Closes all connections. Requests in flight get no answer. */
  close(): void;
}

/** How often a driver sent requests again. Neither count is an error. */
export interface ResendCounts {
  /** After NOT_LEADER. */
  readonly redirects: number;
  /** After another retryable error or a lost connection. */
  readonly retries: number;
}

/** The options of every driver. */
export interface DriverDependencies {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly addresses: readonly Address[];
  readonly clients: number;
  /** The values to write, in turn. Must not be empty. */
  readonly values: readonly Uint8Array[];
  /** Precedes every key. */
  readonly keyPrefix?: Uint8Array;
  readonly login?: { readonly user: string; readonly password: Uint8Array } | undefined;
  readonly requestTimeoutMs?: number | undefined;
}

/** Receives the answers. `nowMs` is the driver's time, read once for all answers that arrived together. */
export interface DriverListener {
  /** `found` is false if a read found nothing. */
  succeeded(client: number, found: boolean, nowMs: number): void;
  /** `error` is a short name for statistics, `message` the exact text. */
  failed(client: number, error: string, message: string, nowMs: number): void;
}

/** A request times out after this time. */
export const REQUEST_TIMEOUT_MS = 5000;
/** The time between attempts to reconnect to a node. */
export const RECONNECT_MS = 100;
