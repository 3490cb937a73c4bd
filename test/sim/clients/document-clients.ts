/**
 * Writers add unique ids to a JSON document and to a Bloom filter, in one atomic step. A reader checks that
 * the document is exactly the text that its ids imply, that its ids only grow, and that the filter has them.
 */
import { type CollectionClientOptions, drawPrefix } from "./collection-options.ts";
import type { RedisConnection } from "./redis-connection.ts";
import { exchange, type Outcome, RedisLoops } from "./redis-loops.ts";
import { ErrorReply, type Reply } from "./redis-replies.ts";

type Words = readonly string[];
type Options = Pick<CollectionClientOptions, "random" | "networkOf" | "spansShards" | "observe">;

/** ARGV has each command after its length. */
const RUN_ALL = `local at = 1
while at <= #ARGV do
  redis.call(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end`;

const WRITERS = 4;
/** Patient clients would spend most of a run on connections to nodes that are down. */
const TIMEOUT_MS_MAX = 1500;
/** A filter that soon grows, and one that has several pages. */
const CAPACITIES = ["2", "2000"];

/** The counters stand before and after the array, so that one edit moves the text of the others. */
function documentOf(ids: readonly number[]): string {
  const counter = `{"count":${ids.length}}`;
  return `{"2":9007199254740993,"1":1.0,"first":${counter},"ids":[${ids}],"last":${counter}}`;
}

export class DocumentClients {
  readonly counts = { documentEdits: 0 };
  readonly #options: Options;
  readonly #loops: RedisLoops;
  readonly #document: string;
  readonly #filter: string;
  /** The commands that create the two keys, until they are acknowledged. */
  readonly #creations: Set<Words>;
  readonly #addToFilter: Words;
  /** By id. A write in flight has the outcome `unknown`. */
  readonly #outcomes: Outcome[] = [];
  /** The ids that the last read has found. Reads do not overlap. */
  #seen: readonly number[] = [];
  #isStopped = false;

  constructor(options: Options) {
    const { random } = options;
    const prefix = drawPrefix(options);
    this.#options = options;
    this.#loops = new RedisLoops(random, 0);
    this.#document = `${prefix}document`;
    this.#filter = `${prefix}filter`;
    const capacity = CAPACITIES[random.below(CAPACITIES.length)]!;
    this.#addToFilter = ["BF.INSERT", this.#filter, "CAPACITY", capacity, "ERROR", "0.001", "ITEMS"];
    this.#creations = new Set([
      ["JSON.SET", this.#document, "$", documentOf([]), "NX"],
      [...this.#addToFilter, "first"],
    ]);
  }

  get isDone(): boolean {
    return this.#loops.isDone;
  }

  start(): void {
    const networkOf = (host: string) => ({ ...this.#options.networkOf(host), timeoutMsMax: TIMEOUT_MS_MAX });
    const isOver = () => this.#isStopped;
    for (let writer = 0; writer < WRITERS; writer++) {
      void this.#loops.repeat(networkOf(`editor${writer}`), isOver, (connection) =>
        this.#creations.size > 0 ? this.#create(connection) : this.#edit(connection),
      );
    }
    void this.#loops.repeat(networkOf("viewer"), isOver, async (connection) => {
      if (this.#creations.size === 0) await this.#read(connection);
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Starts a client that reads both keys through one of `nodes`. */
  readAll(nodes: readonly string[]): void {
    let isRead = this.#creations.size > 0;
    void this.#loops.repeat(
      { ...this.#options.networkOf("viewer-final"), nodes },
      () => isRead,
      async (connection) => {
        isRead = await this.#read(connection);
      },
    );
  }

  async #create(connection: RedisConnection): Promise<void> {
    const command = [...this.#creations][this.#options.random.below(this.#creations.size)]!;
    const outcome = await this.#write(connection, [command]);
    if (outcome === "committed") this.#creations.delete(command);
  }

  async #edit(connection: RedisConnection): Promise<void> {
    const id = this.#outcomes.push("unknown") - 1;
    this.#outcomes[id] = await this.#write(connection, [
      ["JSON.ARRAPPEND", this.#document, "$.ids", String(id)],
      ["JSON.NUMINCRBY", this.#document, "$..count", "1"],
      [...this.#addToFilter, String(id)],
    ]);
    if (this.#outcomes[id] === "committed") this.counts.documentEdits++;
  }

  /** Runs the commands atomically: in a transaction, in a script, or alone if there is only one. */
  async #write(connection: RedisConnection, commands: readonly Words[]): Promise<Outcome> {
    const { random, observe } = this.#options;
    const keys = [...new Set(commands.map((words) => words[1]!))];
    const args = commands.flatMap((words) => [String(words.length), ...words]);
    const forms = [
      [["MULTI"], ...commands, ["EXEC"]],
      [["EVAL", RUN_ALL, String(keys.length), ...keys, ...args]],
      ...(commands.length === 1 ? [commands] : []),
    ];
    const form = forms[random.below(forms.length)]!;
    const { outcome, reply } = await exchange(connection, form);
    observe(`${connection.name}: ${commands[0]!.join(" ")} by ${form[0]![0]}: ${outcome}`);
    if (outcome === "committed") expectNoError(reply);
    return outcome;
  }

  async #read(connection: RedisConnection): Promise<boolean> {
    const acknowledged = this.#outcomes.flatMap((outcome, id) => (outcome === "committed" ? [id] : []));
    const asked = Array.from(this.#outcomes.keys(), String);
    const { outcome, reply } = await exchange(connection, [
      ["MULTI"],
      ["JSON.GET", this.#document],
      ["BF.MEXISTS", this.#filter, ...asked, "first"],
      ["BF.CARD", this.#filter],
      ["EXEC"],
    ]);
    this.#options.observe(`${connection.name}: read the document and the filter: ${outcome}`);
    if (outcome !== "committed") return false;
    expectNoError(reply);
    const [text, inFilter, items] = reply as readonly [string, readonly string[], string];
    const ids: number[] = JSON.parse(text).ids;
    const ensure = (holds: boolean, problem: string): void => {
      if (!holds) throw new Error(`${problem}: ${text}`);
    };
    ensure(text === documentOf(ids), "the document does not match its ids");
    ensure(new Set(ids).size === ids.length, "an edit was applied twice");
    ensure(
      this.#seen.every((id, at) => ids[at] === id),
      `an earlier read has found [${this.#seen}]`,
    );
    const lost = acknowledged.filter((id) => !ids.includes(id));
    ensure(lost.length === 0, `the acknowledged edits [${lost}] are missing`);
    const refused = ids.filter((id) => this.#outcomes[id] === "aborted");
    ensure(refused.length === 0, `the refused edits [${refused}] were applied`);
    const forgotten = ids.filter((id) => id < asked.length && inFilter[id] !== "1");
    ensure(forgotten.length === 0 && inFilter.at(-1) === "1", `the filter lacks [${forgotten}] or "first"`);
    // The filter does not count an item that is a false positive.
    ensure(Number(items) <= ids.length + 1, `the filter counts ${items} items`);
    this.#seen = ids;
    return true;
  }
}

function expectNoError(reply: Reply): void {
  if (reply instanceof ErrorReply) throw reply;
  if (Array.isArray(reply)) for (const item of reply) expectNoError(item);
}
