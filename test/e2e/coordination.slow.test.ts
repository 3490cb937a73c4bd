/**
 * Transactions, watches and locks, with the programs of `examples/`, while nodes and clients are killed and
 * paused.
 */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { type Client, FlotillaError, type Transaction } from "../../src/client/client.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { ROOT } from "../house/source-files.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { pace } from "../support/pace.ts";
import { testSeed } from "../support/seed.ts";

const REQUEST_TIMEOUT_MS = 20_000;
/** The example watches this prefix. */
const ACCOUNTS = Array.from({ length: 8 }, (_, n) => `config/{bank}${n}`);
const BALANCE = 100;
const TOTAL = BALANCE * ACCOUNTS.length;
const TELLERS = 4;
const random = seededRandom(testSeed("coordination"));

function start(
  cleanup: AsyncDisposableStack,
  cluster: TestCluster,
  program: string,
  ...args: string[]
): CommandProcess {
  const command = [process.execPath, join(ROOT, "examples", program), ...args, ...cluster.addresses()];
  return cleanup.adopt(new CommandProcess(command, ROOT), (child) => child.kill());
}

const sumOf = (balances: readonly unknown[]): number =>
  balances.reduce((sum: number, each) => sum + Number(each), 0);

/**
 * Moves money, and counts its transfers in a key, so that a transfer which is applied twice or lost shows.
 */
class Teller {
  acknowledged = 0;
  unknown = 0;
  readonly counter: string;
  readonly done: Promise<void>;

  constructor(store: Client, number: number, signal: AbortSignal) {
    this.counter = `{bank}transfers${number}`;
    this.done = this.#work(store, number, signal);
  }

  async #work(store: Client, number: number, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await store.transaction((tx) => this.#transfer(tx));
        this.acknowledged++;
      } catch (error) {
        if (!(error instanceof FlotillaError && error.retryable)) throw error;
        if (error.outcome === "unknown") this.unknown++;
      }
      // Keys of other groups, which are deleted or expire.
      const key = `config/other/${number}/${random.below(8)}`;
      const ttlMs = random.below(2) === 0 ? 50 : undefined;
      await Promise.allSettled([
        random.below(4) === 0 ? store.delete(key) : store.put(key, `${this.acknowledged}`, { ttlMs }),
      ]);
      await pace(random.below(40));
    }
  }

  async #transfer(tx: Transaction): Promise<void> {
    const add = async (key: string, amount: number): Promise<void> =>
      tx.put(key, String(Number((await tx.getText(key)) ?? 0) + amount));
    const amount = 1 + random.below(20);
    await add(ACCOUNTS[random.below(ACCOUNTS.length)]!, -amount);
    await add(ACCOUNTS[random.below(ACCOUNTS.length)]!, amount);
    await add(this.counter, 1);
  }
}

test("under kills and pauses, transfers keep their sum and a watcher's copy equals the store", async () => {
  await withCluster({ shards: 2 }, async (cluster) => {
    await using cleanup = new AsyncDisposableStack();
    const store = await cluster.connect({ requestTimeoutMs: REQUEST_TIMEOUT_MS });
    await store.batch(ACCOUNTS.map((key) => [key, String(BALANCE)]));
    const watcher = start(cleanup, cluster, "config-watcher/watcher.ts");
    await watcher.says(/bank/);
    const stop = cleanup.adopt(new AbortController(), (controller) => controller.abort());
    const tellers = await Array.fromAsync(
      { length: TELLERS },
      async (_, n) => new Teller(await cluster.connect(), n, stop.signal),
    );
    const untilTransfers = async (): Promise<void> => {
      const count = (): number => sumOf(tellers.map(({ acknowledged }) => acknowledged));
      const goal = count() + 20;
      await eventually("further transfers", () => count() >= goal);
      const balances = await store.transaction((tx) => Promise.all(ACCOUNTS.map((key) => tx.getText(key))), {
        attemptsMax: 2,
      });
      expect(sumOf(balances)).toBe(TOTAL);
    };
    const { shards } = await store.topology();
    const shard = shardOfSlot(slotOf(utf8(ACCOUNTS[0]!)), shards.length);
    for (const fault of ["kill", "pause", "kill", "pause"]) {
      await untilTransfers();
      const node = cluster.node((await cluster.untilServing()).shards[shard]!.leader!);
      if (fault === "kill") await node.kill();
      else node.pause();
      await untilTransfers();
      if (fault === "kill") await node.start();
      else node.resume();
      await cluster.untilCaughtUp(node);
    }
    stop.abort();
    for (const teller of tellers) {
      await teller.done;
      const { acknowledged, unknown, counter } = teller;
      expect(Number(await store.getText(counter))).toBeWithin(acknowledged, acknowledged + unknown + 1);
    }
    const copies = (): Record<string, string>[] =>
      watcher.out
        .split("\n")
        .slice(0, -1)
        .map((line) => JSON.parse(line));
    await eventually("the copy equals the store", async () => {
      const entries = await Array.fromAsync(store.scan({ prefix: "config/" }), ({ key, value }) => [
        fromUtf8(key),
        fromUtf8(value),
      ]);
      expect(copies().at(-1)).toEqual(Object.fromEntries(entries));
      return true;
    });
    // No copy has a part of a transfer.
    expect(new Set(copies().map((copy) => sumOf(ACCOUNTS.map((key) => copy[key]))))).toEqual(
      new Set([TOTAL]),
    );
    expect(watcher.err).toBe("");
  });
});

test("a paused leader is fenced off, and the election survives the loss of a node", async () => {
  await withCluster({ shards: 2 }, async (cluster) => {
    await using cleanup = new AsyncDisposableStack();
    const store = await cluster.connect({ requestTimeoutMs: REQUEST_TIMEOUT_MS });
    const writes = store.watch({ key: "{scheduler}leader" });
    await writes.ready;
    const leaders: string[] = [];
    void (async () => {
      for await (const event of writes) if (event.kind === "put") leaders.push(event.valueText!);
    })();
    const untilLeads = (name: string): Promise<unknown> => {
      const from = leaders.length;
      return eventually(`${name} writes`, () => leaders.length > from && leaders.at(-1)!.startsWith(name));
    };
    const ada = start(cleanup, cluster, "leader-election/candidate.ts", "ada");
    await untilLeads("ada");
    const grace = start(cleanup, cluster, "leader-election/candidate.ts", "grace");
    await grace.says(/waits/);

    // The lock's key holds the operand of the fence, so this is the write that the paused process may have in
    // flight.
    const fence = { key: "{scheduler}:lock", value: (await store.getText("{scheduler}:lock"))! };
    const writeAsAda = (): Promise<void> =>
      store.transaction((tx) => tx.put("{scheduler}other", ""), { fence });
    await writeAsAda();
    ada.process.kill("SIGSTOP");
    await untilLeads("grace");
    await expect(writeAsAda()).rejects.toMatchObject({ code: "LOCK_LOST" });
    ada.process.kill("SIGCONT");
    await ada.says(/steps back: LOCK_LOST\nada waits/);
    await untilLeads("grace");

    await cluster
      .node((await cluster.untilServing()).shards[shardOfSlot(slotOf(utf8(fence.key)), 2)]!.leader!)
      .kill();
    await untilLeads("");
    grace.process.kill("SIGTERM");
    expect(await grace.exitCode()).toBe(0);
    await untilLeads("ada");

    const tokens = leaders.map((leader) => Number(leader.split(" ")[1]));
    expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
    expect(new Set(tokens).size).toBe(new Set(leaders).size);
    expect(ada.err + grace.err).toBe("");
  });
});
