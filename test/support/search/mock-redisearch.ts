/**
 * A primary without keys that describes search indexes as RediSearch does, and replicates what a test says.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { RespReplyReader } from "../../../protocol/resp/resp-reply.ts";

export type Reply = string | number | readonly Reply[];

/** An RDB file without keys, whose checksum is disabled. */
const SNAPSHOT = `REDIS0009\xff${"\0".repeat(8)}`;

export class MockRediSearch {
  readonly #indexes: Readonly<Record<string, readonly Reply[]>>;
  readonly #server = createServer((socket) => this.#serve(socket));
  readonly #id = randomBytes(20).toHex();
  readonly #sockets: Socket[] = [];
  #replica: Socket | undefined;
  #stream = "";

  /** `indexes` has the reply to FT.INFO after the name of each index. */
  private constructor(indexes: Readonly<Record<string, readonly Reply[]>>) {
    this.#indexes = indexes;
  }

  static async start(indexes: Readonly<Record<string, readonly Reply[]>>): Promise<MockRediSearch> {
    const mock = new MockRediSearch(indexes);
    await once(mock.#server.listen(0, "127.0.0.1"), "listening");
    return mock;
  }

  get url(): string {
    return `redis://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Appends commands to the stream that follows the snapshot. Each line is divided at spaces. */
  replicate(...lines: readonly string[]): void {
    const text = lines.map((line) => encode(line.split(" "))).join("");
    this.#stream += text;
    this.#replica?.write(text, "latin1");
  }

  [Symbol.dispose](): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }

  #serve(socket: Socket): void {
    this.#sockets.push(socket);
    const reader = new RespReplyReader((bulk) => Buffer.from(bulk).toString("latin1"));
    socket.on("error", () => socket.destroy());
    socket.on("data", (bytes: Buffer) => {
      for (const command of reader.read(bytes))
        socket.write(this.#replyTo(command as string[], socket), "latin1");
    });
  }

  #replyTo([name, first = ""]: readonly string[], socket: Socket): string {
    switch (name) {
      case "INFO":
        return encode(
          `redis_version:7.2.0\r\nmaster_replid:${this.#id}\r\nmaster_repl_offset:${this.#stream.length}\r\n`,
        );
      case "FT._LIST":
        return encode(Object.keys(this.#indexes));
      case "FT.INFO":
        return encode(["index_name", first, ...this.#indexes[first]!]);
      case "REPLCONF":
        return first === "ACK" ? "" : "+OK\r\n";
      case "PSYNC":
        this.#replica = socket;
        return `+FULLRESYNC ${this.#id} 0\r\n$${SNAPSHOT.length}\r\n${SNAPSHOT}${this.#stream}`;
      default:
        return "-ERR unknown command\r\n";
    }
  }
}

function encode(reply: Reply): string {
  if (typeof reply === "number") return `:${reply}\r\n`;
  if (typeof reply === "string") return `$${reply.length}\r\n${reply}\r\n`;
  return `*${reply.length}\r\n${reply.map(encode).join("")}`;
}
