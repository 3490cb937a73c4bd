/**
 * A client that sends several writes of the binary protocol to a leader without waiting for the responses.
 * They must take effect in their order, although an increment may wait for the disk and a put reads nothing.
 *
 * The writes are numbered, and a put writes `STEP` times its number. So the result of an increment shows
 * which put it has followed.
 */
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { shardOf } from "./keys.ts";

export interface PipelinedWritesOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  readonly shards: number;
  readonly fail: (problem: string) => void;
}

interface Write {
  readonly number: number;
  readonly keys: readonly string[];
  readonly request: ClientRequest;
}

const STEP = 1000;
/**
 * A pipeline uses two keys with the same hash tag. There are enough pairs for most to have left the memtable.
 */
const PAIRS = 8;
const WRITES_MAX = 6;
const PAUSE_MS_MAX = 100;

export class PipelinedWrites {
  isDone = true;
  readonly #options: PipelinedWritesOptions;
  /** By key: its value after the last acknowledged write. */
  readonly #values = new Map<string, number>();
  #writes = 0;
  #isStopped = false;

  constructor(options: PipelinedWritesOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { random, machines, shards } = this.#options;
    this.isDone = false;
    while (!this.#isStopped) {
      const tag = `{pipelined${random.below(PAIRS)}}`;
      const shard = shardOf(tag, shards);
      const leaders = machines.filter(({ components }) => components?.host.replicaOf(shard)?.isLeader);
      if (leaders.length > 0)
        await this.#send(leaders[random.below(leaders.length)]!, [`${tag}a`, `${tag}b`]);
      await this.#pause(PAUSE_MS_MAX);
    }
    this.isDone = true;
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #send(machine: SimulatedMachine, pair: readonly string[]): Promise<void> {
    const { random, fail } = this.#options;
    const writes = Array.from({ length: 2 + random.below(WRITES_MAX - 1) }, () => this.#draw(pair));
    const answers = [];
    for (const { request } of writes) {
      answers.push(machine.execute(request, "redirect"));
      if (random.below(4) === 0) await this.#pause(4);
    }
    for (const [at, answer] of (await Promise.all(answers)).entries()) {
      if (typeof answer === "string" || answer.kind === "error") continue;
      const { number, keys } = writes[at]!;
      const value = answer.kind === "integer" ? Number(answer.value) : number * STEP;
      for (const key of keys) {
        const before = this.#values.get(key) ?? 0;
        if (value <= before || value > number * STEP)
          fail(`pipelined writes are out of order: write ${number} left ${key} at ${value}, after ${before}`);
        this.#values.set(key, value);
      }
    }
  }

  #draw(pair: readonly string[]): Write {
    const { random } = this.#options;
    const number = ++this.#writes;
    const value = utf8(String(number * STEP));
    const stamp = NO_SESSION;
    const dice = random.below(5);
    if (dice === 0) {
      const entries = pair.map((name) => ({ key: utf8(name), value }));
      return { number, keys: pair, request: { kind: "batch", stamp, entries } };
    }
    const name = pair[random.below(pair.length)]!;
    const key = utf8(name);
    const request: ClientRequest =
      dice === 1
        ? { kind: "put", stamp, key, value, condition: "always" }
        : { kind: "increment", stamp, key, delta: 1n };
    return { number, keys: [name], request };
  }

  #pause(msMax: number): Promise<void> {
    const { clock, random } = this.#options;
    return new Promise((resolve) => clock.timer(random.float() * msMax, resolve));
  }
}
