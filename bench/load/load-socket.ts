/** A connection that sends prepared bytes, and passes the reply to a function without keeping it. */
import type { Access } from "../harness/servers.ts";

/** Gets each chunk of a reply, and returns whether the reply is complete. */
export type ReplyReader = (chunk: Buffer) => boolean;

const NOTHING = new Uint8Array(0);

export class LoadSocket implements Disposable {
  socket!: Bun.Socket<undefined>;
  #unsent: Uint8Array = NOTHING;
  #read: ReplyReader = () => false;
  #pending = Promise.withResolvers<void>();
  #failure: Error | undefined;

  static async connect(port: number, tls?: Access["tls"]): Promise<LoadSocket> {
    const self = new LoadSocket();
    const connecting = Bun.connect({
      hostname: "127.0.0.1",
      port,
      ...(tls && { tls }),
      socket: {
        // Without a handler for the handshake, Bun calls this one after the handshake.
        open: () => self.#pending.resolve(),
        data(_, chunk) {
          if (self.#read(chunk)) self.#pending.resolve();
        },
        drain: () => self.#write(),
        error: (_, error) => self.#fail(error),
        close: () => self.#fail(new Error(`the connection to port ${port} has closed`)),
      },
    });
    [self.socket] = await Promise.all([connecting, self.#pending.promise]);
    return self;
  }

  /** Only one request may be in flight. It is borrowed until the promise settles. */
  ask(request: Uint8Array, read: ReplyReader): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    this.#pending = Promise.withResolvers();
    this.#read = read;
    this.#unsent = request;
    this.#write();
    return this.#pending.promise;
  }

  [Symbol.dispose](): void {
    this.socket.terminate();
  }

  #write(): void {
    if (this.#unsent.length === 0) return;
    const written = Math.max(0, this.socket.write(this.#unsent));
    this.#unsent = written === this.#unsent.length ? NOTHING : this.#unsent.subarray(written);
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    this.#pending.reject(error);
  }
}
