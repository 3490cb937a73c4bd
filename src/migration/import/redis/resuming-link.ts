/**
 * A connection for reads that may be repeated. If it is lost, a new one sends the unanswered commands again.
 */
import { type Job, JobError, waited } from "../../job.ts";
import { isUnreachable, type RedisCommand, type RedisLink, type RedisReply } from "./redis-link.ts";

export const RECONNECT_DELAY_MS = 250;
const PATIENCE_MS = 30_000;
/** A reply may be the cause of the loss, as when it exceeds the server's limit for output buffers. */
const LOSSES_PER_REPLY_MAX = 3;

export class ResumingLink {
  /** The current connection. */
  link: RedisLink;
  /** The wall-clock time at which commands were last sent. */
  sentMs = 0;
  readonly #job: Job;
  readonly #open: () => Promise<RedisLink>;
  #unanswered: RedisCommand[] = [];
  #lastCall: Promise<unknown> = Promise.resolve();

  /** `open` returns a link in the same state as `link`. */
  constructor(job: Job, link: RedisLink, open: () => Promise<RedisLink>) {
    this.#job = job;
    this.link = link;
    this.#open = open;
  }

  send(commands: readonly RedisCommand[]): void {
    this.#unanswered = this.#unanswered.concat(commands);
    this.sentMs = Math.round(this.#job.env.clock.wallMs());
    this.link.send(commands);
  }

  /** Several calls may be in flight, but no reply to `send` may be outstanding. */
  call(...words: RedisCommand): Promise<RedisReply> {
    this.send([words]);
    const reply = this.#lastCall.then(async () => (await this.receive(1))[0]!);
    this.#lastCall = reply;
    return reply;
  }

  /** The next `count` replies. They all come from one connection. */
  async receive(count: number): Promise<RedisReply[]> {
    for (let losses = 1; ; losses++) {
      try {
        const replies: RedisReply[] = [];
        while (replies.length < count) replies.push(await this.link.receive());
        this.#unanswered.splice(0, count);
        return replies;
      } catch (error) {
        if (!isUnreachable(error)) throw error;
        if (losses === LOSSES_PER_REPLY_MAX) {
          const message = `lost the connection to ${this.link.name} ${losses} times at the same key; check its log and its client-output-buffer-limit, or import its RDB file`;
          throw new JobError(error.code, message, { cause: error });
        }
        await this.#reconnect();
      }
    }
  }

  [Symbol.dispose](): void {
    this.link[Symbol.dispose]();
  }

  async #reconnect(): Promise<void> {
    this.#job.warn(`lost the connection to ${this.link.name}; connecting again`);
    const link = await openPatiently(this.#job, this.#open);
    this.link[Symbol.dispose]();
    this.link = link;
    this.send(this.#unanswered.splice(0));
  }
}

/**
 * Repeats `open` for a while if the server is unreachable. Use it only for a server that has answered before.
 */
export async function openPatiently<Result>(job: Job, open: () => Promise<Result>): Promise<Result> {
  const endMs = job.env.clock.nowMs() + PATIENCE_MS;
  for (;;) {
    try {
      return await open();
    } catch (error) {
      if (!isUnreachable(error) || job.env.clock.nowMs() >= endMs) throw error;
    }
    await waited(job, RECONNECT_DELAY_MS, job.signal);
    job.signal.throwIfAborted();
  }
}
