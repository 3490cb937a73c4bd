/**
 * `bun run bench:memory` measures the peak resident memory of nodes with `--memory-mib 512` while hundreds of
 * clients use as much memory as they can. Each load gets new nodes: a single one, or three with the clients
 * on the leader or on a follower. Meanwhile, one more client sends a small GET every 50 ms.
 *
 * The exit code is 1 if a node has exceeded its memory, or a client that did its part has got no reply. The
 * kernel does not enforce the limit. It needs Linux.
 */
import { Command, Option } from "commander";
import { connect } from "../src/client/client.ts";
import { withMemory } from "../test/support/programs.ts";
import { checkoutOf } from "./compare/baseline.ts";
import { mainLeader, startFlotilla } from "./compare/servers.ts";
import { peakMibOf } from "./large/store.ts";
import { CountingClient, command, type Outcome, PROTOCOLS, type Protocol } from "./memory/crowd.ts";
import { LARGE_VALUE, LOADS, type Load, MEDIUM_KEYS, MEDIUM_VALUE } from "./memory/loads.ts";
import { whole } from "./whole-number.ts";

const PLACES = ["single", "leader", "follower"] as const;
type Place = (typeof PLACES)[number];
const PROBE_MS = 50;

interface Options {
  readonly clients: number;
  readonly memoryMib: number;
  readonly rows: RegExp;
  readonly places: readonly Place[];
  readonly baseline?: string;
}

interface Result {
  /** Of the largest node. */
  readonly peakMib: number;
  readonly outcomes: readonly Outcome[];
  readonly seconds: number;
  readonly slowestProbeMs: number;
}

const options = new Command("bench:memory")
  .description("Measure the peak memory of nodes while many clients use as much as they can.")
  .option("--clients <n>", "number of clients", whole(1, 5000), 200)
  .option("--memory-mib <n>", "memory of each node", whole(128, 65_536), 512)
  .option("--rows <pattern>", "only the loads and protocols that match", (text) => new RegExp(text), /./)
  .addOption(new Option("--places <place...>", "where the clients connect").choices(PLACES).default(PLACES))
  .option("--baseline <directory>", "measure another checkout instead", checkoutOf)
  .parse()
  .opts<Options>();

const HEAD = ["peak MiB", "refused", "closed", "seconds", "slowest GET ms"];
print("load", "clients on", HEAD);
for (const [name, load] of Object.entries(LOADS)) {
  for (const protocol of load.protocols) {
    const row = `${name}, ${protocol}`;
    for (const place of options.rows.test(row) ? options.places : []) {
      const { peakMib, outcomes, seconds, slowestProbeMs } = await measure(load, PROTOCOLS[protocol], place);
      const count = (outcome: Outcome): number => outcomes.filter((each) => each === outcome).length;
      const figures = [peakMib, count("refused"), count("closed"), seconds, slowestProbeMs];
      print(
        row,
        place,
        figures.map((figure) => figure.toFixed(0)),
      );
      if (peakMib >= options.memoryMib || (load.isNormal && count("answered") < outcomes.length))
        process.exitCode = 1;
    }
  }
}

/** The whole benchmark takes minutes, so each row appears when it is known. */
function print(load: string, place: string, figures: readonly string[]): void {
  const cells = figures.map((figure, i) => figure.padStart(HEAD[i]!.length));
  console.log([load.padEnd(44), place.padEnd(10), ...cells].join("  "));
}

async function measure(load: Load, protocol: Protocol, place: Place): Promise<Result> {
  const { baseline: checkout, memoryMib } = options;
  // An earlier release has no flag for its memory.
  const size = checkout
    ? { wrapper: withMemory(memoryMib * 2 ** 20) }
    : { flags: [`--memory-mib=${memoryMib}`] };
  await using servers = await startFlotilla(place === "single" ? 1 : 3, { checkout, http: true, ...size });
  const nodes = servers.processes;
  const admin = await connect({ addresses: nodes.map(({ address }) => address) });
  await admin.put("large", LARGE_VALUE);
  for (const key of MEDIUM_KEYS) await admin.put(key, MEDIUM_VALUE);
  const leader = await mainLeader(admin, nodes);
  const followers = nodes.filter((node) => node !== leader);
  const node = place === "follower" ? followers[0]! : leader;
  const [other, prober] = await Promise.all(
    [0, 1].map(() => CountingClient.connect(node.port, PROTOCOLS.Redis)),
  );
  const clients: CountingClient[] = [];
  while (clients.length < options.clients)
    clients.push(await CountingClient.connect(protocol.isHttp ? node.httpPort : node.port, protocol));
  const startMs = performance.now();
  let outcomes: readonly Outcome[] | undefined;
  const running = load.run({
    admin,
    clients,
    protocol,
    other: other!,
    pauseThirdNode: () => followers[1]?.pause(),
  });
  void running.then((result) => {
    outcomes = result;
  });
  let slowestProbeMs = 0;
  while (outcomes === undefined) {
    const sentMs = performance.now();
    await prober!.ask(command("GET", "small"));
    slowestProbeMs = Math.max(slowestProbeMs, performance.now() - sentMs);
    await Bun.sleep(PROBE_MS);
  }
  const seconds = (performance.now() - startMs) / 1000;
  const peakMib = Math.max(...nodes.map(({ pid }) => peakMibOf(pid)));
  for (const client of [...clients, admin, other!, prober!]) client.close();
  return { peakMib, outcomes, seconds, slowestProbeMs };
}
