/** A TCP client that sends any bytes, and keeps the received ones. */
export class RawClient {
  /**
   * `received` is a view of this buffer, which has room for more: a test may receive hundreds of megabytes.
   */
  #buffer: Buffer = Buffer.alloc(0);
  received: Buffer = this.#buffer;
  /** The server sent FIN, or the connection broke. */
  over = false;
  readonly #socket: Bun.Socket<undefined>;
  #unsent: Buffer = Buffer.alloc(0);
  #wake = Promise.withResolvers<void>();

  private constructor(socket: Bun.Socket<undefined>) {
    this.#socket = socket;
  }

  static async connect(port: number): Promise<RawClient> {
    let client: RawClient | undefined;
    const touch = (change: (client: RawClient) => void): void => {
      if (client === undefined) return;
      change(client);
      client.#wake.resolve();
      client.#wake = Promise.withResolvers<void>();
    };
    const socket = await Bun.connect<undefined>({
      hostname: "127.0.0.1",
      port,
      allowHalfOpen: true,
      socket: {
        data: (_socket, bytes) =>
          touch((it) => {
            it.#add(bytes);
          }),
        end: (socket) => {
          touch((it) => {
            it.over = true;
          });
          socket.end();
        },
        close: () =>
          touch((it) => {
            it.over = true;
          }),
        drain: () => touch((it) => it.#writeUnsent()),
      },
    });
    client = new RawClient(socket);
    return client;
  }

  #add(bytes: Buffer): void {
    const { received } = this;
    const length = received.length + bytes.length;
    let start = received.byteOffset - this.#buffer.byteOffset;
    if (received.buffer !== this.#buffer.buffer || start + length > this.#buffer.length) {
      this.#buffer = Buffer.allocUnsafeSlow(2 * length);
      this.#buffer.set(received);
      start = 0;
    }
    this.#buffer.set(bytes, start + received.length);
    this.received = this.#buffer.subarray(start, start + length);
  }

  write(bytes: string | Uint8Array): void {
    const copy = Buffer.from(bytes as Uint8Array);
    this.#unsent = this.#unsent.length === 0 ? copy : Buffer.concat([this.#unsent, copy]);
    this.#writeUnsent();
  }

  /** Written bytes that the operating system has not taken. */
  get unsentBytes(): number {
    return this.#unsent.length;
  }

  #writeUnsent(): void {
    if (this.#unsent.length === 0) return;
    const taken = this.#socket.write(this.#unsent);
    if (taken > 0) this.#unsent = this.#unsent.subarray(taken);
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** Sends FIN, and still reads. */
  shutdown(): void {
    this.#socket.shutdown();
  }

  close(): void {
    this.#socket.terminate();
  }

  /** Waits until `check` returns a result. It is called again after every event of the connection. */
  async until<T>(check: () => T | undefined | false): Promise<T> {
    for (;;) {
      const result = check();
      if (result !== undefined && result !== false) return result;
      await this.#wake.promise;
    }
  }

  /** Waits for `count` bytes, and removes them from `received`. */
  async take(count: number): Promise<Buffer> {
    await this.until(() => this.received.length >= count || this.over);
    const taken = this.received.subarray(0, count);
    this.received = this.received.subarray(count);
    return taken;
  }

  /** Waits for as many bytes as `expected` has, and returns them: a test compares the two. */
  async expect(expected: string): Promise<string> {
    return (await this.take(Buffer.byteLength(expected))).toString();
  }

  /** Waits for the end of the connection, and returns what was received before it. */
  async end(): Promise<string> {
    await this.until(() => this.over);
    return this.received.toString();
  }
}
