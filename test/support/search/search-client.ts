import { parseReply, type Reply, resultOf } from "../../sim/clients/redis-replies.ts";
import { RespClient, type Word } from "../server/resp-client.ts";

/** A RESP2 client that decodes replies, and throws errors. */
export class SearchClient {
  readonly client: RespClient;

  private constructor(client: RespClient) {
    this.client = client;
  }

  static async connect(port: number): Promise<SearchClient> {
    return new SearchClient(await RespClient.connect(port));
  }

  /** Divides `line` at spaces. Each of `rest` is one word. */
  async run(line: string, ...rest: readonly Word[]): Promise<Reply> {
    return resultOf(parseReply(`${await this.client.call(...line.split(" "), ...rest)}\r\n`)!.reply);
  }

  async runAll(commands: readonly (readonly Word[])[]): Promise<void> {
    for (const reply of await this.client.pipeline(commands)) resultOf(parseReply(`${reply}\r\n`)!.reply);
  }

  async search(index: string, query: string, options = "", ...rest: readonly Word[]): Promise<Reply[]> {
    return (await this.run(
      `FT.SEARCH ${index}`,
      query,
      ...options.split(" ").filter(Boolean),
      ...rest,
    )) as Reply[];
  }

  /** The keys of the results without their prefix, in the order of the reply. */
  async ranked(index: string, query: string, options = "", ...rest: readonly Word[]): Promise<string> {
    const [, ...keys] = await this.search(index, query, `NOCONTENT ${options}`, ...rest);
    return keys.map((key) => String(key).replace(/.*:/, "")).join(" ");
  }

  async found(index: string, query: string, options = ""): Promise<string> {
    return (await this.ranked(index, query, options)).split(" ").sort().join(" ");
  }

  async info(index: string): Promise<Record<string, Reply>> {
    return recordOf(await this.run(`FT.INFO ${index}`));
  }

  [Symbol.dispose](): void {
    this.client.raw.close();
  }
}

/** Converts a list of names and values. */
export function recordOf(reply: Reply): Record<string, Reply> {
  const items = reply as readonly Reply[];
  return Object.fromEntries(items.flatMap((name, at) => (at % 2 === 0 ? [[name, items[at + 1]]] : [])));
}
