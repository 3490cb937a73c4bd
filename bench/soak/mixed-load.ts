/**
 * A mix of requests at a fixed rate, spread evenly over the nodes. Each latency counts from the time at which
 * the request was due. A job or a message is complete when a client of the next node has received it.
 *
 * The live data is bounded: cached values expire, jobs are popped at once, and scripts reuse their keys.
 */
import { randomBytes, randomInt } from "node:crypto";
import type { RedisClient } from "bun";
import type { Recorder } from "../../src/load/recorder.ts";
import { eventually, within } from "../../test/support/eventually.ts";
import { callRedis, redisClient } from "../harness/servers.ts";

/** How many of 50 requests are of each kind. */
const SHARES = { get: 26, set: 12, job: 4, script: 4, message: 3, connection: 1 } as const;
type Kind = keyof typeof SHARES;
const KINDS = Object.keys(SHARES) as Kind[];
const MIX = KINDS.flatMap((kind) => new Array<Kind>(SHARES[kind]).fill(kind));

/** At 1,000 requests a second, about half of these keys exist at a time. */
const CACHE_KEYS = 100_000;
const CACHE_TTL_SECONDS = 300;
const VALUE_BYTES = 1000;
const LIMITER_KEYS = 1000;
/** A rate limiter. */
const SCRIPT =
  "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], 60) end return n";
/** A request that takes longer has failed. */
const DEADLINE_MS = 15_000;

export interface Target {
  readonly port: number;
  readonly recorder: Recorder;
}

interface ConnectedTarget extends Target {
  /** Each kind has a connection of its own, so that a read does not wait for the reply to a write. */
  readonly clients: ReadonlyMap<Kind, RedisClient>;
}

export class MixedLoad implements Disposable {
  readonly #spacingMs: number;
  readonly #targets: ConnectedTarget[] = [];
  readonly #connections = new DisposableStack();
  /** The jobs and messages that have not arrived yet, by the number of their request. */
  readonly #undelivered = new Map<number, () => void>();
  #startMs = 0;
  #sent = 0;
  #inFlight = 0;

  /** `rate` is in requests a second. */
  constructor(rate: number) {
    this.#spacingMs = 1000 / rate;
  }

  /** Opens the lasting connections, and starts the load's clock. */
  async connect(targets: readonly Target[]): Promise<void> {
    for (const [index, target] of targets.entries()) {
      const clients = new Map<Kind, RedisClient>();
      for (const kind of KINDS) if (kind !== "connection") clients.set(kind, await this.#open(target.port));
      this.#targets.push({ ...target, clients });
      const next = targets[(index + 1) % targets.length]!;
      const subscriber = await this.#open(next.port);
      await subscriber.subscribe(`channel:${target.port}`, (message) => this.#delivered(message));
      void this.#popJobs(await this.#open(next.port), `queue:${target.port}`, next.recorder);
    }
    this.#startMs = performance.now();
    for (const { recorder } of targets) recorder.begin(this.#startMs);
  }

  /** Sends the requests that are due before `endMs` on the load's clock. Does not wait for their replies. */
  async sendUntil(endMs: number): Promise<void> {
    for (; this.#sent * this.#spacingMs < endMs; this.#sent++) {
      const dueMs = this.#startMs + this.#sent * this.#spacingMs;
      while (performance.now() < dueMs) await Bun.sleep(Math.ceil(dueMs - performance.now()));
      void this.#measure(this.#sent, dueMs);
    }
  }

  /** Waits until every request has succeeded or failed. */
  async drain(): Promise<void> {
    await eventually("all requests have ended", () => this.#inFlight === 0);
  }

  [Symbol.dispose](): void {
    this.#connections.dispose();
  }

  async #open(port: number): Promise<RedisClient> {
    const client = this.#connections.use(redisClient(port));
    await client.connect();
    return client;
  }

  async #measure(number: number, dueMs: number): Promise<void> {
    const target = this.#targets[number % this.#targets.length]!;
    const kind = MIX[randomInt(MIX.length)]!;
    this.#inFlight++;
    try {
      await within(kind, this.#send(kind, target, number), { deadlineMs: DEADLINE_MS });
      target.recorder.succeeded(dueMs, true, performance.now());
    } catch (error) {
      target.recorder.failed(kind, String(error), performance.now());
    }
    this.#undelivered.delete(number);
    this.#inFlight--;
  }

  #send(kind: Kind, { port, clients }: ConnectedTarget, number: number): Promise<unknown> {
    if (kind === "connection") return callRedis(port, ["GET", cacheKey()]);
    const client = clients.get(kind)!;
    switch (kind) {
      case "get":
        return client.get(cacheKey());
      case "set":
        return client.set(cacheKey(), newValue(), "EX", CACHE_TTL_SECONDS);
      case "script":
        return client.send("EVAL", [SCRIPT, "1", `limiter:${randomInt(LIMITER_KEYS)}`]);
      case "job":
        return Promise.all([
          this.#delivery(number),
          client.lpush(`queue:${port}`, `${number} ${newValue()}`),
        ]);
      case "message":
        return Promise.all([
          this.#delivery(number),
          client.publish(`channel:${port}`, `${number} ${newValue()}`),
        ]);
    }
  }

  #delivery(number: number): Promise<void> {
    return new Promise((resolve) => this.#undelivered.set(number, resolve));
  }

  /** `payload` begins with the number of its request. */
  #delivered(payload: string): void {
    this.#undelivered.get(Number.parseInt(payload, 10))?.();
  }

  async #popJobs(client: RedisClient, queue: string, recorder: Recorder): Promise<void> {
    while (client.connected && !this.#connections.disposed) {
      try {
        const popped = await client.brpop(queue, 1);
        if (popped !== null) this.#delivered(popped[1]);
      } catch (error) {
        recorder.failed("pop", String(error), performance.now());
      }
    }
  }
}

function cacheKey(): string {
  return `cache:${randomInt(CACHE_KEYS)}`;
}

function newValue(): string {
  return randomBytes(VALUE_BYTES / 2).toString("hex");
}
