import type { DriverListener } from "../../../src/load/driver.ts";

/** A driver's listener for tests. It records the answers and can wait for them. */
export class AnswerLog implements DriverListener {
  /** Clients whose requests succeeded, in the order of their answers. */
  readonly answered: number[] = [];
  /** Those of them whose reads found nothing. */
  readonly missed: number[] = [];
  readonly failures: { client: number; error: string; message: string }[] = [];
  #wanted = 0;
  #reached: (() => void) | undefined;

  /** Resolves after `count` answers of all kinds. */
  until(count: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#wanted = count;
    this.#reached = resolve;
    this.#check();
    return promise;
  }

  succeeded(client: number, found: boolean): void {
    this.answered.push(client);
    if (!found) this.missed.push(client);
    this.#check();
  }

  failed(client: number, error: string, message: string): void {
    this.failures.push({ client, error, message });
    this.#check();
  }

  #check(): void {
    if (this.answered.length + this.failures.length >= this.#wanted) this.#reached?.();
  }
}
