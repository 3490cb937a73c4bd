import type { Random } from "../../../src/lib/prng.ts";
import type { NetworkClientOptions } from "./library-client.ts";
import { NO_REPLY, RedisConnection } from "./redis-connection.ts";
import { ErrorReply, type Reply } from "./redis-replies.ts";

export type Outcome = "committed" | "aborted" | "unknown";

const PAUSE_MS_MAX = 130;

/** Runs Redis clients of one database. Each repeats a step, and reconnects when its connection is lost. */
export class RedisLoops {
  readonly #random: Random;
  readonly #database: number | string;
  #running = 0;

  /** `database`: a number, or the name of a keyspace. The clients wait until that exists. */
  constructor(random: Random, database: number | string) {
    this.#random = random;
    this.#database = database;
  }

  get isDone(): boolean {
    return this.#running === 0;
  }

  /** An exception of `step` fails the run. */
  async repeat(
    network: NetworkClientOptions,
    isOver: () => boolean,
    step: (connection: RedisConnection) => Promise<void>,
  ): Promise<void> {
    const connection = new RedisConnection(network);
    this.#running++;
    try {
      while (!isOver()) {
        if (connection.isOpen || (await this.#connect(connection))) await step(connection);
        if (this.#random.below(30) === 0) connection.close();
        await connection.pause(this.#random.float() * PAUSE_MS_MAX);
      }
    } catch (error) {
      network.fail(`${connection.name}: ${(error as Error).message}`);
    }
    connection.close();
    this.#running--;
  }

  async #connect(connection: RedisConnection): Promise<boolean> {
    if (!(await connection.open())) return false;
    const select = ["SELECT", String(this.#database)];
    if (typeof this.#database === "number") return await prepare(connection, select);
    const [reply] = await connection.send([select]);
    if (reply !== "OK") connection.close();
    return connection.isOpen;
  }
}

/** Sends a command that changes the state of the connection. Closes the connection if the command fails. */
export async function prepare(connection: RedisConnection, words: readonly string[]): Promise<boolean> {
  const { outcome } = await exchange(connection, [words]);
  if (outcome !== "committed") connection.close();
  return connection.isOpen;
}

/** Sends one command, or one MULTI block. `reply` is that of the last command. */
export async function exchange(
  connection: RedisConnection,
  commands: readonly (readonly string[])[],
  timeoutMs?: number,
): Promise<{ readonly outcome: Outcome; readonly reply: Reply }> {
  const replies = await connection.send(commands, timeoutMs);
  // The error of a queued command explains the EXECABORT that follows it.
  const reply = replies.find((each) => each instanceof ErrorReply) ?? replies.at(-1);
  return { outcome: outcomeOf(reply), reply: reply === NO_REPLY ? undefined : reply };
}

/** Throws for an error that no fault explains. */
export function outcomeOf(reply: Reply | typeof NO_REPLY): Outcome {
  if (reply === NO_REPLY) return "unknown";
  if (!(reply instanceof ErrorReply)) return "committed";
  if (reply.code !== "INTERNAL") return reply.code === "TIMEOUT" ? "unknown" : "aborted";
  throw reply;
}
