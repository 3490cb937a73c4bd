/**
 * `bun run bench watch` measures three nodes beside three members of etcd, which must be on the PATH:
 *
 * - conditional transactions a second: each compares the revision of a key, and writes it;
 * - the time from the start of a write until a watcher on another connection has its event;
 * - the rate of puts while 10,000 watchers wait for other keys, beside the rate without them.
 */
import { utf8 } from "../src/lib/bytes.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { comparisonTable } from "./harness/comparison.ts";
import { closedLoop, type Sample } from "./harness/meter.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, whole } from "./harness/options.ts";
import { report } from "./harness/output.ts";
import { startEtcd } from "./harness/peers.ts";
import { type Measured, takeTurns } from "./harness/turns.ts";
import { connectEtcd } from "./watch/etcd-store.ts";
import { eventDelays, latencyTable } from "./watch/event-delay.ts";
import { measurePuts } from "./watch/idle-watchers.ts";
import { connectFlotilla, type Store } from "./watch/store.ts";

const SECONDS = 1.5;
/** Two of the periods in which idle watchers repeat their requests. */
const IDLE_SECONDS = 5;
/** Bun compiles the functions of a node during its first 150,000 transactions or so. */
const COMPILE_SECONDS = 8;

const { rounds, scale } = workloadCommand("watch")
  .option("--rounds <n>", "how often each measurement is repeated", whole(1), 3)
  .option("--scale <n>", "multiply the length of each turn", positive, 1)
  .parse()
  .opts<{ rounds: number; scale: number }>();
const turns = { rounds, warmUpRounds: 1 };

await using members = await startEtcd();
await using nodes = await startFlotilla(3);
using ours = await connectFlotilla(nodes);
using etcd = await connectEtcd(members);
await measureTransactions(ours, 256, COMPILE_SECONDS * scale);
const results: Measured[] = [];
for (const clients of [64, 256]) {
  const measure = (store: Store): Promise<Sample> => measureTransactions(store, clients, SECONDS * scale);
  results.push(
    await takeTurns(`conditional transactions, ${clients} clients`, { ours, etcd }, turns, measure),
  );
}
const { samples } = await takeTurns("events", { ours, etcd }, turns, (store) =>
  eventDelays(store, SECONDS * scale),
);
const puts = (hasWatchers: boolean): Promise<Sample> => measurePuts(nodes, hasWatchers, IDLE_SECONDS * scale);
results.push(
  await takeTurns("puts beside 10,000 idle watchers", { ours: true, "no watchers": false }, turns, puts),
);
report(comparisonTable(results), "", latencyTable(samples.ours!.flat(), samples.etcd!.flat()));

/** Each client updates a key of its own, on the condition that it has the revision of the last update. */
function measureTransactions(store: Store, clients: number, seconds: number): Promise<Sample> {
  const run = crypto.randomUUID().slice(0, 8);
  const keys = Array.from({ length: clients }, (_, client) => utf8(`${run}/${client}`));
  const revisions = keys.map(() => 0);
  return closedLoop(store.servers, { clients, seconds }, async (client) => {
    revisions[client] = await store.putAtRevision(keys[client]!, revisions[client]!);
    return 1;
  });
}
