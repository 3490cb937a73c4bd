import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";

/**
 * Gets the bytes of one read in either direction, one character for each byte. Returns the bytes to pass on,
 * or `undefined` to break the connection.
 */
export type Edit = (text: string, isRequest: boolean) => string | undefined | Promise<string | undefined>;

/** A TCP proxy on loopback that can change, delay or drop what passes. */
export class Relay implements Disposable {
  edit: Edit = (text) => text;
  /** Longer requests pass in pieces, so that `edit` can act between messages that were sent together. */
  pieceBytesMax = Number.POSITIVE_INFINITY;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  private constructor(targetPort: number) {
    this.#server = createServer((caller) => {
      const target = connect(targetPort, "127.0.0.1");
      void this.#pass(caller, target, true);
      void this.#pass(target, caller, false);
    });
  }

  static async listen(port: number, targetPort: number): Promise<Relay> {
    const relay = new Relay(targetPort);
    await once(relay.#server.listen(port, "127.0.0.1"), "listening");
    return relay;
  }

  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #pass(from: Socket, to: Socket, isRequest: boolean): Promise<void> {
    this.#sockets.add(from);
    from.setNoDelay(true).setEncoding("latin1");
    from.on("error", () => to.destroy());
    try {
      for await (const text of from) {
        const bytes = isRequest ? this.pieceBytesMax : text.length;
        for (let at = 0; at < text.length; at += bytes) {
          const edited = await this.edit(text.slice(at, at + bytes), isRequest);
          if (edited === undefined) return;
          to.write(edited, "latin1");
        }
      }
    } catch (error) {
      if (error !== from.errored && !from.destroyed) throw error;
    } finally {
      to.destroySoon();
    }
  }
}
