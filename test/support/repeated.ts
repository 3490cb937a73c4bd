import { eventually } from "./eventually.ts";

/** Does one thing again and again. An error ends it, and fails the test. */
export class Repeated {
  readonly #done: Promise<void>;
  #rounds = 0;
  #isStopping = false;

  constructor(use: (round: number) => Promise<void>) {
    this.#done = this.#run(use);
    // Callers of `goesOn` and `stop` get the error. Until then it must not count as an unhandled rejection.
    this.#done.catch(() => {});
  }

  async goesOn(): Promise<void> {
    const goal = this.#rounds + 3;
    await Promise.race([this.#done, eventually("three rounds", () => this.#rounds >= goal)]);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#done;
  }

  async #run(use: (round: number) => Promise<void>): Promise<void> {
    for (; !this.#isStopping; this.#rounds++) await use(this.#rounds);
  }
}
