/** Redis clients that pipeline transactions through any node, and record a history of them. */
import type { Random } from "../../../src/lib/prng.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";
import type { SplitChecks } from "../checks/split-checks.ts";
import { formatTransaction, type ListOperation, type ListTransaction } from "../serializability/history.ts";
import { spansShards } from "./keys.ts";
import type { NetworkClientOptions } from "./library-client.ts";
import { ListCommands, readOf } from "./list-commands.ts";
import type { NO_REPLY, RedisConnection } from "./redis-connection.ts";
import { outcomeOf, prepare, RedisLoops } from "./redis-loops.ts";
import { ErrorReply, type Reply } from "./redis-replies.ts";
import {
  FLUSH,
  LONG_REPLY_BYTES,
  multi,
  script,
  single,
  type TransactionRequest,
} from "./transaction-forms.ts";

export interface TransactionClientsOptions {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly networkOf: (host: string) => NetworkClientOptions;
  readonly transactionsMax: number;
  /**
   * Whether the clients flush their database often. Otherwise they do so rarely, and only in a third of the
   * runs.
   */
  readonly flushesOften: boolean;
  /** Whether the nodes use the newest feature level. Earlier levels may lose a long reply. */
  readonly isUpgraded: () => boolean;
  /**
   * A keyspace of all shards that the clients may flush. Without it, they use a colocated database for that.
   */
  readonly ownKeyspace: string | undefined;
  /** If present, the keys have no hash tag. */
  readonly spanning:
    | { readonly shards: number; readonly checks: Pick<SplitChecks, "counts" | "usedSeveralShards"> }
    | undefined;
  readonly observe: (transaction: string) => void;
  readonly fail: (problem: string) => void;
}

const COLOCATED = 1;
/** These are atomic across groups, but do not pin a single one. */
const UNPINNING = ["MGET", "EXISTS", "MSET", "DEL"];
const PIPELINE_MAX = 10;
const COMMANDS_MAX = 4;
/** Longest wait between two transactions of a pipeline. */
const GAP_MS_MAX = 10;

export class TransactionClients {
  readonly #options: TransactionClientsOptions;
  readonly #commands: ListCommands;
  readonly #history: ListTransaction[] = [];
  /** Database 0 is shared with other clients, so it is not flushed. */
  readonly #database: number | string;
  readonly #loops: RedisLoops;
  #isStopped = false;
  #isUpgraded = false;

  constructor(options: TransactionClientsOptions) {
    this.#options = options;
    this.#commands = new ListCommands(options.random, options.spanning === undefined);
    this.#database =
      options.flushesOften || options.random.below(3) === 0 ? (options.ownKeyspace ?? COLOCATED) : 0;
    this.#loops = new RedisLoops(options.random, this.#database);
  }

  get history(): readonly ListTransaction[] {
    const operations = this.#commands.keys.map((key) => ({ kind: "delete", key }) as const);
    return this.#history.map((each) => (each.form === FLUSH.form ? { ...each, operations } : each));
  }

  get isDone(): boolean {
    return this.#loops.isDone;
  }

  start(clients: number): void {
    const { networkOf, transactionsMax, random } = this.#options;
    const isOver = () => this.#isStopped || this.#history.length >= transactionsMax;
    for (let number = 0; number < clients; number++) {
      void this.#loops.repeat(networkOf(`t${number}`), isOver, (connection) =>
        random.below(4) === 0 && this.#mayUseAnyKeys ? this.#watch(connection) : this.#pipeline(connection),
      );
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Starts a client that reads all keys through one of `nodes`, which reveals lost writes. */
  readAll(nodes: readonly string[]): void {
    const unread = new Set(this.#history.length === 0 ? [] : this.#commands.keys);
    const read = async (connection: RedisConnection, keys: readonly string[]): Promise<void> => {
      const request = keys.length === 1 ? single(readOf(keys)) : multi([readOf(keys)]);
      const { outcome } = await this.#execute(connection, request);
      if (outcome === "committed") for (const key of keys) unread.delete(key);
    };
    void this.#loops.repeat(
      { ...this.#options.networkOf("t-final"), nodes },
      () => unread.size === 0,
      async (connection) => {
        // A cluster that loses a founder early stays at the first feature level, which has no MULTI.
        if (this.#isUpgraded) await read(connection, [...unread]);
        else await Promise.all([...unread].map((key) => read(connection, [key])));
      },
    );
  }

  async #pipeline(connection: RedisConnection): Promise<void> {
    const { random } = this.#options;
    // Reads that follow a write join its batch. Without writes, each read is a request of its own.
    const draw = random.below(3) === 0 ? () => single(this.#commands.read()) : () => this.#draw();
    const send = async (left: number): Promise<void> => {
      if (left === 0) return;
      if (random.below(3) === 0) await connection.pause(random.float() * GAP_MS_MAX);
      if (connection.isOpen) await Promise.all([this.#execute(connection, draw()), send(left - 1)]);
    };
    await send(1 + random.below(PIPELINE_MAX));
  }

  /**
   * If EXEC succeeds, the watched keys still have the values that were read, so the reads count as part of
   * the transaction.
   */
  async #watch(connection: RedisConnection): Promise<void> {
    const read = this.#commands.read();
    if (!(await prepare(connection, ["WATCH", ...read.keys]))) return;
    const { operations } = await this.#execute(connection, single(read));
    if (!connection.isOpen) return;
    const request = multi([this.#commands.readOrWrite(), this.#commands.readOrWrite()]);
    await this.#execute(connection, { ...request, form: "WATCH and MULTI" }, operations);
  }

  #draw(): TransactionRequest {
    const { random, flushesOften } = this.#options;
    if (!this.#mayUseAnyKeys) return single(this.#commands.readOrWrite());
    if (this.#database !== 0 && random.below(flushesOften ? 20 : 60) === 0) return FLUSH;
    if (random.below(2) === 0) return single(this.#commands.readOrWrite());
    // Reads must pin a group too, which shows only as long as no write has pinned it.
    const isReadOnly = random.below(this.#options.spanning?.checks.counts.pins === 0 ? 2 : 5) === 0;
    const commands = Array.from({ length: 1 + random.below(COMMANDS_MAX) }, () =>
      isReadOnly ? this.#commands.read() : this.#commands.readOrWrite(),
    );
    if (random.below(2) === 0) return multi(commands);
    return script(
      commands,
      random.below(2) === 0,
      random.below(isReadOnly ? 2 : 12) === 0 ? LONG_REPLY_BYTES : 0,
      random.below(2) === 0 ? "call" : "pcall",
    );
  }

  /** Below feature level 4, a transaction must stay in one shard unless the cluster has one group. */
  get #mayUseAnyKeys(): boolean {
    return this.#isUpgraded || this.#options.spanning === undefined;
  }

  async #execute(
    connection: RedisConnection,
    request: TransactionRequest,
    watched?: readonly ListOperation[],
  ): Promise<ListTransaction> {
    const { clock, observe } = this.#options;
    const sent = { connection: connection.name, form: request.form, invokedAtMs: clock.nowMs() };
    const position =
      this.#history.push({ ...sent, returnedAtMs: 0, outcome: "unknown", operations: request.writes }) - 1;
    this.#isUpgraded ||= this.#options.isUpgraded();
    this.#commands.usesSeveralKeys = this.#isUpgraded;
    const mayLoseReply = !this.#isUpgraded;
    const replies = await connection.send(request.commands);
    // The error of a queued command explains the EXECABORT that follows it.
    const error = replies.find((each) => each instanceof ErrorReply);
    const reply = error ?? replies.at(-1);
    const outcome =
      watched !== undefined && reply === undefined ? "aborted" : this.#outcomeOf(reply, mayLoseReply);
    const own = outcome === "committed" ? request.operationsOf(reply as Reply) : request.writes;
    const transaction = {
      ...sent,
      returnedAtMs: clock.nowMs(),
      outcome,
      operations: [...(watched ?? []), ...own],
    };
    this.#history[position] = transaction;
    observe(formatTransaction(transaction) + (error === undefined ? "" : ` (${error.message})`));
    if (outcome === "committed") this.#checkPin({ ...transaction, operations: own });
    return transaction;
  }

  #checkPin(transaction: ListTransaction): void {
    const { spanning } = this.#options;
    if (spanning === undefined || this.#database === COLOCATED || UNPINNING.includes(transaction.form))
      return;
    if (
      spansShards(
        transaction.operations.map(({ key }) => key),
        spanning.shards,
      )
    )
      spanning.checks.usedSeveralShards(formatTransaction(transaction));
  }

  /** Throws for an error that no fault explains. */
  #outcomeOf(reply: Reply | typeof NO_REPLY, mayLoseReply = false): ListTransaction["outcome"] {
    if (!(reply instanceof ErrorReply) || reply.code !== "INTERNAL") return outcomeOf(reply);
    if (mayLoseReply && reply.message.includes("its reply was lost")) return "unknown";
    return outcomeOf(reply);
  }
}
