/**
 * The life of an elastic cluster in real processes. It grows from one node to three and to five, and shrinks
 * to three other nodes. During the moves of each step a node is killed. All the while Flotilla's client
 * works, and its history is checked. Two Redis Cluster clients, which route requests themselves, work too.
 */
import { expect, test } from "bun:test";
import { Cluster } from "ioredis";
import type { ClusterStatus } from "../../protocol/messages.ts";
import type { Client } from "../../src/client/client.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { HANGING_WAIT_MS } from "../support/hang-limit.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { assertLinearizable } from "../support/linearizability.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { pace } from "../support/pace.ts";
import { testSeed } from "../support/seed.ts";
import { startWorkload } from "../support/workload.ts";

const SEED = testSeed("elastic");
/** More than a node receives at a time, so some shards wait while others move. */
const SHARDS = 16;
const REPLICAS = 3;
const CLIENTS = 4;
/** Replicas are copied slowly, one after the other. */
const FLAGS = ["--redirect", "moved", "--move-mib-per-second", "1"] as const;
/**
 * Each shard also holds other data: a quarter of the bytes that may move per second, so that there is a
 * middle.
 */
const BALLAST_KEYS = 16;
const BALLAST = new Uint8Array(16_384);
/** The mean pause of a client between two operations, so that the clients do not take all CPU time. */
const PAUSE_MS = 30;
type Newcomers = [NodeProcess, NodeProcess, NodeProcess, NodeProcess];

/** How often each client must go through all its keys before it counts as working. */
const ROUNDS = 2;

test("1 → 3 → 5 → 3 nodes with a node killed during each step's moves: every client goes on", async () => {
  await withCluster({ nodes: 1, shards: SHARDS, flags: FLAGS }, async (cluster) => {
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => cluster.connect()));
    const workload = startWorkload(clients, { seed: SEED, pauseMsMax: 2 * PAUSE_MS });
    const operator = await cluster.connect();
    const [n2, n3, n4, n5] = ["n2", "n3", "n4", "n5"].map((id) => cluster.joiner(id, ...FLAGS)) as Newcomers;
    // The client knows all future nodes: after it has lost all connections, it starts with these again.
    const redis = new Cluster(cluster.nodes.map(({ port }) => ({ host: "127.0.0.1", port })));
    // An error event without a listener would be printed. Each command reports its own error.
    redis.on("error", () => {});
    const counters = [new Counter(redis, keyOfEachShard(SHARDS, "ioredis"))];
    if (Bun.which("redis-cli") !== null) {
      counters.push(new Counter(redisCli(cluster), keyOfEachShard(4, "cli")));
    }
    const ballast = Array.from({ length: BALLAST_KEYS }, (_, i) => keyOfEachShard(SHARDS, `ballast${i}-`));
    await Promise.all(ballast.flat().map((key) => operator.put(key, BALLAST)));
    // Placement paces moves by the sizes that gossip reports.
    await eventually(
      "gossip reports the size of the data",
      async () => {
        const { load } = (await cluster.status()).nodes[0]!;
        return load !== null && load.dataBytes >= SHARDS * BALLAST_KEYS * BALLAST.length;
      },
      { intervalMs: 200 },
    );
    const untilAllWork = async (when: string): Promise<void> => {
      const goals = counters.map(({ rounds }) => rounds + ROUNDS);
      const acknowledged = workload.acknowledged + ROUNDS * SHARDS;
      await eventually(`every client makes progress ${when}`, () => {
        if (counters.some(({ problem }) => problem !== undefined)) return true;
        const late = counters.filter(({ rounds }, i) => rounds < goals[i]!).map(({ waitsFor }) => waitsFor);
        if (workload.acknowledged < acknowledged) late.push("the bundled client's writes");
        if (late.length > 0) throw new Error(`waits for ${late.join(" and ")}`);
        return true;
      });
      for (const { problem } of counters) if (problem !== undefined) throw problem;
    };

    // 1 → 3. Kills a node that receives replicas. Shards with two nodes wait until it is back.
    // The victim starts last, or its moves could end while the test waits for the other node.
    await n3.start();
    await n2.start();
    await inTheMiddle(cluster, operator, ["n2"], () => "n2");
    await n2.start();
    await untilOn(cluster, ["n1", "n2", "n3"]);
    await untilAllWork("on three nodes");

    // 3 → 5. Kills the leader of moving shards and of the system group, which plans the moves and sends the
    // replicas.
    await Promise.all([n4.start(), n5.start()]);
    const driver = await inTheMiddle(cluster, operator, ["n4", "n5"], (status) => {
      const leader = leaderOfSystem(status);
      return status.moves.some(({ shard }) => status.shards[shard]?.leader === leader) ? leader : undefined;
    });
    await untilAllWork(`without ${driver}`);
    await cluster.node(driver).start();
    await untilOn(cluster, ["n1", "n2", "n3", "n4", "n5"]);
    await untilAllWork("on five nodes");

    // 5 → 3. Kills a node that is leaving, for good. The other nodes must supply its replicas.
    await operator.drainNode("n2");
    await operator.removeNode("n1");
    await inTheMiddle(cluster, operator, ["n3", "n4", "n5"], () => "n1");
    await untilAllWork("without n1");
    await untilOn(cluster, ["n3", "n4", "n5"]);
    await untilAllWork("while n2 holds nothing");
    await operator.removeNode("n2");
    await eventually("n2 stops by itself", () => n2.lines.includes("--- n2 ended: exit code 3"));
    await untilAllWork("on three others");

    for (const counter of counters) await counter.stop();
    redis.disconnect();
    await workload.stop();
    await workload.readAll(operator);
    assertLinearizable(workload.history);
  });
});

/**
 * Waits until some shards have moved to `newcomers` and others are still moving, and kills the node that
 * `choose` returns. Then checks that more moves were left at that time.
 */
async function inTheMiddle(
  cluster: TestCluster,
  operator: Client,
  newcomers: readonly string[],
  choose: (status: ClusterStatus) => string | undefined,
): Promise<string> {
  const before = votesOf(await cluster.status(), newcomers);
  const victim = await eventually(
    `shards are moving to ${newcomers}`,
    async () => {
      const status = await cluster.status();
      const isMoving = status.moves.some(({ joining }) => joining.some((node) => newcomers.includes(node)));
      const isMiddle = isMoving && status.outlook.toCome > 0;
      return isMiddle && votesOf(status, newcomers) > before ? choose(status) : undefined;
    },
    { intervalMs: 50 },
  );
  await cluster.node(victim).kill("SIGKILL");
  const { underWay, toCome } = await operator.rebalance({ dryRun: true });
  const left = [...underWay, ...toCome].filter(({ add }) => add !== null && newcomers.includes(add));
  expect(left.length).toBeGreaterThan(0);
  return victim;
}

/** The number of votes that `nodes` have in all shards together, according to the leaders. */
function votesOf(status: ClusterStatus, nodes: readonly string[]): number {
  const led = status.nodes.flatMap((node) => node.status?.shards ?? []).filter(isLedShard);
  return led.flatMap(({ voters }) => voters.filter((id) => nodes.includes(id))).length;
}

const isLedShard = ({ role, shard }: { readonly role: string; readonly shard: number }): boolean =>
  role === "leader" && shard >= 0;

function leaderOfSystem({ nodes }: ClusterStatus): string | undefined {
  return nodes.find(({ status }) => status?.shards.some(({ shard, role }) => shard < 0 && role === "leader"))
    ?.id;
}

/** Waits until every shard has the right number of replicas on `nodes`, and none elsewhere. */
async function untilOn(cluster: TestCluster, nodes: readonly string[]): Promise<void> {
  await eventually(
    `the shards are on ${nodes}`,
    async () => {
      const status = await cluster.status();
      const led = status.nodes.flatMap((node) => node.status?.shards ?? []).filter(isLedShard);
      const fits = led.every(
        ({ voters, learners, outgoing }) =>
          voters.length === REPLICAS &&
          voters.every((id) => nodes.includes(id)) &&
          learners.length + outgoing.length === 0,
      );
      const holds = (id: string): boolean => led.some(({ voters }) => voters.includes(id as never));
      return fits && led.length === SHARDS && status.moves.length === 0 && nodes.every(holds);
    },
    { intervalMs: 200 },
  );
}

/** The commands of a Redis client that a counter needs. */
interface RedisCommands {
  set(key: string, value: string): Promise<string | null>;
  get(key: string): Promise<string | null>;
}

/** Runs `redis-cli -c` for every command, connected to the running nodes in turn. */
function redisCli(cluster: TestCluster): RedisCommands {
  let turn = 0;
  const run = async (...args: string[]): Promise<string> => {
    const alive = cluster.nodes.filter(({ isAlive }) => isAlive);
    const { port } = alive[turn++ % alive.length]!;
    const child = Bun.spawn(["redis-cli", "-c", "-p", String(port), ...args], {
      stdin: "ignore",
      stderr: "pipe",
      timeout: HANGING_WAIT_MS,
    });
    const [answer, complaint] = await Promise.all([child.stdout, child.stderr].map(textOf));
    // It prints errors like values, or explains a missing reply on standard error.
    if (complaint !== "" || !/^(OK|\d+)\n$/.test(answer!)) throw new Error(`${answer}${complaint}`);
    return answer!.trimEnd();
  };
  return { set: (key, value) => run("set", key, value), get: (key) => run("get", key) };
}

const textOf = (stream: ReadableStream<Uint8Array>): Promise<string> => new Response(stream).text();

/** Writes growing numbers to keys, one after the other, and reads each back. */
class Counter {
  readonly #client: RedisCommands;
  readonly #keys: readonly string[];
  /** By key: the last acknowledged number. */
  readonly #acknowledged = new Map<string, number>();
  readonly #done: Promise<void>;
  #running = true;
  #problem: unknown;
  #rounds = 0;
  #waitsFor = "";

  constructor(client: RedisCommands, keys: readonly string[]) {
    this.#client = client;
    this.#keys = keys;
    this.#done = this.#run().catch((error) => {
      this.#problem = error;
    });
  }

  /** How often all keys were written and read. */
  get rounds(): number {
    return this.#rounds;
  }

  /** An error that no failover explains. The counter stops after it. */
  get problem(): unknown {
    return this.#problem;
  }

  /** Its last command. */
  get waitsFor(): string {
    return this.#waitsFor;
  }

  /** Reads all keys once more. Rejects if an acknowledged number was lost. */
  async stop(): Promise<void> {
    this.#running = false;
    await this.#done;
    if (this.#problem !== undefined) throw this.#problem;
    for (const key of this.#keys) await this.#check(key);
  }

  async #run(): Promise<void> {
    for (; this.#running; this.#rounds++) {
      for (const key of this.#keys) {
        const number = (this.#acknowledged.get(key) ?? 0) + 1;
        expect(await this.#answer(`SET ${key}`, () => this.#client.set(key, String(number)))).toBe("OK");
        this.#acknowledged.set(key, number);
        await this.#check(key);
        await pace(PAUSE_MS);
      }
    }
  }

  async #check(key: string): Promise<void> {
    const found = await this.#answer(`GET ${key}`, () => this.#client.get(key));
    expect(`${key} is ${found}`).toBe(`${key} is ${this.#acknowledged.get(key)}`);
  }

  /** Behaves like an application during failovers: it retries after errors that allow it. */
  async #answer(what: string, ask: () => Promise<string | null>): Promise<string | null> {
    this.#waitsFor = what;
    const { answer } = await eventually(
      `an answer to ${what}`,
      async () => {
        try {
          return { answer: await ask() };
        } catch (error) {
          if (PASSING.test(String(error))) throw error;
          return { answer: `${what}: ${error}` };
        }
      },
      { intervalMs: 200 },
    );
    return answer;
  }
}

/**
 * Errors that nodes return during a failover, and that a client reports when a node crashes or has not
 * started.
 */
const PASSING =
  /\b(CLUSTERDOWN|LOADING|TRYAGAIN|TIMEOUT) |Connection (refused|reset|is closed)|closed the connection|Failed to refresh slots/;
