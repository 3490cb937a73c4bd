/**
 * A TCP proxy for one link that can fail like a network. `cut`: connections break and new ones are refused,
 * as after a crash or a reset. `stall`: connections stay open but nothing arrives, as after a lost route,
 * until `heal` delivers it.
 */
import { createServer, connect as openSocket, type Server, type Socket } from "node:net";
import { assert } from "../../src/lib/assert.ts";
import { freePorts } from "./free-port.ts";

/**
 * Decides about bytes on their way back to the caller. `greeting` has the first bytes that the caller sent,
 * which identify its role. `cut` drops the bytes and breaks the connection.
 */
export type ReplyFilter = (bytes: Uint8Array, greeting: Uint8Array) => "pass" | "cut";

export class TcpProxy {
  readonly #server: Server;
  readonly #targetPorts: readonly number[];
  readonly #links = new Map<number, Link>();
  #condition: "open" | "cut" | "stalled" = "open";
  #connections = 0;
  #bytes = 0;
  /** Called for everything that the target sends. */
  replyFilter: ReplyFilter = () => "pass";
  /** Whether a connection that began with these bytes works on, whatever the condition. */
  spares: ((greeting: Uint8Array) => boolean) | undefined;

  private constructor(server: Server, targetPorts: readonly number[]) {
    this.#server = server;
    this.#targetPorts = targetPorts;
    server.on("connection", (socket) => this.#accept(socket));
  }

  /** Listens on `host` and `port`, and forwards to the port `target` of 127.0.0.1, or to several in turn. */
  static async listen(
    target: number | readonly number[],
    host = "127.0.0.1",
    port = freePorts(1)[0]!,
  ): Promise<TcpProxy> {
    const server = createServer({ allowHalfOpen: true });
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    server.once("error", reject);
    server.listen(port, host, resolve);
    await promise;
    return new TcpProxy(server, [target].flat());
  }

  get port(): number {
    const address = this.#server.address();
    assert(address !== null && typeof address === "object", "the proxy listens");
    return address.port;
  }

  /** The number of connections so far. */
  get connections(): number {
    return this.#connections;
  }

  /** How many bytes have passed, in both directions. */
  get bytes(): number {
    return this.#bytes;
  }

  cut(): void {
    this.#condition = "cut";
    for (const link of this.#links.values()) this.#apply(link);
  }

  stall(): void {
    this.#condition = "stalled";
    for (const link of this.#links.values()) this.#apply(link);
  }

  heal(): void {
    this.#condition = "open";
    for (const link of this.#links.values()) link.flow();
  }

  async close(): Promise<void> {
    this.#condition = "cut";
    for (const link of this.#links.values()) link.break();
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#server.close(() => resolve());
    await promise;
  }

  #apply(link: Link): void {
    if (this.#condition === "open" || this.spares?.(link.greeting) === true) return;
    if (this.#condition === "cut") link.break();
    else link.stall();
  }

  #accept(caller: Socket): void {
    if (this.#condition === "cut" && this.spares === undefined) {
      caller.on("error", () => undefined);
      caller.resetAndDestroy();
      return;
    }
    const number = this.#connections++;
    const port = this.#targetPorts[number % this.#targetPorts.length]!;
    const target = openSocket({ host: "127.0.0.1", port, allowHalfOpen: true });
    const link = new Link(
      caller,
      target,
      (bytes, greeting) => this.replyFilter(bytes, greeting),
      () => this.#links.delete(number),
      (count) => {
        this.#bytes += count;
      },
    );
    this.#links.set(number, link);
    // Only the first bytes tell whether the connection is spared.
    if (this.spares === undefined) this.#apply(link);
    else caller.once("data", () => this.#apply(link));
  }
}

/** The two sockets of one connection. */
class Link {
  readonly #caller: Socket;
  readonly #target: Socket;
  /** The first bytes that the caller sent. */
  greeting: Uint8Array = new Uint8Array(0);
  readonly #passed: (bytes: number) => void;
  #stalled = false;

  constructor(
    caller: Socket,
    target: Socket,
    filter: ReplyFilter,
    gone: () => void,
    passed: (bytes: number) => void,
  ) {
    this.#passed = passed;
    this.#caller = caller;
    this.#target = target;
    caller.setNoDelay(true);
    target.setNoDelay(true);
    this.#pass(caller, target, () => "pass");
    caller.once("data", (bytes: Uint8Array) => {
      this.greeting = bytes;
    });
    this.#pass(target, caller, (bytes) => filter(bytes, this.greeting));
    for (const socket of [caller, target]) {
      socket.on("error", () => this.break());
      socket.on("close", () => {
        gone();
        this.break();
      });
    }
  }

  #pass(from: Socket, to: Socket, filter: (bytes: Uint8Array) => "pass" | "cut"): void {
    from.on("data", (bytes: Uint8Array) => {
      this.#passed(bytes.length);
      if (filter(bytes) === "cut") this.break();
      else if (!to.write(bytes)) from.pause();
    });
    to.on("drain", () => {
      if (!this.#stalled) from.resume();
    });
    from.on("end", () => to.end());
  }

  break(): void {
    this.#caller.destroy();
    this.#target.destroy();
  }

  stall(): void {
    this.#stalled = true;
    this.#caller.pause();
    this.#target.pause();
  }

  flow(): void {
    this.#stalled = false;
    this.#caller.resume();
    this.#target.resume();
  }
}
