import { shorten } from "../../lib/printable-text.ts";
import { SLOTS_MOVED } from "../import/follow/source.ts";
import {
  ErrorReply,
  type RedisCommand,
  type RedisLink,
  type RedisReply,
} from "../import/redis/redis-link.ts";
import { textOf } from "../import/redis/redis-server.ts";
import { JobError } from "../job.ts";

/** After these errors, a mirror connects again. A failover of a Redis Cluster causes MOVED too. */
const TRANSIENT = /^(LOADING|BUSY|MASTERDOWN|CLUSTERDOWN|TRYAGAIN|MOVED|READONLY) /;

/** A connection to Redis on which several tasks send pipelines. */
export class Channel {
  readonly link: RedisLink;
  #lastReplies: Promise<unknown> = Promise.resolve();

  constructor(link: RedisLink) {
    this.link = link;
  }

  ask(commands: readonly RedisCommand[]): Promise<RedisReply[]> {
    this.link.send(commands);
    const replies = this.#lastReplies.then(async () => {
      const received: RedisReply[] = [];
      while (received.length < commands.length) received.push(await this.link.receive());
      return received;
    });
    this.#lastReplies = replies;
    return replies;
  }

  /** Throws if the reply is an error. */
  async call(...command: readonly [string, ...RedisCommand]): Promise<RedisReply> {
    return this.accepted(command[0], (await this.ask([command]))[0]!);
  }

  /** The texts of sections of INFO, joined. Redis 6.2 takes only one section in each command. */
  async info(...sections: readonly string[]): Promise<string> {
    const replies = await this.ask(sections.map((section) => ["INFO", section]));
    return replies.map((reply) => textOf(this.link, this.accepted("INFO", reply))).join("");
  }

  /** Throws if the reply is an error. */
  accepted(command: string, reply: RedisReply): RedisReply {
    if (reply instanceof ErrorReply) throw this.refusal(command, reply.text);
    return reply;
  }

  refusal(command: string, error: string): JobError {
    if (error.startsWith("ASK ")) return slotsMoved();
    const code = TRANSIENT.test(error)
      ? "UNAVAILABLE"
      : error.startsWith("NOPERM")
        ? "DENIED"
        : "BAD_REQUEST";
    return new JobError(code, `${this.link.name} refused ${command}: ${shorten(error)}`);
  }

  [Symbol.dispose](): void {
    this.link[Symbol.dispose]();
  }
}

export function slotsMoved(): JobError {
  return new JobError("SOURCE_CHANGED", `${SLOTS_MOVED}; run the command again when no slots are moving`);
}

/** How often the server has run each command, from `INFO commandstats`. */
export function callCountsOf(info: string): Map<string, number> {
  return new Map(
    Array.from(info.matchAll(/^cmdstat_(.+):calls=(\d+)/gm), ([, name, calls]) => [
      name!.toLowerCase(),
      Number(calls),
    ]),
  );
}

/** A number in the text of INFO; 0 if it is missing. */
export function counterOf(info: string, name: string): number {
  return Number(new RegExp(`^${name}:(\\d+)`, "m").exec(info)?.[1] ?? 0);
}
