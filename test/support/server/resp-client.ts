import { endOfReply } from "./random/replies.ts";
import { RawClient } from "./raw-client.ts";

export type Word = string | Uint8Array;

/**
 * A Redis client that returns replies undecoded, one character per byte and without the final CR LF: `+OK`,
 * `$1\r\n7`.
 */
export class RespClient {
  readonly raw: RawClient;

  private constructor(raw: RawClient) {
    this.raw = raw;
  }

  static async connect(port: number): Promise<RespClient> {
    return new RespClient(await RawClient.connect(port));
  }

  async call(...words: readonly Word[]): Promise<string> {
    return (await this.pipeline([words]))[0]!;
  }

  async pipeline(commands: readonly (readonly Word[])[]): Promise<string[]> {
    const parts = commands.flatMap((words) => [
      `*${words.length}\r\n`,
      ...words.flatMap((word) => [`$${Buffer.byteLength(word)}\r\n`, word, "\r\n"]),
    ]);
    this.raw.write(Buffer.concat(parts.map((part) => (typeof part === "string" ? Buffer.from(part) : part))));
    const replies: string[] = [];
    while (replies.length < commands.length) replies.push(await this.next());
    return replies;
  }

  /** The next reply or pushed message. Rejects if the connection ends first. */
  async next(): Promise<string> {
    const { raw } = this;
    const end = await raw.until(() => endOfReply(raw.received, 0) ?? raw.over);
    if (end === true) throw new Error("the connection ended before the reply");
    return (await raw.take(end)).toString("latin1", 0, end - 2);
  }

  [Symbol.dispose](): void {
    this.raw.close();
  }
}
