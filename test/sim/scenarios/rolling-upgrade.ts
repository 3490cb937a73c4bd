import { LEVELS, type Program, THIS_PROGRAM } from "../../../protocol/features.ts";
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SimulatedMachine } from "../world/machine.ts";

export interface RollingUpgradeOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly founders: readonly SimulatedMachine[];
  readonly trace: (event: string) => void;
}

/** Longest time until the next node is restarted with another version. */
const NEXT_MS_MAX = 1500;
/** How often a node is asked to stop, or killed if it does not. */
const RETRY_MS = 100;

/**
 * The founders begin at one of the earlier feature levels. One after the other is stopped or killed and comes
 * back with the newest one, while the next may still be on its way down. In some runs one of them goes back
 * to the old level for a while, which must work until the last node is upgraded.
 *
 * A node at the old level stops with an error if it meets a log command that came later.
 */
export class RollingUpgrade {
  readonly #options: RollingUpgradeOptions;
  readonly #oldProgram: Program;
  #isDone = false;

  constructor(options: RollingUpgradeOptions) {
    this.#options = options;
    const { since, level } = LEVELS[options.random.below(LEVELS.length - 1)]!;
    this.#oldProgram = { version: since, featureLevel: level };
    for (const machine of options.founders) machine.program = this.#oldProgram;
  }

  /** Whether all nodes were restarted with the newest version. */
  get isDone(): boolean {
    return this.#isDone;
  }

  async start(): Promise<void> {
    const { founders, random } = this.#options;
    this.#options.trace(`the founders run version ${this.#oldProgram.version}`);
    const first = random.below(founders.length);
    const order = [...founders.slice(first), ...founders.slice(0, first)];
    if (random.below(2) === 0) order.reverse();
    for (const [number, machine] of order.entries()) {
      // Removing the last old node completes the upgrade too.
      if (number > 0 && number === order.length - 1 && random.below(3) === 0 && !machine.isRemoved) {
        await this.#restart(order[0]!, this.#oldProgram);
        await this.#restart(order[0]!, THIS_PROGRAM);
      }
      await this.#restart(machine, THIS_PROGRAM);
    }
    this.#isDone = true;
  }

  /** Ends the node's process. The next one, which may start much later, runs `program`. */
  async #restart(machine: SimulatedMachine, program: Program): Promise<void> {
    const { random, trace } = this.#options;
    await this.#sleep(random.float() * NEXT_MS_MAX);
    trace(`${machine.name} gets version ${program.version}`);
    machine.program = program;
    const { process } = machine;
    const isKilled = random.below(3) === 0;
    while (process !== undefined && machine.process === process) {
      if (isKilled || machine.isPaused) machine.end("killed");
      else machine.stop();
      await this.#sleep(RETRY_MS);
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.timer(delayMs, resolve));
  }
}
