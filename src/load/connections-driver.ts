import type { Clock } from "../env/env.ts";
import type { Address } from "../lib/address.ts";
import {
  type Driver,
  type DriverDependencies,
  type DriverListener,
  REQUEST_TIMEOUT_MS,
  type RequestKind,
} from "./driver.ts";

/** The connections are distributed over the addresses. */
export interface ConnectionsDriverDependencies extends DriverDependencies {
  readonly connections: number;
}

export interface DriverConnection {
  open(listener: DriverListener): Promise<void>;
  submit(client: number, kind: RequestKind, key: number, nowMs: number): void;
  /** Closes the connection if its oldest request has waited longer than `limitMs`. */
  failOlderThan(limitMs: number): void;
  close(): void;
}

/** Shares a fixed number of connections among the clients. Client `i` uses connection `i mod connections`. */
export class ConnectionsDriver implements Driver {
  readonly redirects = 0;
  readonly retries = 0;
  readonly #connections: readonly DriverConnection[];
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  #closed = false;

  constructor(deps: ConnectionsDriverDependencies, connectionTo: (address: Address) => DriverConnection) {
    this.#clock = deps.clock;
    this.#timeoutMs = deps.requestTimeoutMs ?? REQUEST_TIMEOUT_MS;
    this.#connections = Array.from({ length: deps.connections }, (_, i) =>
      connectionTo(deps.addresses[i % deps.addresses.length]!),
    );
  }

  async open(listener: DriverListener): Promise<void> {
    // One at a time: a node limits concurrent logins, and a wrong password should count as one failed
    // attempt.
    for (const connection of this.#connections) await this.#inTime(connection.open(listener));
    this.#watch();
  }

  submit(client: number, kind: RequestKind, key: number, _scanLimit: number, nowMs: number): void {
    this.#connections[client % this.#connections.length]!.submit(client, kind, key, nowMs);
  }

  close(): void {
    this.#closed = true;
    for (const connection of this.#connections) connection.close();
  }

  #inTime(opening: Promise<void>): Promise<void> {
    const { promise, reject } = Promise.withResolvers<void>();
    const timer = this.#clock.timer(REQUEST_TIMEOUT_MS, () =>
      reject(new Error(`cannot connect within ${REQUEST_TIMEOUT_MS} ms`)),
    );
    return Promise.race([opening, promise]).finally(() => timer.cancel());
  }

  #watch(): void {
    this.#clock.timer(this.#timeoutMs / 10, () => {
      if (this.#closed) return;
      const now = this.#clock.nowMs();
      for (const connection of this.#connections) connection.failOlderThan(now - this.#timeoutMs);
      this.#watch();
    });
  }
}
