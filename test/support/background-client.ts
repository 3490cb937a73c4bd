import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { referenceMs } from "./cpu-time.ts";
import { eventually } from "./eventually.ts";
import type { NodeProcess } from "./node-process.ts";
import { loopCpuMs } from "./watched-command.ts";

/** The pause between two requests, so that the client is no load. */
const PAUSE_MS = 25;
/**
 * The maximum CPU time that the event loop of the watched node may use while the client waits for a
 * write and a read.
 */
const STALL_MS_MAX = 1500;

/** A well-behaved client that runs in the background and notices disturbances. */
export class BackgroundClient {
  readonly #client: Client;
  readonly #watched: NodeProcess | undefined;
  readonly #loop: Promise<void>;
  #stopped = false;
  #rounds = 0;
  #stallMs = 0;

  /** `watched`: a node that keeps running, and that other clients might stall. */
  constructor(client: Client, watched?: NodeProcess) {
    this.#client = client;
    this.#watched = watched;
    this.#loop = this.#run();
  }

  /**
   * Checks that the client is still served, that no request has failed, and that the watched node has not
   * stalled.
   */
  async expectUndisturbed(): Promise<void> {
    const goal = this.#rounds + 10;
    await Promise.race([
      this.#loop,
      eventually("the background client gets answers", () => this.#rounds >= goal),
    ]);
    expect(referenceMs(this.#stallMs)).toBeLessThan(STALL_MS_MAX);
  }

  /** Stops the client. Rejects with its first error. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#loop;
  }

  async #run(): Promise<void> {
    const cpuMs = (): number => (this.#watched === undefined ? 0 : loopCpuMs(this.#watched));
    for (; !this.#stopped; this.#rounds++) {
      const beforeMs = cpuMs();
      const key = `background${this.#rounds % 50}`;
      await this.#client.put(key, String(this.#rounds));
      expect(await this.#client.getText(key)).toBe(String(this.#rounds));
      this.#stallMs = Math.max(this.#stallMs, cpuMs() - beforeMs);
      await Bun.sleep(PAUSE_MS);
    }
  }
}
