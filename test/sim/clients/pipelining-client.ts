import type { Connection, ConnectionHandler } from "../../../src/env/env.ts";
import type { MemoryNetwork } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";
import type { Pipeline } from "./pipelines.ts";

export interface Habits {
  /** The pause between two chunks of the pipeline. */
  readonly chunkMs?: number;
  /** The client reads nothing for this long. */
  readonly lateMs?: number;
  /** After this time, the client closes or resets its connection. */
  readonly leaves?: { readonly afterMs: number; readonly how: "finish" | "destroy" };
}

const CHUNK_BYTES = 48 * 1024;

/** Sends one pipeline on a connection of its own, which stays open after the last reply. */
export class PipeliningClient implements ConnectionHandler {
  readonly name: string;
  readonly pipeline: Pipeline;
  hasLeft = false;
  readonly #habits: Habits;
  readonly #process: SimulatedProcess;
  readonly #connection: Connection;
  readonly #done = Promise.withResolvers<void>();

  constructor(network: MemoryNetwork, host: string, node: string, pipeline: Pipeline, habits: Habits) {
    this.name = `${host} on ${node}`;
    this.pipeline = pipeline;
    this.#habits = habits;
    this.#process = new SimulatedProcess(network.clock, (error) =>
      this.#done.reject(new Error(`${this.name}: ${(error as Error).message}`)),
    );
    this.#connection = network.attach(host, this.#process).connect(node, 7001, this);
  }

  /** Resolves when the client has all its replies, or has left. */
  get done(): Promise<void> {
    return this.#done.promise;
  }

  leave(how: "finish" | "destroy"): void {
    this.hasLeft = true;
    this.#connection.resume();
    this.#connection[how]();
    this.#done.resolve();
  }

  opened(connection: Connection): void {
    const { chunkMs = 0, lateMs = 0, leaves } = this.#habits;
    const send = (rest: Uint8Array): void => {
      connection.send(rest.subarray(0, CHUNK_BYTES));
      if (rest.length > CHUNK_BYTES) this.#process.timer(chunkMs, () => send(rest.subarray(CHUNK_BYTES)));
    };
    send(this.pipeline.bytes);
    connection.pause();
    this.#process.timer(lateMs, () => connection.resume());
    if (leaves !== undefined) this.#process.timer(leaves.afterMs, () => this.leave(leaves.how));
  }

  received(_connection: Connection, bytes: Uint8Array): void {
    this.pipeline.receive(bytes);
    if (this.pipeline.missing() === undefined) this.#done.resolve();
  }

  closed(): void {
    if (!this.hasLeft) throw new Error(`the node closed the connection before ${this.pipeline.missing()}`);
  }
}
