/**
 * Redis clients whose work makes nodes pause, saturates them, or slows their start. They check no replies:
 * the other clients and the checks of progress show what this load does to the cluster.
 */
import type { Random } from "../../../src/lib/prng.ts";
import { shardOf } from "./keys.ts";
import type { NetworkClientOptions } from "./library-client.ts";
import { RedisConnection } from "./redis-connection.ts";
import { exchange, RedisLoops } from "./redis-loops.ts";

export interface HeavyLoadOptions {
  readonly random: Random;
  readonly networkOf: (host: string) => NetworkClientOptions;
  readonly shards: number;
  /** Without it, no step is large. */
  readonly largeBytes: number | undefined;
  readonly costFactor: number;
  readonly trace: (event: string) => void;
}

/** With a lower factor, seconds of virtual work would take too much real time. */
const COST_FACTOR_MIN = 30;
/** A script charges a tenth of a millisecond for 16,384 iterations. */
const ITERATIONS_PER_MS = 10 * 2 ** 14;
/** Above the usual limit of a script, and on both sides of the time after which a node rests. */
const LONG_STEP_MS = { min: 2200, max: 6000 };
/** Together, the scripts of a backlog take about a second. */
const BACKLOG = { clients: 12, scriptMs: 30, scripts: 3 };
/** Two large writes are closer together than the end of a pause follows the last one. */
const LARGE_WRITE_GAP_MS_MAX = 500;
/** A build has one step for each pair of an index and a document. */
const INDEXED = { indexes: 24, documents: 240, pipeline: 12 };

export class HeavyLoad {
  readonly #options: HeavyLoadOptions;
  readonly #loops: RedisLoops;
  readonly counts = { largeWrites: 0, longSteps: 0, backlogScripts: 0 };
  /** `stop` raises it, which ends the clients that were started before. */
  #generation = 0;

  constructor(options: HeavyLoadOptions) {
    this.#options = options;
    this.#loops = new RedisLoops(options.random, 0);
  }

  /** Draws which kinds of load run until `stop`. Those that last once begin within `withinMs`. */
  start(withinMs: number): void {
    const { random, largeBytes, costFactor } = this.#options;
    if (largeBytes !== undefined && random.below(4) > 0) this.#writeLarge(largeBytes);
    if (costFactor < COST_FACTOR_MIN) return;
    if (random.below(2) === 0) this.#runLongStep(random.float() * withinMs);
    if (random.below(2) === 0) this.#buildBacklog(random.float() * withinMs);
  }

  stop(): void {
    this.#generation++;
  }

  /** Creates indexes that a node on a slow processor builds for seconds. Needs a healthy cluster. */
  async createIndexes(): Promise<void> {
    const documents = Array.from({ length: INDEXED.documents }, (_, at) => [
      "HSET",
      `!doc${at}`,
      "n",
      `${at}`,
    ]);
    const schema = ["PREFIX", "1", "!doc", "SCHEMA", "n", "NUMERIC"];
    await this.#sendAll([...documents, ...indexNames().map((name) => ["FT.CREATE", name, ...schema])]);
  }

  /** A refused command is not repeated, because it only makes the builds shorter. */
  async #sendAll(commands: readonly (readonly string[])[]): Promise<void> {
    const connection = new RedisConnection(this.#options.networkOf("indexer"));
    for (let at = 0; at < commands.length; at += INDEXED.pipeline) {
      if (connection.isOpen || (await connection.open()))
        await connection.send(commands.slice(at, at + INDEXED.pipeline), 5000);
    }
    connection.close();
  }

  /** All large writes go to one group, so that the other groups only meet the pauses. */
  #writeLarge(largeBytes: number): void {
    const { random, trace } = this.#options;
    const key = this.#drawKey("large");
    trace(`large writes go to ${key}`);
    for (const host of ["large0", "large1"])
      this.#repeat(host, Number.POSITIVE_INFINITY, async (connection) => {
        const value = "x".repeat(largeBytes + 1 + random.below(largeBytes));
        const { outcome } = await exchange(connection, [["SET", key, value]]);
        if (outcome === "committed") this.counts.largeWrites++;
        await connection.pause(random.float() * LARGE_WRITE_GAP_MS_MAX);
      });
  }

  #runLongStep(delayMs: number): void {
    const { random, trace } = this.#options;
    const durationMs = LONG_STEP_MS.min + random.below(LONG_STEP_MS.max - LONG_STEP_MS.min);
    const script = this.#script(this.#drawKey("long"), durationMs);
    this.#repeat(
      "long",
      1,
      async (connection) => {
        trace(`${connection.name} runs a script of ${durationMs} ms`);
        const { outcome } = await exchange(connection, [script], 3 * LONG_STEP_MS.max);
        if (outcome === "committed") this.counts.longSteps++;
      },
      delayMs,
    );
  }

  /** Some clients time out, and so cancel their scripts. */
  #buildBacklog(delayMs: number): void {
    const script = this.#script(this.#drawKey("backlog"), BACKLOG.scriptMs);
    const run = async (connection: RedisConnection): Promise<void> => {
      if ((await exchange(connection, [script])).outcome === "committed") this.counts.backlogScripts++;
    };
    for (let client = 0; client < BACKLOG.clients; client++)
      this.#repeat(`backlog${client}`, BACKLOG.scripts, run, delayMs);
  }

  #repeat(
    host: string,
    times: number,
    step: (connection: RedisConnection) => Promise<void>,
    delayMs = 0,
  ): void {
    const generation = this.#generation;
    const network = this.#options.networkOf(`${host}-${generation}`);
    let left = times;
    const isOver = (): boolean => left <= 0 || generation !== this.#generation;
    network.network.clock.timer(delayMs, () => {
      void this.#loops.repeat(network, isOver, async (connection) => {
        left--;
        await step(connection);
      });
    });
  }

  #script(key: string, durationMs: number): readonly string[] {
    const iterations = Math.round((durationMs * ITERATIONS_PER_MS) / this.#options.costFactor);
    return ["EVAL", `for i = 1, ${iterations} do end return redis.call('incr', KEYS[1])`, "1", key];
  }

  #drawKey(name: string): string {
    const { random, shards } = this.#options;
    return unscannedKey(name, random.below(shards), shards);
  }
}

/** A key of this shard that sorts before the ranges which other clients scan. */
export function unscannedKey(name: string, shard: number, shards: number): string {
  for (let number = 0; ; number++)
    if (shardOf(`!${name}${number}`, shards) === shard) return `!${name}${number}`;
}

function indexNames(): readonly string[] {
  return Array.from({ length: INDEXED.indexes }, (_, number) => `slow${number}`);
}
