/** Programs that count with a Sentinel client, each from its own IP address as if on its own host. */
import { join } from "node:path";
import { CommandProcess } from "../command-process.ts";
import { eventually } from "../eventually.ts";
import { pythonWithRedis } from "../prerequisites.ts";

export type Library = "ioredis" | "node-redis" | "redis-py";

export interface Increment {
  readonly count: number;
  /** The client's end of the connection, as `host:port`. */
  readonly client: string;
  /** The node's end of the connection. */
  readonly node: string;
}

/**
 * A program gets its key, its IP address and the ports of the sentinels as arguments. For each line of input,
 * it repeats INCR and CLIENT INFO until both succeed, and prints their replies in one line.
 */
export class Counter implements AsyncDisposable {
  readonly library: Library;
  readonly host: string;
  readonly #program: CommandProcess;

  constructor(library: Library, host: string, sentinelPorts: readonly number[]) {
    this.library = library;
    this.host = host;
    const command =
      library === "redis-py"
        ? [pythonWithRedis()!, join(import.meta.dir, "counter_program.py")]
        : [process.execPath, join(import.meta.dir, "counter-program.ts"), library];
    const args = [`${library}@${host}`, host, ...sentinelPorts.map(String)];
    this.#program = new CommandProcess([...command, ...args], import.meta.dir);
  }

  async increment(): Promise<Increment> {
    const program = this.#program;
    program.out = "";
    program.process.stdin.write("\n");
    await program.process.stdin.flush();
    const name = `${this.library} on ${this.host} counts`;
    const [, count, client, node] = await eventually(name, () => {
      const replies = /^(\d+) .* addr=(\S+) .* laddr=(\S+).*\n/.exec(program.out);
      if (replies === null) throw new Error(`the program printed: ${program.out}${program.err}`);
      return replies;
    });
    return { count: Number(count), client: client!, node: node! };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#program.kill();
  }
}
