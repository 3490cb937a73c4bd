/**
 * A client of a simulated cluster that uses the client library, over its own connections from its own host.
 * So its requests use the library's topology, redirects, sessions and retries, the binary protocol and the
 * server's connections. Sometimes its connections break, and one side may not notice.
 */
import type { ErrorName } from "../../../protocol/errors.ts";
import { Client } from "../../../src/client/cluster-client.ts";
import { FlotillaError } from "../../../src/client/errors.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import type { Action } from "../../support/history.ts";
import type { MemoryNetwork } from "../world/network.ts";
import { SimulatedProcess } from "../world/process.ts";
import { isRow, nameOf, ROW_PARTS } from "./keys.ts";

export interface NetworkClientOptions {
  readonly network: MemoryNetwork;
  readonly random: Random;
  /** The client's own host, without a node. */
  readonly host: string;
  /** The hosts of nodes. */
  readonly nodes: readonly string[];
  /** The port of all nodes. */
  readonly port: number;
  /** The keyspace of the keys, if it is not the default one. */
  readonly keyspace?: string;
  /** The longest random timeout of a Redis client, if it is not the default. */
  readonly timeoutMsMax?: number | undefined;
  /** Called with errors that the client's code throws and does not catch. */
  readonly fail: (problem: string) => void;
}

/** The result of an action: the action with its result, or an error. */
export type ActionResult =
  | { readonly action: Action; readonly outcome: "done" }
  | {
      readonly action: Action;
      readonly outcome: "unknown" | "failed";
      readonly error: ErrorName;
      readonly message: string;
    };

/** A connection breaks before one in so many operations. */
const BREAK_CHANCE = 40;
/** Longest timeout of a request, retries included. */
const REQUEST_MS_MAX = 4_000;

export class LibraryClient {
  readonly #options: NetworkClientOptions;
  readonly #process: SimulatedProcess;
  #client: Client | undefined;

  constructor(options: NetworkClientOptions) {
    this.#options = options;
    const uncaught = (error: unknown) => options.fail(`${options.host}: ${(error as Error).stack ?? error}`);
    this.#process = new SimulatedProcess(options.network.clock, uncaught);
  }

  /** Performs `action` on a key of the history. Never rejects. */
  async act(key: string, action: Action): Promise<ActionResult> {
    this.#breakConnections();
    return this.#perform(action, async (client) => perform(client, key, action, this.#options.random));
  }

  /**
   * Scans all keys from `start` on, with a snapshot of each shard or page by page. Resolves to values by
   * their names in the store.
   */
  async scan(start: string, isSnapshot: boolean): Promise<ReadonlyMap<string, string> | undefined> {
    this.#breakConnections();
    const found = new Map<string, string>();
    const result = await this.#perform({ kind: "get" }, async (client) => {
      for await (const { key, value } of client.scan({ start, snapshot: isSnapshot, withTypes: false })) {
        found.set(fromUtf8(key), fromUtf8(value));
      }
      return { kind: "get" };
    });
    return result.outcome === "done" ? found : undefined;
  }

  /** Writes each key with its name as the value. */
  async batch(keys: readonly string[], atomic: boolean): Promise<ActionResult["outcome"]> {
    this.#breakConnections();
    const action = { kind: "put", value: keys.join() } as const;
    const entries = keys.map((key) => [key, key] as const);
    return (await this.#perform(action, (client) => client.batch(entries, { atomic }).then(() => action)))
      .outcome;
  }

  /** Runs any calls of the library. An error other than a `FlotillaError` fails the run. */
  use(work: (client: Client) => Promise<void>): Promise<Pick<ActionResult, "outcome">> {
    this.#breakConnections();
    const action = { kind: "get" } as const;
    return this.#perform(action, (client) => work(client).then(() => action));
  }

  /** Closes the client. It may send no more requests. */
  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  async #perform(action: Action, work: (client: Client) => Promise<Action>): Promise<ActionResult> {
    try {
      this.#client ??= await this.#open();
      return { action: await work(this.#client), outcome: "done" };
    } catch (error) {
      if (!(error instanceof FlotillaError)) {
        this.#options.fail(`${this.#options.host}: ${(error as Error).stack ?? error}`);
        return { action, outcome: "unknown", error: "INTERNAL", message: String(error) };
      }
      const { code, message, outcome } = error;
      return { action, outcome: outcome === "unknown" ? "unknown" : "failed", error: code, message };
    }
  }

  async #open(): Promise<Client> {
    const { keyspace, network, random, host, nodes, port } = this.#options;
    const first = random.below(nodes.length);
    const addresses = [...nodes.slice(first), ...nodes.slice(0, first)].map((node) => `${node}:${port}`);
    const client = await Client.open(
      {
        addresses: addresses.slice(0, 1 + random.below(addresses.length)),
        requestTimeoutMs: 500 + random.below(REQUEST_MS_MAX - 500),
        sessions: random.below(3) > 0,
        sessionWindow: 1 + random.below(4),
      },
      {
        clock: this.#process,
        transport: network.attach(host, this.#process),
        random: seededRandom(random.below(2 ** 31)),
      },
    );
    if (keyspace === undefined) return client;
    return client.keyspace(keyspace).catch((error) => {
      client.close();
      throw error;
    });
  }

  #breakConnections(): void {
    const { network, random, host, nodes } = this.#options;
    if (random.below(BREAK_CHANCE) > 0) return;
    const node = nodes[random.below(nodes.length)]!;
    const [notified, other] = random.below(2) === 0 ? [host, node] : [node, host];
    network.breakConnections(notified, other, random.below(2) === 0 ? "both" : "one");
  }
}

/** Performs the action with the client library. Resolves to the action with its result. */
async function perform(client: Client, key: string, action: Action, random: Random): Promise<Action> {
  const name = nameOf(key, ROW_PARTS[0]);
  switch (action.kind) {
    case "get": {
      const part = nameOf(key, ROW_PARTS[random.below(ROW_PARTS.length)]);
      const consistency = random.below(2) === 0 ? "linearizable" : "lease";
      return { kind: "get", result: await client.getText(part, { consistency }) };
    }
    case "put": {
      if (isRow(key)) {
        const entries = ROW_PARTS.map((part) => [nameOf(key, part), action.value] as const);
        await client.batch(entries, { atomic: true });
        return action;
      }
      const { expiry, value } = action;
      const options =
        expiry === undefined ? {} : expiry === "keep" ? { keepTtl: true } : { ttlMs: Math.ceil(expiry) };
      if (!(await client.put(name, value, options))) throw new Error(`the put of ${name} had no effect`);
      return action;
    }
    case "delete":
      return { kind: "delete", result: await client.delete(name) };
    case "increment":
      return { ...action, result: await client.increment(name, action.delta) };
    case "cas":
      return { ...action, result: await client.compareAndSet(name, action.expected, action.value) };
  }
}
