/** A network with a fixed delay, unlimited bandwidth and no faults. */
import type { Connection, ConnectionHandler, Listener, Transport } from "../../src/env/env.ts";
import { ConnectError } from "../../src/env/env.ts";
import { concatBytes } from "../../src/lib/bytes.ts";
import type { Machine, Timeline } from "./machine.ts";

interface Endpoint {
  readonly machine: Machine;
  readonly handler: ConnectionHandler;
}

export class Network {
  readonly #timeline: Timeline;
  readonly #delayMs: number;
  /** By `host:port`. */
  readonly #listeners = new Map<string, Endpoint>();

  /** `delayMs` is for one direction. */
  constructor(timeline: Timeline, delayMs: number) {
    this.#timeline = timeline;
    this.#delayMs = delayMs;
  }

  transportOf(machine: Machine, ownHost: string): Transport {
    let ownPort = 32_768;
    const carryFrom =
      (sender: Machine) =>
      (arrive: () => void): void =>
        this.#timeline.at(sender.nowMs() + this.#delayMs, arrive);
    return {
      resolve: async (host) => [host],
      listen: async (host, port, handler): Promise<Listener> => {
        this.#listeners.set(`${host}:${port}`, { machine, handler });
        return { host, port, close: () => void this.#listeners.delete(`${host}:${port}`) };
      },
      connect: (host, port, handler): Connection => {
        const socket = new Socket({ machine, handler }, `${host}:${port}`, carryFrom(machine));
        const ownAddress = `${ownHost}:${ownPort++}`;
        carryFrom(machine)(() => {
          const listener = this.#listeners.get(socket.remote);
          if (listener === undefined) socket.destroy(new ConnectError("ECONNREFUSED", "connection refused"));
          else socket.open(new Socket(listener, ownAddress, carryFrom(listener.machine)));
        });
        return socket;
      },
    };
  }
}

/** As with TCP, one read returns everything that has arrived before the turn. */
class Socket implements Connection {
  readonly remote: string;
  readonly queuedBytes = 0;
  state: unknown;
  readonly #owner: Endpoint;
  readonly #carry: (arrive: () => void) => void;
  #other: Socket | undefined;
  #unread: Uint8Array[] = [];
  #isPaused = false;
  #isClosed = false;

  constructor(owner: Endpoint, remote: string, carry: (arrive: () => void) => void) {
    this.#owner = owner;
    this.remote = remote;
    this.#carry = carry;
  }

  open(accepted: Socket): void {
    if (this.#isClosed) return;
    this.#other = accepted;
    accepted.#other = this;
    for (const socket of [accepted, this])
      socket.#owner.machine.post(() => socket.#owner.handler.opened(socket));
  }

  send(bytes: Uint8Array): void {
    if (this.#isClosed || bytes.length === 0) return;
    const copy = new Uint8Array(bytes);
    this.#carry(() => {
      const other = this.#other;
      if (other !== undefined && other.#unread.push(copy) === 1) other.#owner.machine.post(other.#read);
    });
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#owner.machine.post(this.#read);
  }

  finish(): void {
    this.destroy();
  }

  destroy(error?: Error): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#owner.machine.post(() => this.#owner.handler.closed(this, error));
    this.#carry(() => {
      const other = this.#other;
      if (other !== undefined) other.#owner.machine.post(() => other.destroy());
    });
  }

  readonly #read = (): void => {
    if (this.#isPaused || this.#isClosed || this.#unread.length === 0) return;
    const parts = this.#unread.splice(0);
    this.#owner.handler.received(this, parts.length === 1 ? parts[0]! : concatBytes(parts));
  };
}
