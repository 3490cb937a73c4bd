import { listOf } from "../import/redis/redis-server.ts";
import type { Channel } from "./channel.ts";

/** Knows which commands of a server write. It asks the server once for each command. */
export class WriteFlags {
  readonly #channel: Channel;
  readonly #isWrite = new Map<string, boolean>();

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  /** `names` are those of `INFO commandstats`. Throws `JobError` if the server refuses COMMAND INFO. */
  async writesAmong(names: readonly string[]): Promise<string[]> {
    const channel = this.#channel;
    const unknown = names.filter((name) => !this.#isWrite.has(name));
    const infos =
      unknown.length === 0 ? [] : listOf(channel.link, await channel.call("COMMAND", "INFO", ...unknown));
    for (const [at, name] of unknown.entries()) {
      const described = infos[at];
      // A renamed command has no description. Services rename their administrative commands.
      const flags = Array.isArray(described) ? listOf(channel.link, described[2]) : [];
      this.#isWrite.set(name, flags.includes("write"));
    }
    return names.filter((name) => this.#isWrite.get(name));
  }
}
