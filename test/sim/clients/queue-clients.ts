/** Producers and blocking consumers of one queue, which record a history of their operations. */
import type { Random } from "../../../src/lib/prng.ts";
import { problemOfQueue, problemOfRedeliveringQueue, type QueueOperation } from "../checks/queue-history.ts";
import { type CollectionClientOptions, drawPadding, drawPrefix } from "./collection-options.ts";
import { elementsOf, QUEUE_FORMS, type QueueForm } from "./queue-forms.ts";
import type { RedisConnection } from "./redis-connection.ts";
import { exchange, RedisLoops } from "./redis-loops.ts";
import type { Reply } from "./redis-replies.ts";

const BLOCK_MS_MAX = 600;
const PUSH_ELEMENTS_MAX = 3;
/** The time that a consumer allows beyond its command's timeout. */
const PATIENCE_MS = 3000;

export class QueueClients {
  readonly #options: CollectionClientOptions;
  readonly #random: Random;
  readonly #loops: RedisLoops;
  readonly #form: QueueForm;
  readonly #key: string;
  readonly #history: QueueOperation[] = [];
  #isCreated: boolean;
  #isStopped = false;
  #elements = 0;
  #pushedBytes = 0;

  constructor(options: CollectionClientOptions) {
    const { random } = options;
    this.#options = options;
    this.#random = random;
    this.#loops = new RedisLoops(random, 0);
    this.#form = QUEUE_FORMS[random.below(QUEUE_FORMS.length)]!;
    this.#key = `${drawPrefix(options)}queue`;
    this.#isCreated = this.#form.create === undefined && !options.spansShards;
  }

  get isDone(): boolean {
    return this.#loops.isDone;
  }

  start(producers: number): void {
    const { networkOf, operationsMax } = this.#options;
    const isOver = () => this.#isStopped || this.#history.length >= operationsMax;
    const run = (host: string, step: (connection: RedisConnection) => Promise<void>) =>
      void this.#loops.repeat(networkOf(host), isOver, (connection) =>
        this.#isCreated ? step(connection) : this.#create(connection),
      );
    for (let number = 0; number < producers; number++)
      run(`producer${number}`, (connection) => this.#push(connection));
    for (let number = 0; number <= producers; number++)
      run(`consumer${number}`, (connection) => this.#pop(connection));
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Starts a client that reads the rest of the queue through one of `nodes`, and checks the history. */
  readAll(nodes: readonly string[]): void {
    let isChecked = this.#history.every(({ kind, outcome }) => kind !== "push" || outcome === "aborted");
    const network = { ...this.#options.networkOf("queue-final"), nodes };
    const read = async (connection: RedisConnection): Promise<void> => {
      const { outcome, reply } = await exchange(connection, atomic(this.#form.contents(this.#key)));
      if (outcome !== "committed") return;
      const [queued, kept] = (reply as readonly Reply[]).map(elementsOf);
      const check = this.#form.redelivers ? problemOfRedeliveringQueue : problemOfQueue;
      const problem = check(this.#history, { queued: queued!, kept: kept! });
      if (problem !== undefined) network.fail(`${this.#key}: ${problem}`);
      isChecked = true;
    };
    void this.#loops.repeat(network, () => isChecked, read);
  }

  async #create(connection: RedisConnection): Promise<void> {
    const command = this.#form.create?.(this.#key);
    if (command === undefined || (await exchange(connection, [command])).outcome === "committed")
      this.#isCreated = true;
  }

  async #push(connection: RedisConnection): Promise<void> {
    const random = this.#random;
    const { bytesMax } = this.#options;
    // Most pushes find a waiting consumer. Bursts build a backlog that fills pages.
    const count =
      random.below(8) === 0 ? 1 + random.below(4 * PUSH_ELEMENTS_MAX) : 1 + random.below(PUSH_ELEMENTS_MAX);
    const numbers = Array.from({ length: count }, () => this.#elements++);
    const paddings = numbers.map(() => (this.#pushedBytes < bytesMax ? drawPadding(random) : ""));
    this.#pushedBytes += paddings.join("").length;
    const elements = numbers.map((number) => `e${number}`);
    await this.#execute(connection, "push", elements, this.#form.push(this.#key, numbers, paddings));
  }

  async #pop(connection: RedisConnection): Promise<void> {
    const random = this.#random;
    const { kind, command } = this.#form.pops[random.below(this.#form.pops.length)]!;
    const blockMs = 1 + random.below(BLOCK_MS_MAX);
    // Some consumers disconnect while they are blocked.
    const timeoutMs = random.below(40) === 0 ? random.float() * blockMs : blockMs + PATIENCE_MS;
    await this.#execute(connection, kind, [], [command(this.#key, blockMs)], timeoutMs);
  }

  async #execute(
    connection: RedisConnection,
    kind: QueueOperation["kind"],
    pushed: readonly string[],
    commands: readonly (readonly string[])[],
    timeoutMs?: number,
  ): Promise<void> {
    const { clock, observe } = this.#options;
    const sent = { kind, elements: pushed, invokedAtMs: clock.nowMs() };
    const position = this.#history.push({ ...sent, outcome: "unknown", returnedAtMs: 0 }) - 1;
    const { outcome, reply } = await exchange(connection, atomic(commands), timeoutMs);
    const elements = kind === "push" ? pushed : elementsOf(reply);
    this.#history[position] = { ...sent, elements, outcome, returnedAtMs: clock.nowMs() };
    observe(`${connection.name}: ${commands[0]![0]} [${elements}] ${outcome}`);
  }
}

function atomic(commands: readonly (readonly string[])[]): readonly (readonly string[])[] {
  return commands.length === 1 ? commands : [["MULTI"], ...commands, ["EXEC"]];
}
