/**
 * `bun run bench:watch` measures three nodes beside three members of etcd, which must be on the PATH:
 *
 * - conditional transactions a second: each compares the revision of a key, and writes it;
 * - the time from the start of a write until a watcher on another connection has its event;
 * - the rate of puts while 10,000 watchers wait for other keys, beside the rate without them.
 *
 * It takes about two minutes. The exit code is 1 if a measurement failed, and 2 for invalid arguments. Linux
 * only.
 */
import { Command, CommanderError } from "commander";
import { createProgress } from "../src/load/progress.ts";
import { type Comparison, resultOf, type Sample, textTable } from "./compare/report.ts";
import { startEtcd, startFlotilla } from "./compare/servers.ts";
import { inTurns, NODES } from "./compare/subjects.ts";
import { connectEtcd } from "./watch/etcd-store.ts";
import { eventDelays, latencyTable } from "./watch/event-delay.ts";
import { measurePuts } from "./watch/idle-watchers.ts";
import { connectFlotilla } from "./watch/store.ts";
import { measureTransactions } from "./watch/transactions.ts";
import { whole } from "./whole-number.ts";

const SECONDS = 1.5;
/** Two of the periods in which idle watchers repeat their requests. */
const IDLE_SECONDS = 5;
const WARM_UP_SECONDS = 2;
/** Bun compiles the functions of a node during its first 150,000 transactions or so. */
const COMPILE_SECONDS = 8;
const CLIENT_COUNTS = [64, 256];

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  const command = new Command("bench:watch")
    .description("Measure transactions and watches on three nodes, beside etcd.")
    .exitOverride()
    .allowExcessArguments(false)
    .option("--rounds <n>", "how often each measurement is repeated", whole(1, 99), 3);
  try {
    command.parse([...args], { from: "user" });
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  const progress = createProgress(process.stderr);
  try {
    const report = await measure(command.opts<{ rounds: number }>().rounds, (text) => progress.show(text));
    progress.finish();
    console.log(report);
    return 0;
  } catch (error) {
    progress.finish();
    console.error(`bench:watch: ${(error as Error).message}`);
    return 1;
  }
}

async function measure(rounds: number, tell: (progress: string) => void): Promise<string> {
  if (Bun.which("etcd") === null) throw new Error("etcd is not on the PATH");
  await using flotilla = await startFlotilla(NODES);
  await using etcd = await startEtcd(NODES);
  using ours = await connectFlotilla(flotilla);
  using theirs = await connectEtcd(etcd);
  const comparisons: Comparison[] = [];
  const compare = async (
    what: string,
    peer: string,
    own: () => Promise<Sample>,
    other: () => Promise<Sample>,
  ): Promise<void> => {
    tell(what);
    const samples = [];
    for (let round = 0; round < rounds; round++) samples.push(await inTurns(round, own, other));
    comparisons.push({ what, peer, rounds: samples });
  };

  tell("warming up");
  await measureTransactions(ours, CLIENT_COUNTS.at(-1)!, COMPILE_SECONDS);
  for (const store of [ours, theirs]) {
    await measureTransactions(store, CLIENT_COUNTS[0]!, WARM_UP_SECONDS);
    await eventDelays(store, WARM_UP_SECONDS);
  }
  for (const clients of CLIENT_COUNTS) {
    await compare(
      `conditional transactions, ${clients} clients`,
      "etcd",
      () => measureTransactions(ours, clients, SECONDS),
      () => measureTransactions(theirs, clients, SECONDS),
    );
  }
  tell("from a write to its event");
  const delays = { ours: [] as number[], theirs: [] as number[] };
  for (let round = 0; round < rounds; round++) {
    delays.ours.push(...(await eventDelays(ours, SECONDS)));
    delays.theirs.push(...(await eventDelays(theirs, SECONDS)));
  }
  await measurePuts(flotilla, true, 2 * WARM_UP_SECONDS);
  await compare(
    "puts beside 10,000 idle watchers",
    "no watchers",
    () => measurePuts(flotilla, true, IDLE_SECONDS),
    () => measurePuts(flotilla, false, IDLE_SECONDS),
  );
  return `${textTable(comparisons.map(resultOf))}\n\n${latencyTable(delays.ours, delays.theirs)}`;
}
