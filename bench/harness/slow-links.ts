/**
 * Slow links between servers on loopback, without privileges. Each server advertises the port of a proxy,
 * which looks up the calling process. All connections between two servers share one `Wire` in each direction.
 * The bytes of other callers are neither delayed nor counted, so a client sits beside the server that it
 * asks.
 *
 * The links carry byte streams: they have no packet headers, no loss, no TCP handshake and no slow start.
 */
import type { Socket, SocketHandler } from "bun";
import { limitBuffers } from "../../src/env/system-calls.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { callerOf } from "./usage.ts";

export interface LinkSpeed {
  readonly roundTripMs: number;
  /** The rate of each direction between two servers, in Mbit/s. */
  readonly mbit: number;
}

export const LOOPBACK: LinkSpeed = { roundTripMs: 0, mbit: Number.POSITIVE_INFINITY };

/** A proxy stops reading while its wire is busy for this long, so further bytes wait at the sender. */
const QUEUE_MS = 20;
/** Without a fixed size, the kernel would accept megabytes on behalf of a proxy. */
const SOCKET_BUFFER_BYTES = 64 * 1024;
const SEGMENT_BYTES = 16 * 1024;
/** Bounds the bytes of a connection that the receiver has not taken, like Linux's largest send buffer. */
const WINDOW_BYTES = 4 * 1024 * 1024;

export function bytesPerSecond({ mbit }: LinkSpeed): number {
  return (mbit * 1e6) / 8;
}

export class SlowLinks implements Disposable {
  /** A change applies to the bytes that the servers send from then on. */
  speed = LOOPBACK;
  /** What the servers have sent each other so far. */
  bytes = 0;
  readonly #pids: (() => number | undefined)[] = [];
  readonly #wires = new Map<string, Wire>();
  readonly #listeners = new DisposableStack();

  /** Adds the server that listens on `port`, and returns the port that it must advertise. */
  add(port: number, currentPid: () => number | undefined): number {
    const to = this.#pids.push(currentPid) - 1;
    const open = (caller: Socket<End>): void => {
      const pids = this.#pids.map((pid) => pid());
      const from = callerOf(caller, pids);
      const [near, far] = [new End(this.#wire(from, to)), new End(this.#wire(to, from))];
      [caller.data, near.other, far.other] = [near, far, near];
      near.opened(caller);
      Bun.connect({ hostname: "127.0.0.1", port, data: far, socket: HANDLER }).catch(() => far.closed());
    };
    const listener = Bun.listen({
      hostname: "127.0.0.1",
      port: freePorts(1)[0]!,
      socket: { ...HANDLER, open },
    });
    this.#listeners.defer(() => listener.stop(true));
    return listener.port;
  }

  [Symbol.dispose](): void {
    this.#listeners.dispose();
  }

  #wire(from: number, to: number): Wire {
    if (from < 0 || to < 0) return new Wire({ speed: LOOPBACK, bytes: 0 });
    const name = `${from}>${to}`;
    if (!this.#wires.has(name)) this.#wires.set(name, new Wire(this));
    return this.#wires.get(name)!;
  }
}

class Wire {
  busyUntilMs = 0;
  readonly #links: Pick<SlowLinks, "speed" | "bytes">;

  constructor(links: Pick<SlowLinks, "speed" | "bytes">) {
    this.#links = links;
  }

  /** Returns the time at which the bytes arrive. */
  carry(bytes: number): number {
    const { speed } = this.#links;
    this.#links.bytes += bytes;
    this.busyUntilMs = Math.max(this.busyUntilMs, performance.now()) + (1000 * bytes) / bytesPerSecond(speed);
    return this.busyUntilMs + speed.roundTripMs / 2;
  }
}

const HANDLER: SocketHandler<End> = {
  open: (socket) => socket.data.opened(socket),
  data: (socket, bytes) => socket.data.received(Buffer.from(bytes)),
  drain: (socket) => socket.data.other.advance(),
  close: (socket) => socket.data.closed(),
};

/** One of the two sockets of a proxied connection, and the bytes on their way from it to the other. */
class End {
  other!: End;
  readonly #wire: Wire;
  /** A segment without bytes closes the connection. */
  readonly #segments: { readonly dueMs: number; bytes?: Uint8Array }[] = [];
  #heldBytes = 0;
  #readsAtMs = 0;
  #socket: Socket<End> | undefined;
  #timer: Timer | undefined;

  constructor(wire: Wire) {
    this.#wire = wire;
  }

  opened(socket: Socket<End>): void {
    this.#socket = socket;
    socket.setNoDelay(true);
    limitBuffers((socket as Socket<End> & { readonly fd: number }).fd, SOCKET_BUFFER_BYTES);
    this.other.advance();
  }

  received(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length; at += SEGMENT_BYTES) {
      const bytes = chunk.subarray(at, at + SEGMENT_BYTES);
      this.#segments.push({ dueMs: this.#wire.carry(bytes.length), bytes });
    }
    this.#heldBytes += chunk.length;
    this.#readsAtMs = this.#wire.busyUntilMs - QUEUE_MS;
    this.advance();
  }

  closed(): void {
    this.#socket = undefined;
    this.#segments.push({ dueMs: this.#wire.carry(0) });
    this.advance();
  }

  /** Delivers the segments that are due, and reads on if there is room. */
  advance(): void {
    const nowMs = performance.now();
    this.#deliver(nowMs);
    if (this.#readsAtMs > nowMs || this.#heldBytes > WINDOW_BYTES) this.#socket?.pause();
    else this.#socket?.resume();
    const times = [this.#readsAtMs, this.#segments[0]?.dueMs ?? 0].filter((ms) => ms > nowMs);
    clearTimeout(this.#timer);
    if (times.length > 0) this.#timer = setTimeout(() => this.advance(), Math.min(...times) - nowMs);
  }

  #deliver(nowMs: number): void {
    const target = this.other.#socket;
    while (target !== undefined && this.#segments.length > 0 && this.#segments[0]!.dueMs <= nowMs) {
      const segment = this.#segments[0]!;
      if (segment.bytes === undefined) return void target.close();
      const written = Math.max(0, target.write(segment.bytes));
      this.#heldBytes -= written;
      segment.bytes = segment.bytes.subarray(written);
      if (segment.bytes.length > 0) return;
      this.#segments.shift();
    }
  }
}
