/**
 * One client moves a token among keys of different shards with `RENAME`, and another one looks at all these
 * keys at once. Exactly one of them must exist. A reader that is not atomic finds none or two.
 */
import type { CollectionClientOptions } from "./collection-options.ts";
import type { RedisConnection } from "./redis-connection.ts";
import { exchange, outcomeOf, RedisLoops } from "./redis-loops.ts";
import { ErrorReply, type Reply } from "./redis-replies.ts";

const PREFIX = "a-token.";
const KEYS = [0, 1, 2, 3].map((number) => PREFIX + number);
/** In a pipeline, so that the token moves faster than a reader reads. */
const MOVES_MAX = 4;

const MGET = [["MGET", ...KEYS]];
const countOf = (reply: Reply): number => (reply as readonly Reply[]).filter(Boolean).length;
/** Each counts the tokens. */
const READS: readonly (readonly [commands: readonly (readonly string[])[], (reply: Reply) => number])[] = [
  [MGET, countOf],
  [[["EXISTS", ...KEYS]], Number],
  [[["MULTI"], ...KEYS.map((key) => ["GET", key]), ["EXEC"]], countOf],
  [[["EVAL", "return redis.call('KEYS', ARGV[1])", "0", `${PREFIX}*`]], countOf],
];

export class TokenClients {
  readonly #options: CollectionClientOptions;
  readonly #loops: RedisLoops;
  /** `undefined`: the token may not exist yet. */
  #holder: string | undefined;
  #moves = 0;
  #isStopped = false;

  constructor(options: CollectionClientOptions) {
    this.#options = options;
    this.#loops = new RedisLoops(options.random, 0);
  }

  get isDone(): boolean {
    return this.#loops.isDone;
  }

  start(): void {
    const { networkOf, random, operationsMax } = this.#options;
    const isOver = () => this.#isStopped || this.#moves >= operationsMax;
    void this.#loops.repeat(networkOf("mover"), isOver, (connection) => this.#move(connection));
    void this.#loops.repeat(networkOf("seeker"), isOver, async (connection) => {
      if (this.#holder !== undefined) await this.#read(connection, READS[random.below(READS.length)]!);
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Starts a client that looks for the token through one of `nodes`. */
  readAll(nodes: readonly string[]): void {
    let isFound = this.#holder === undefined;
    void this.#loops.repeat(
      { ...this.#options.networkOf("seeker-final"), nodes },
      () => isFound,
      async (connection) => {
        isFound = await this.#read(connection, READS[0]!);
      },
    );
  }

  async #move(connection: RedisConnection): Promise<void> {
    const { random, observe } = this.#options;
    if (this.#holder === undefined) {
      const { outcome } = await exchange(connection, [["MSETNX", "a-has-token", "", KEYS[0]!, "token"]]);
      if (outcome === "committed") this.#holder = KEYS[0];
      return;
    }
    const commands = Array.from({ length: 1 + random.below(MOVES_MAX) }, () => {
      const from = this.#holder!;
      this.#holder = KEYS.filter((key) => key !== from)[random.below(KEYS.length - 1)]!;
      return ["RENAME", from, this.#holder];
    });
    this.#moves += commands.length;
    const replies = await connection.send(commands);
    observe(`${connection.name}: the token moves to ${this.#holder}: ${replies.map(String)}`);
    // After a failed move, the next ones start from the wrong key.
    for (const reply of replies)
      if (!(reply instanceof ErrorReply && reply.message === "ERR no such key")) outcomeOf(reply);
    if (replies.at(-1) !== "OK") await this.#read(connection, READS[0]!, true);
  }

  async #read(
    connection: RedisConnection,
    [commands, count]: (typeof READS)[number],
    isMover = false,
  ): Promise<boolean> {
    const { outcome, reply } = await exchange(connection, commands);
    if (outcome !== "committed") return false;
    if (count(reply) !== 1) throw new Error(`${commands[0]![0]} finds ${count(reply)} tokens: ${reply}`);
    if (isMover) this.#holder = KEYS[(reply as readonly Reply[]).findIndex(Boolean)];
    return true;
  }
}
