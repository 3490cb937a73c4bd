/**
 * Pipelines that show whether a command has run twice or out of order. Each write appends its own number to a
 * list, as a plain command, a script or a transaction. The final lists must fit the replies:
 *
 * - A list has an acknowledged write once, a write with an unknown outcome at most once, and no refused one.
 * - The writes of a connection keep their order in each list, also after TIMEOUT.
 * - No write of a pipeline with a LOADING reply has run, because a library may repeat that pipeline.
 *
 * A single INCR takes another path through a node, so each connection also has a counter.
 */
import type { Random } from "../../../src/lib/prng.ts";
import type { RedisConnection } from "./redis-connection.ts";
import { exchange, type Outcome, outcomeOf } from "./redis-loops.ts";
import { ErrorReply } from "./redis-replies.ts";

interface Write {
  readonly connection: string;
  readonly keys: readonly string[];
  outcome: Outcome;
}

const KEYS = ["numbered.a", "numbered.b", "numbered.c"];
const WRITES_MAX = 4;
const SCRIPT = "for _, key in ipairs(KEYS) do redis.call('rpush', key, ARGV[1]) end return 1";

export class NumberedWrites {
  readonly #random: Random;
  readonly #observe: (operation: string) => void;
  /** The index is the write's number. */
  readonly #writes: Write[] = [];
  /** By connection: the least and the highest value that its counter may have. */
  readonly #counters = new Map<string, { min: number; max: number }>();

  constructor(random: Random, observe: (operation: string) => void) {
    this.#random = random;
    this.#observe = observe;
  }

  /** Sends one pipeline. */
  async send(connection: RedisConnection, timeoutMs: number): Promise<void> {
    if (this.#random.below(4) === 0) return await this.#increment(connection, timeoutMs);
    const drawn = Array.from({ length: 1 + this.#random.below(WRITES_MAX) }, () =>
      this.#draw(connection.name),
    );
    const replies = await connection.send(
      drawn.flatMap(({ commands }) => commands),
      timeoutMs,
    );
    const mayBeRepeated = replies.some(
      (reply) => reply instanceof ErrorReply && reply.message.startsWith("LOADING"),
    );
    let end = 0;
    for (const { write, number, commands } of drawn) {
      end += commands.length;
      const reply = replies[end - 1];
      const isDiscarded = reply instanceof ErrorReply && reply.message.startsWith("EXECABORT");
      write.outcome = mayBeRepeated || isDiscarded ? "aborted" : outcomeOf(reply);
      this.#observe(`${write.connection}: write ${number} of ${write.keys}: ${String(reply)}`);
    }
  }

  /** Throws for a violation. Resolves to whether it could read the lists. */
  async check(connection: RedisConnection): Promise<boolean> {
    for (const key of KEYS) {
      const { outcome, reply } = await exchange(connection, [["LRANGE", key, "0", "-1"]]);
      if (outcome !== "committed") return false;
      this.#checkList(key, (reply as readonly string[]).map(Number));
    }
    return true;
  }

  #checkList(key: string, numbers: readonly number[]): void {
    const latest = new Map<string, number>();
    const found = new Set<number>();
    for (const number of numbers) {
      const { connection, outcome } = this.#writes[number]!;
      const name = `write ${number} of ${connection}`;
      if (found.has(number)) throw new Error(`${name} has run twice`);
      if (outcome === "aborted") throw new Error(`${name} has run, although the replies deny that`);
      if (number < (latest.get(connection) ?? 0)) throw new Error(`${name} has run after a later one`);
      found.add(number);
      latest.set(connection, number);
    }
    for (const [number, { keys, outcome }] of this.#writes.entries())
      if (outcome === "committed" && keys.includes(key) && !found.has(number))
        throw new Error(`${key} lacks the acknowledged write ${number}`);
  }

  #draw(connection: string): { write: Write; number: number; commands: string[][] } {
    const random = this.#random;
    const form = random.below(4);
    const first = random.below(KEYS.length);
    const keys = [KEYS[first]!, KEYS[(first + 1) % KEYS.length]!].slice(
      0,
      form < 2 ? 1 : 1 + random.below(2),
    );
    const write: Write = { connection, keys, outcome: "unknown" };
    const number = this.#writes.push(write) - 1;
    const pushes = keys.map((key) => ["RPUSH", key, String(number)]);
    const commands = [
      pushes,
      // This command waits for all earlier ones, and holds back the later ones.
      [["CLIENT", "GETNAME"], ...pushes],
      [["MULTI"], ...pushes, ["EXEC"]],
      [["EVAL", SCRIPT, String(keys.length), ...keys, String(number)]],
    ][form]!;
    return { write, number, commands };
  }

  async #increment(connection: RedisConnection, timeoutMs: number): Promise<void> {
    const { name } = connection;
    const range = this.#counters.getOrInsert(name, { min: 0, max: 0 });
    const { outcome, reply } = await exchange(connection, [["INCR", name]], timeoutMs);
    if (outcome !== "aborted") range.max++;
    if (outcome !== "committed") return;
    const value = Number(reply);
    if (value <= range.min || value > range.max)
      throw new Error(`INCR returned ${value}, and not ${range.min + 1} to ${range.max}`);
    this.#counters.set(name, { min: value, max: value });
  }
}
