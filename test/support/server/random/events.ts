import { within } from "../../eventually.ts";
import { RespClient } from "../resp-client.ts";

/** Receives the keyspace notifications of database 0 from a real server and from ours. */
export class EventPair implements Disposable {
  readonly #theirs: RespClient;
  readonly #ours: RespClient;

  private constructor(theirs: RespClient, ours: RespClient) {
    this.#theirs = theirs;
    this.#ours = ours;
  }

  static async subscribe(redisPort: number, ourPort: number): Promise<EventPair> {
    const pair = new EventPair(await RespClient.connect(redisPort), await RespClient.connect(ourPort));
    for (const client of [pair.#theirs, pair.#ours]) {
      await client.call("CONFIG", "SET", "notify-keyspace-events", "KA");
      await client.call("PSUBSCRIBE", "__keyspace@0__:*");
    }
    return pair;
  }

  /**
   * The events since the last call, sorted by key, because groups do not order their events among each other.
   */
  async take(): Promise<[theirs: string[], ours: string[]]> {
    const theirs: string[] = [];
    for (
      let reply = await this.#theirs.call("PING");
      reply.startsWith("*4");
      reply = await this.#theirs.next()
    )
      theirs.push(reply);
    const ours: string[] = [];
    // The caller's comparison shows which event is missing.
    const receiving = async (): Promise<void> => {
      while (ours.length < theirs.length) ours.push(await this.#ours.next());
    };
    await within("the events arrive", receiving()).catch(() => undefined);
    return [byKey(theirs), byKey(ours)];
  }

  [Symbol.dispose](): void {
    this.#theirs[Symbol.dispose]();
    this.#ours[Symbol.dispose]();
  }
}

function byKey(messages: readonly string[]): string[] {
  return messages
    .map((message) => message.split("\r\n"))
    .map((lines) => ({ channel: lines[6]!, event: lines[8]! }))
    .sort((a, b) => (a.channel < b.channel ? -1 : Number(a.channel > b.channel)))
    .map(({ channel, event }) => `${channel} ${event}`);
}
