import { type ShardId, shardId } from "../../../protocol/ids.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SplitChecks } from "../checks/split-checks.ts";
import type { SimulatedMachine } from "../world/machine.ts";

export interface SplitRequestsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly machines: readonly SimulatedMachine[];
  readonly shards: number;
  readonly checks: Pick<SplitChecks, "counts">;
  readonly trace: (event: string) => void;
}

const REQUESTS_MAX = 3;
const RETRY_MS = 30;
const TIMEOUT_MS = 500;

/** Requests splits at random shards. */
export class SplitRequests {
  readonly #options: SplitRequestsOptions;
  #isDone = true;

  constructor(options: SplitRequestsOptions) {
    this.#options = options;
  }

  /** Whether the cluster metadata has recorded all requested splits. */
  get isDone(): boolean {
    return this.#isDone;
  }

  /** Asks for splits between the two times, and later too until one has happened. */
  async run(fromMs: number, untilMs: number): Promise<void> {
    const { clock, random, shards, checks } = this.#options;
    this.#isDone = false;
    await this.#sleep(fromMs);
    const points = Array.from({ length: shards - 1 }, (_, shard) => shardId(shard + 1));
    for (let made = 0; points.length > 0; made++) {
      if (checks.counts.splits > 0 && (made >= REQUESTS_MAX || clock.nowMs() > untilMs)) break;
      await this.#split(points.splice(random.below(points.length), 1)[0]!);
      if (checks.counts.splits > 0 && random.below(2) === 0)
        await this.#sleep((random.float() * (untilMs - fromMs)) / 2);
    }
    this.#isDone = true;
  }

  async #split(at: ShardId): Promise<void> {
    const { random, machines, trace } = this.#options;
    trace(`a split at shard ${at} is requested`);
    for (;;) {
      const request = { kind: "splitGroup", at, isForced: true, forwarded: false } as const;
      const machine = machines[random.below(machines.length)]!;
      const answer = await Promise.race([machine.execute(request, "redirect"), this.#sleep(TIMEOUT_MS)]);
      if (typeof answer === "object" && answer.kind === "boolean") break;
      await this.#sleep(RETRY_MS);
    }
    trace(`the split at shard ${at} is recorded`);
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}
