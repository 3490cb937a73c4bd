/** The clients of the benchmark. They run on real sockets and in the model alike, each in a closed loop. */
import { RespReplyReader } from "../../protocol/resp/resp-reply.ts";
import { encodeCommands } from "../../protocol/resp/single-command.ts";
import { Client } from "../../src/client/cluster-client.ts";
import type { Connection, Env, Random } from "../../src/env/env.ts";
import { type Address, formatAddress } from "../../src/lib/address.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";

type Words = readonly string[];
export type ClientEnv = Pick<Env, "clock" | "transport" | "random">;

const KEYS = 10_000;
const FIELDS = 10;
const QUEUES = 1_000;
const VALUE = "x".repeat(100);
/** The requests in flight of one instance of the client library. */
const CALLERS_PER_LIBRARY = 16;

/** Adds a job to a queue, takes it, and completes it. */
const QUEUE_SCRIPT = `local id = redis.call("INCR", KEYS[1])
redis.call("LPUSH", KEYS[2], id .. ARGV[1])
redis.call("LMOVE", KEYS[2], KEYS[3], "RIGHT", "LEFT")
redis.call("RPOP", KEYS[3])
return id`;
const QUEUE_SHA = new Bun.CryptoHasher("sha1").update(QUEUE_SCRIPT).digest("hex");

const keyOf = (index: number): string => `key:${index}`;
const queueCall = (queue: string): Words[] => [
  ["EVALSHA", QUEUE_SHA, "3", `${queue}:id`, `${queue}:wait`, `${queue}:active`, VALUE],
];

/** Each returns the commands of one request. */
const REQUESTS = {
  SET: (random: Random): Words[] => [["SET", keyOf(random.below(KEYS)), VALUE]],
  GET: (random: Random): Words[] => [["GET", keyOf(random.below(KEYS))]],
  HSET: (random: Random): Words[] => [
    ["HSET", `hash:${random.below(KEYS / FIELDS)}`, `field:${random.below(FIELDS)}`, VALUE],
  ],
  MULTI: (random: Random): Words[] => [
    ["MULTI"],
    ["INCRBY", `account:${random.below(KEYS)}`, "1"],
    ["DECRBY", `account:${random.below(KEYS)}`, "1"],
    ["EXEC"],
  ],
  tagged: (random: Random): Words[] => queueCall(`queue:{${random.below(QUEUES)}}`),
  untagged: (random: Random): Words[] => queueCall(`queue:${random.below(QUEUES)}`),
};
type RequestName = keyof typeof REQUESTS;

/**
 * `sentinel-` clients ask a node for the master, `spread-` clients are divided evenly among the nodes, and
 * `library-put` uses the client library, which sends each request to the key's leader.
 */
export type LoadName = `${"sentinel" | "spread"}-${RequestName}` | "library-put";
export const LOAD_NAMES: readonly LoadName[] = [
  ...(Object.keys(REQUESTS) as RequestName[]).flatMap(
    (name) => [`sentinel-${name}`, `spread-${name}`] as const,
  ),
  "library-put",
];

/** The clients of one load. */
export class Load {
  /** The number of answered requests. */
  requests = 0;
  readonly #nodes: readonly Address[];
  readonly #loops: Promise<void>[] = [];
  #isStopped = false;
  #failure: unknown;

  /** `envOf` returns the host of a client. Resolves when all clients have connected. */
  static async start(
    name: LoadName,
    nodes: readonly Address[],
    clients: number,
    envOf: (client: number) => ClientEnv,
  ): Promise<Load> {
    const load = new Load(nodes);
    if (name.endsWith("GET")) await load.#fill(envOf(0));
    const isLibrary = name === "library-put";
    const hosts = Math.ceil(clients / (isLibrary ? CALLERS_PER_LIBRARY : 1));
    const start = (host: number): Promise<void> =>
      isLibrary
        ? load.#startLibrary(envOf(host), Math.min(CALLERS_PER_LIBRARY, clients - host * CALLERS_PER_LIBRARY))
        : load.#startRedis(envOf(host), host, name);
    // A node limits the number of connections that have not sent anything yet.
    for (let host = 0; host < hosts; host += CALLERS_PER_LIBRARY) {
      const length = Math.min(CALLERS_PER_LIBRARY, hosts - host);
      await Promise.all(Array.from({ length }, (_, i) => start(host + i)));
    }
    load.#release.resolve();
    return load;
  }

  /** The clients wait for each other, so that the first ones do not slow down the others' connections. */
  readonly #release = Promise.withResolvers<void>();

  private constructor(nodes: readonly Address[]) {
    this.#nodes = nodes;
  }

  /** Waits for the requests in flight. Rejects if any request has failed. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #fill(env: ClientEnv): Promise<void> {
    const connection = new RedisClient(env, this.#nodes[0]!);
    await connection.call(Array.from({ length: KEYS }, (_, index) => ["SET", keyOf(index), VALUE]));
    connection.close();
  }

  async #startRedis(env: ClientEnv, index: number, name: LoadName): Promise<void> {
    const [way, request] = name.split("-") as [string, RequestName];
    let node = this.#nodes[index % this.#nodes.length]!;
    if (way === "sentinel") {
      const sentinel = new RedisClient(env, this.#nodes[0]!);
      const [host, port] = (await sentinel.call([
        ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"],
      ])) as Words;
      sentinel.close();
      node = { host: host!, port: Number(port) };
    }
    const connection = new RedisClient(env, node);
    await connection.call([["SCRIPT", "LOAD", QUEUE_SCRIPT]]);
    const loop = this.#loop(env, () => connection.call(REQUESTS[request](env.random)));
    this.#loops.push(loop.then(() => connection.close()));
  }

  async #startLibrary(env: ClientEnv, callers: number): Promise<void> {
    const client = await Client.open({ addresses: this.#nodes.map(formatAddress) }, env);
    const put = (): Promise<unknown> => client.put(keyOf(env.random.below(KEYS)), VALUE);
    const loops = Array.from({ length: callers }, () => this.#loop(env, put));
    this.#loops.push(Promise.all(loops).then(() => client.close()));
  }

  async #loop({ clock, random }: ClientEnv, request: () => Promise<unknown>): Promise<void> {
    await this.#release.promise;
    // Clients that start at the same moment would stay in step, and make batches unusually full.
    await new Promise<void>((resolve) => clock.timer(1 + 10 * random.float(), resolve));
    try {
      for (; !this.#isStopped; this.requests++) await request();
    } catch (error) {
      this.#failure ??= error;
    }
  }
}

/** A Redis connection with one pipeline in flight. */
class RedisClient {
  readonly #connection: Connection;
  readonly #reader = new RespReplyReader(fromUtf8);
  #pending: PromiseWithResolvers<unknown> | undefined;
  #missing = 0;

  constructor({ transport }: ClientEnv, { host, port }: Address) {
    this.#connection = transport.connect(host, port, {
      opened: () => {},
      received: (_connection, bytes) => {
        for (const reply of this.#reader.read(bytes)) {
          if (reply instanceof Error) this.#pending?.reject(reply);
          else if (--this.#missing === 0) this.#pending?.resolve(reply);
        }
      },
      closed: (_connection, error) => this.#pending?.reject(error ?? new Error(`${host}:${port} has closed`)),
    });
  }

  /** Resolves to the last reply. Rejects if any reply is an error. */
  call(commands: readonly Words[]): Promise<unknown> {
    this.#pending = Promise.withResolvers();
    this.#missing = commands.length;
    this.#connection.send(encodeCommands(commands.map((words) => words.map(utf8))));
    return this.#pending.promise;
  }

  close(): void {
    this.#connection.destroy();
  }
}
