/**
 * A network between simulated processes, on a virtual clock. It carries ordered byte streams. Chunks are
 * split at random places and delayed. A link between two machines can stall or refuse, each direction
 * separately. A stalled link delivers its bytes later, as TCP does after a cut cable. A connection can break
 * for both sides, or for one while the other does not notice. A machine without power is silent, and resets
 * old connections once it is back.
 *
 * TCP neither loses nor reorders bytes within a connection, and neither does this network. But Raft must
 * tolerate more, and nodes drop messages when a queue is full. So single Raft messages can be lost,
 * duplicated and reordered on demand.
 *
 * By default, a link has no rate, and the amount of data in flight has no bound. `slowDown` sets both.
 */
import type { GroupId } from "../../../protocol/ids.ts";
import {
  type Connection,
  type ConnectionHandler,
  ListenError,
  type Listener,
  type Transport,
} from "../../../src/env/env.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import { LongFrames, messageFrames, singleMessages } from "./message-frames.ts";
import type { SimulatedProcess } from "./process.ts";
import { SEND_BUFFER_BYTES, SendBuffer } from "./send-buffer.ts";
import { type LinkShape, SlowLink } from "./slow-link.ts";
import { type SocketTap, TappedSocket } from "./tapped-socket.ts";

/** The state of one direction between two machines. */
export type LinkState = "open" | "stalled" | "refused";

/** Called with bytes that arrive from `from` at `to`. The bytes are borrowed. */
export type Observer = (from: string, to: string, bytes: Uint8Array) => void;

/** On a link without a rate, bytes in flight beyond this count as queued at the sender. */
const SOCKET_BUFFER_BYTES = 64 * 1024;
/** How often an unanswered connection attempt or a stalled connection is retried, in milliseconds. */
const RETRANSMIT_MS = 100;
/** When TCP sends a lost packet again: the first time. Each further time takes twice as long. */
const RETRANSMISSION_TIMEOUT_MS = 200;
/** The same for the first packet of a connection. */
const CONNECT_TIMEOUT_MS = 1_000;
/** How long a finished connection waits for the other side. */
const FINISH_STALL_MS = 5_000;

export type MessageFilter = (group: GroupId, from: string, to: string) => boolean;

export class MemoryNetwork {
  readonly clock: VirtualClock;
  readonly random: Random;
  /** Longest delay of bytes on an open link. */
  latencyMsMax = 2;
  /** The percentage of packets that are lost. TCP sends them again, so bytes arrive late, and in order. */
  packetLossPercent = 0;
  /**
   * The percentage of messages of Raft, gossip and leaderless keyspaces that are lost, duplicated, or
   * overtaken by the next one.
   */
  lossPercent = 0;
  repeatPercent = 0;
  reorderPercent = 0;
  /** A Raft message is lost if one of these filters matches it. */
  readonly filters = new Set<MessageFilter>();
  /**
   * Called with the frames that a process sends at once, before anything happens to them. The bytes are
   * borrowed.
   */
  onSend: Observer | undefined;
  /** Called with each frame for a slow link. The function that it may return is called on arrival. */
  onSlowSend: ((from: string, to: string, bytes: Uint8Array) => (() => void) | undefined) | undefined;
  /** By a client's host: returns the observer of its next connection. */
  readonly taps = new Map<string, () => SocketTap>();
  /** Called with all bytes that arrive. */
  readonly #observe: Observer;
  readonly #links = new Map<string, LinkState>();
  readonly #slowLinks = new Map<string, SlowLink>();
  /** The process that runs on each machine that has power, by host. */
  readonly #processes = new Map<string, SimulatedProcess>();
  readonly #listeners = new Map<string, { process: SimulatedProcess; handler: ConnectionHandler }>();
  #endpoints: Endpoint[] = [];

  constructor(clock: VirtualClock, random: Random, observe: Observer = () => {}) {
    this.clock = clock;
    this.random = random;
    this.#observe = observe;
  }

  get observe(): Observer {
    return this.#observe;
  }

  /** Whether messages may be lost, duplicated or reordered now. */
  get isUnreliable(): boolean {
    return this.lossPercent > 0 || this.repeatPercent > 0 || this.reorderPercent > 0 || this.filters.size > 0;
  }

  /** True in `percent` of all cases. */
  chance(percent: number): boolean {
    return percent > 0 && this.random.below(100) < percent;
  }

  /** Gives a new process on `host` its network. */
  attach(host: string, process: SimulatedProcess): Transport {
    this.#processes.set(host, process);
    return {
      listen: async (listenHost, port, handler) => this.#listen(`${listenHost}:${port}`, process, handler),
      connect: (toHost, port, handler) => this.#connect(host, process, toHost, port, handler),
      resolve: async (name) => [name],
    };
  }

  /**
   * Disconnects the process on `host`, which has ended. `killed`: the operating system closes its
   * connections. `powerless`: the other sides are not notified.
   */
  detach(host: string, how: "killed" | "powerless"): void {
    for (const endpoint of this.#endpoints) {
      if (endpoint.host !== host) continue;
      if (how === "killed") endpoint.destroy();
      else endpoint.vanish();
    }
    this.#sweep();
    if (how === "powerless") this.#processes.delete(host);
  }

  listenerAt(address: string): ConnectionHandler | undefined {
    return this.#listeners.get(address)?.handler;
  }

  /** Whether a machine has power, and so answers packets. */
  isUp(host: string): boolean {
    return this.#processes.has(host);
  }

  setLink(from: string, to: string, state: LinkState): void {
    this.#links.set(`${from} ${to}`, state);
    if (state === "refused") this.breakConnections(from, to, "both");
  }

  /**
   * Sets both directions between `host` and each of `others`. `host` itself may be among them and is skipped.
   */
  setLinks(host: string, others: readonly { readonly name: string }[], state: LinkState): void {
    for (const { name } of others) {
      if (name === host) continue;
      this.setLink(host, name, state);
      this.setLink(name, host, state);
    }
  }

  link(from: string, to: string): LinkState {
    if (this.#links.size === 0) return "open";
    return this.#links.get(`${from} ${to}`) ?? "open";
  }

  /** Joins each pair of `hosts` by a slow link in each direction. Call it before they connect. */
  slowDown(hosts: readonly string[], shape: LinkShape): void {
    for (const from of hosts) {
      for (const to of hosts)
        if (from !== to) this.#slowLinks.set(`${from} ${to}`, new SlowLink(this.clock, shape));
    }
  }

  slowLink(from: string, to: string): SlowLink | undefined {
    return this.#slowLinks.get(`${from} ${to}`);
  }

  /** Whether a fault holds up what `from` sends to `to`. */
  delaysMessages(from: string, to: string): boolean {
    return (
      this.link(from, to) !== "open" ||
      this.packetLossPercent > 0 ||
      this.#processes.get(to)?.isPaused === true
    );
  }

  healAll(): void {
    this.#links.clear();
    this.filters.clear();
    this.packetLossPercent = 0;
    this.lossPercent = 0;
    this.repeatPercent = 0;
    this.reorderPercent = 0;
  }

  /**
   * Breaks every connection between two hosts. With `one`, only the ends on `a` are notified, and the others
   * stay half-open.
   */
  breakConnections(a: string, b: string, notified: "both" | "one"): void {
    for (const endpoint of [...this.#endpoints]) {
      if (endpoint.host !== a || endpoint.otherHost !== b) continue;
      if (notified === "both") endpoint.destroy();
      else endpoint.breakOff();
    }
    this.#sweep();
  }

  latencyMs(): number {
    return this.random.float() * this.latencyMsMax;
  }

  /**
   * How much later a packet arrives because it was lost, perhaps more than once. `firstMs`: TCP's first
   * timeout.
   */
  retransmissionMs(firstMs: number): number {
    let delayMs = 0;
    for (let timeoutMs = firstMs; this.chance(this.packetLossPercent); timeoutMs *= 2) {
      // The acknowledgements of later packets often show a loss before the first timeout has passed.
      delayMs += delayMs === 0 ? timeoutMs * this.random.float() : timeoutMs;
    }
    return delayMs;
  }

  #listen(address: string, process: SimulatedProcess, handler: ConnectionHandler): Listener {
    const earlier = this.#listeners.get(address);
    if (earlier !== undefined && !earlier.process.isDead) {
      throw new ListenError("EADDRINUSE", `cannot listen on ${address}: the address is in use`);
    }
    this.#listeners.set(address, { process, handler });
    const colon = address.lastIndexOf(":");
    return {
      host: address.slice(0, colon),
      port: Number(address.slice(colon + 1)),
      close: () => {
        if (this.#listeners.get(address)?.process === process) this.#listeners.delete(address);
      },
    };
  }

  #connect(
    host: string,
    process: SimulatedProcess,
    toHost: string,
    port: number,
    handler: ConnectionHandler,
  ): Connection {
    const address = `${toHost}:${port}`;
    const client = new Endpoint(this, process, handler, host, toHost, address);
    this.#endpoints.push(client);
    const tap = this.taps.get(host)?.();
    const attempt = (): void => {
      if (client.isClosed) return;
      const links = [this.link(host, toHost), this.link(toHost, host)];
      const listener = this.#listeners.get(address);
      if (links.includes("refused")) client.fail(`cannot connect to ${address}: no route`);
      else if (links.includes("stalled") || !this.isUp(toHost)) this.clock.timer(RETRANSMIT_MS, attempt);
      else if (listener === undefined || listener.process.isDead) {
        client.fail(`cannot connect to ${address}: refused`);
      } else {
        const server = new Endpoint(this, listener.process, listener.handler, toHost, host, `${host}:0`);
        this.#endpoints.push(server);
        if (tap !== undefined) server.attachTap(tap);
        client.join(server);
        server.join(client);
        server.push({ kind: "opened" });
        client.push({ kind: "opened" });
      }
    };
    const delayMs = process.aheadMs + this.latencyMs() + (this.slowLink(host, toHost)?.delayMs ?? 0);
    this.clock.timer(delayMs + this.retransmissionMs(CONNECT_TIMEOUT_MS), attempt);
    this.#sweep();
    return client;
  }

  #sweep(): void {
    this.#endpoints = this.#endpoints.filter((endpoint) => !endpoint.isClosed);
  }
}

/** Something in flight to an endpoint. */
type Item =
  | { readonly kind: "opened" | "ended" | "reset" }
  | { readonly kind: "bytes"; readonly bytes: Uint8Array };

/** One side of a connection, with the data in flight to it. */
class Endpoint implements Connection {
  readonly host: string;
  readonly otherHost: string;
  readonly remote: string;
  state: unknown = undefined;
  slackBytes = 0;
  readonly #network: MemoryNetwork;
  readonly #process: SimulatedProcess;
  readonly #handler: ConnectionHandler;
  #other: Endpoint | undefined;
  #phase: "open" | "finishing" | "closed" = "open";
  #otherEnded = false;
  #isReading = true;
  #arriving: { readonly atMs: number; readonly item: Item }[] = [];
  #arrivingBytes = 0;
  #isScheduled = false;
  readonly #longFrames = new LongFrames();
  /** A message that the next one overtakes. */
  #overtaken: Uint8Array | undefined;
  #socket: TappedSocket | undefined;
  /** Only a connection over a slow link has one. */
  readonly #sendBuffer: SendBuffer | undefined;
  #sentBytes = 0;
  #receivedBytes = 0;
  /** Each `arrived` is called once this side has received `bytes` in total. */
  readonly #awaited: { readonly bytes: number; readonly arrived: () => void }[] = [];

  constructor(
    network: MemoryNetwork,
    process: SimulatedProcess,
    handler: ConnectionHandler,
    host: string,
    otherHost: string,
    remote: string,
  ) {
    this.#network = network;
    this.#process = process;
    this.#handler = handler;
    this.host = host;
    this.otherHost = otherHost;
    this.remote = remote;
    const link = network.slowLink(host, otherHost);
    if (link === undefined) return;
    this.#sendBuffer = new SendBuffer(link, process, {
      inFlightBytes: () => this.#other?.arrivingBytes ?? 0,
      deliver: (bytes, afterMs) => this.#other?.push({ kind: "bytes", bytes }, afterMs),
      drained: () => this.drained(),
    });
  }

  get isClosed(): boolean {
    return this.#phase === "closed";
  }

  get queuedBytes(): number {
    if (this.#sendBuffer !== undefined) return this.#sendBuffer.queuedBytes;
    return this.#socket?.queuedBytes ?? Math.max(0, (this.#other?.arrivingBytes ?? 0) - SOCKET_BUFFER_BYTES);
  }

  get arrivingBytes(): number {
    return this.#arrivingBytes;
  }

  limitUnsent(bytes: number): void {
    if (this.#sendBuffer === undefined) return;
    this.#sendBuffer.limitUnsent(bytes);
    this.slackBytes = bytes === 0 ? 0 : SEND_BUFFER_BYTES;
  }

  join(other: Endpoint): void {
    this.#other = other;
  }

  attachTap(tap: SocketTap): void {
    this.#socket = new TappedSocket(tap);
    tap.accepted(this.#process);
  }

  /** The other side has read some bytes, so the socket has room for more. */
  refill(): void {
    this.#sendBuffer?.acknowledged();
    const socket = this.#socket;
    if (socket === undefined) return;
    this.#process.run(() => {
      if (this.isClosed || socket.queuedBytes === 0) return;
      this.#transmit(socket.take(this.#other!.arrivingBytes));
      if (socket.queuedBytes > 0) return;
      if (this.#phase === "finishing") this.#end();
      else this.drained();
    });
  }

  send(bytes: Uint8Array): void {
    if (this.#phase !== "open" || this.#process.isDead) return;
    if (this.#socket !== undefined) {
      const isFirst = this.#socket.queuedBytes === 0;
      this.#socket.queue(bytes);
      if (isFirst) this.#transmit(this.#socket.take(this.#other!.arrivingBytes));
      return;
    }
    this.#tellObservers(bytes);
    // The observer may have ended this process.
    if (this.#process.isDead) return;
    if (!this.#network.isUnreliable && this.#overtaken === undefined) {
      this.#transmit(bytes);
      return;
    }
    for (const { start, end, isRaft, isGossip, isLeaderless } of messageFrames(bytes)) {
      const frame = bytes.subarray(start, end);
      if (isGossip || isLeaderless) this.#sendMessage(frame);
      else if (!isRaft) this.#transmit(frame);
      // A node with a full queue may drop one message and keep the next.
      else for (const message of singleMessages(frame, this.#isFiltered)) this.#sendMessage(message);
    }
  }

  #tellObservers(bytes: Uint8Array): void {
    const { onSend } = this.#network;
    const onSlowSend = this.#sendBuffer && this.#network.onSlowSend;
    if (onSend === undefined && onSlowSend === undefined) return;
    onSend?.(this.host, this.otherHost, bytes);
    for (const { start, end, isPart } of messageFrames(bytes)) {
      const piece = bytes.subarray(start, end);
      for (const frame of isPart ? this.#longFrames.completedBy(piece) : [piece]) {
        if (isPart) onSend?.(this.host, this.otherHost, frame);
        const arrived = onSlowSend?.(this.host, this.otherHost, frame);
        if (arrived !== undefined) this.#other!.#awaited.push({ bytes: this.#sentBytes + end, arrived });
      }
    }
  }

  readonly #isFiltered = (group: GroupId): boolean =>
    this.#network.filters.values().some((matches) => matches(group, this.host, this.otherHost));

  /** Sends one message in its own frame. It may be lost, duplicated or delayed. */
  #sendMessage(bytes: Uint8Array): void {
    const network = this.#network;
    const held = this.#overtaken;
    this.#overtaken = undefined;
    if (network.chance(network.lossPercent)) {
      // Lost.
    } else if (held === undefined && network.chance(network.reorderPercent)) {
      this.#overtaken = bytes.slice();
    } else {
      this.#transmit(bytes);
      if (network.chance(network.repeatPercent)) this.#transmit(bytes);
    }
    if (held !== undefined) this.#transmit(held);
  }

  #transmit(bytes: Uint8Array): void {
    const { random } = this.#network;
    this.#sentBytes += bytes.length;
    for (let start = 0; start < bytes.length; ) {
      const isCut = random.below(4) === 0;
      const end = isCut ? start + 1 + random.below(bytes.length - start) : bytes.length;
      if (this.#sendBuffer === undefined)
        this.#other?.push({ kind: "bytes", bytes: bytes.slice(start, end) });
      else if (!this.isClosed) this.#sendBuffer.write(bytes.slice(start, end));
      start = end;
    }
  }

  pause(): void {
    this.#isReading = false;
  }

  resume(): void {
    this.#isReading = true;
    this.#schedule();
  }

  finish(): void {
    if (this.#phase !== "open" || this.#process.isDead) return;
    this.#phase = "finishing";
    this.resume();
    this.#socket?.tap.closed("node");
    this.limitUnsent(0);
    if (this.#sendBuffer !== undefined) this.#sendBuffer.finish(() => this.#end());
    else if (!this.#socket?.queuedBytes) this.#end();
    if (!this.isClosed) this.#network.clock.timer(FINISH_STALL_MS, () => this.destroy());
  }

  #end(): void {
    this.#other?.push({ kind: "ended" });
    if (this.#otherEnded || this.#other === undefined) this.#close(undefined);
  }

  destroy(): void {
    if (this.isClosed) return;
    this.#socket?.tap.closed("node");
    this.#close(undefined);
    this.#other?.loseTail();
    this.#other?.push({ kind: "reset" });
  }

  /** Closes this side with an error, and does not notify the other side. */
  breakOff(): void {
    this.#close(new Error(`${this.remote}: the connection was broken`));
  }

  /** The connection attempt failed. */
  fail(reason: string): void {
    this.#close(new Error(reason));
  }

  /** The machine of this side has lost its power. */
  vanish(): void {
    this.#phase = "closed";
    this.#arriving = [];
    this.#sendBuffer?.clear();
  }

  /** `linkMs` is the time that a slow link adds. Both of its directions have the same delay. */
  push(item: Item, linkMs = this.#sendBuffer?.link.delayMs ?? 0): void {
    if (this.isClosed && item.kind !== "bytes") return;
    const { clock } = this.#network;
    const delayMs = this.#network.latencyMs() + this.#network.retransmissionMs(RETRANSMISSION_TIMEOUT_MS);
    // The operating system accepts connections, also for a busy process.
    const sentMs = clock.nowMs() + (item.kind === "opened" ? 0 : this.#other!.#process.aheadMs);
    const atMs = Math.max(sentMs + delayMs + linkMs, this.#arriving.at(-1)?.atMs ?? 0);
    this.#arriving.push({ atMs, item });
    if (item.kind === "bytes") this.#arrivingBytes += item.bytes.length;
    this.#schedule();
  }

  /** Drops some of the data in flight. */
  loseTail(): void {
    const { random } = this.#network;
    if (this.#arriving.length > 0 && random.below(2) === 0) {
      this.#arriving.length = random.below(this.#arriving.length);
      this.#arrivingBytes = 0;
      for (const { item } of this.#arriving)
        if (item.kind === "bytes") this.#arrivingBytes += item.bytes.length;
    }
  }

  #schedule(): void {
    const next = this.#arriving[0];
    if (this.#isScheduled || next === undefined || !this.#isReading) return;
    this.#isScheduled = true;
    const { clock } = this.#network;
    clock.timer(Math.max(0, next.atMs - clock.nowMs()), () => this.#pump());
  }

  /** Delivers what has arrived by now. */
  #pump(): void {
    this.#isScheduled = false;
    const { clock } = this.#network;
    if (this.#network.link(this.otherHost, this.host) === "stalled") {
      this.#isScheduled = true;
      clock.timer(RETRANSMIT_MS * (0.5 + this.#network.random.float()), () => this.#pump());
      return;
    }
    while (this.#isReading && this.#arriving.length > 0 && this.#arriving[0]!.atMs <= clock.nowMs()) {
      if (this.#process.isBusy && !this.isClosed) {
        // The bytes stay in the socket, because the process may stop reading before it gets to them.
        this.#process.run(() => this.#pump());
        return;
      }
      const { item } = this.#arriving.shift()!;
      const wereQueued = this.#sendBuffer === undefined && this.#arrivingBytes > SOCKET_BUFFER_BYTES;
      if (item.kind === "bytes") this.#arrivingBytes -= item.bytes.length;
      if (wereQueued && this.#arrivingBytes <= SOCKET_BUFFER_BYTES) this.#other?.drained();
      if (this.isClosed) this.#answerLate();
      else this.#process.run(() => this.#arrive(item));
      if (!this.isClosed) this.#other?.refill();
    }
    this.#schedule();
  }

  /** A machine with power resets a connection that it does not know any more. */
  #answerLate(): void {
    if (this.#network.isUp(this.host)) this.#other?.push({ kind: "reset" });
  }

  drained(): void {
    this.#process.run(() => {
      if (this.#phase === "open") this.#handler.drained?.(this);
    });
  }

  #arrive(item: Item): void {
    if (item.kind === "reset" || item.kind === "ended") this.#socket?.tap.closed("client");
    if (item.kind === "reset") {
      this.#close(new Error(`${this.remote}: connection reset`));
    } else if (item.kind === "ended") {
      this.#otherEnded = true;
      if (this.#phase === "finishing" && this.#sendBuffer?.isEmpty !== false) this.#close(undefined);
      else if (this.#phase === "open") {
        if (this.#handler.ended === undefined) this.finish();
        else this.#handler.ended(this);
      }
    } else if (this.#phase === "open") {
      if (item.kind === "bytes") {
        this.#network.observe(this.otherHost, this.host, item.bytes);
        this.#receivedBytes += item.bytes.length;
        while (this.#awaited.length > 0 && this.#awaited[0]!.bytes <= this.#receivedBytes)
          this.#awaited.shift()!.arrived();
        this.#handler.received(this, item.bytes);
      } else this.#handler.opened(this);
    }
  }

  #close(error: Error | undefined): void {
    if (this.isClosed) return;
    this.#phase = "closed";
    this.#sendBuffer?.clear();
    // Never during a call into the connection.
    queueMicrotask(() => this.#process.run(() => this.#handler.closed(this, error)));
  }
}
