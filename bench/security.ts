/**
 * `bun run bench security` measures what security costs, with single nodes and their clients on this machine:
 * puts and gets with TLS beside plain ones, in turns; TLS handshakes; and the check of a user's permissions
 * for a command. It prints a line of JSON for
 * each result.
 */
import { utf8 } from "../src/lib/bytes.ts";
import { authorize } from "../src/redis/admission.ts";
import { Permissions } from "../src/security/permissions.ts";
import { refusalOf } from "../src/security/request-rules.ts";
import { newUser } from "../src/security/user.ts";
import { findCommand, NAMED_COMMANDS } from "../src/server/redis/commands/command-table.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { closedLoop } from "./harness/meter.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, whole } from "./harness/options.ts";
import { reportJson } from "./harness/output.ts";
import { medians } from "./harness/statistics.ts";
import { takeTurns } from "./harness/turns.ts";
import { loadCluster } from "./load/cluster-load.ts";
import { LoadSocket } from "./load/load-socket.ts";

const CLIENTS = 64;
const HANDSHAKES_AT_ONCE = 16;
const CHECKS_PER_SECOND = 1_250_000;

const { seconds, rounds } = workloadCommand("security")
  .option("--seconds <n>", "length of each measurement", positive, 4)
  .option("--rounds <n>", "how often each load runs", whole(1), 3)
  .parse()
  .opts<{ seconds: number; rounds: number }>();

reportJson({ permissionCheckNs: permissionChecks(CHECKS_PER_SECOND * seconds) });
await using plain = await startFlotilla(1, { shards: 4 });
await using tls = await startFlotilla(1, { shards: 4, tls: true });
const handshakes = await closedLoop(tls, { clients: HANDSHAKES_AT_ONCE, seconds }, async () => {
  using _socket = await LoadSocket.connect(tls.ports[0]!, tls.access.tls);
  return 1;
});
reportJson({ handshakesPerSecond: handshakes.opsPerSecond, nodeCpuMs: handshakes.cpuMicros! / 1000 });
for (const workload of ["put", "get"] as const) {
  const { samples } = await takeTurns(workload, { plain, tls }, { rounds, warmUpRounds: 2 }, (node) =>
    loadCluster(node, { workload, clients: CLIENTS, seconds }),
  );
  const [perSecond, cpuUs] = (["opsPerSecond", "cpuMicros"] as const).map((field) => ({
    plain: medians(samples.plain!)[field]!,
    tls: medians(samples.tls!)[field]!,
  }));
  reportJson({
    workload,
    perSecond,
    ratio: perSecond!.tls / perSecond!.plain,
    cpuUs,
    cpuRatio: cpuUs!.plain / cpuUs!.tls,
  });
}

/**
 * Nanoseconds for a GET of a user with some key patterns, of which the last one matches: as a Redis command,
 * and then as a request.
 */
function permissionChecks(checks: number): { readonly command: number; readonly request: number } {
  const user = { ...newUser("app"), commands: ["-@all", "+@read"], keys: ["~a:*", "~b:*", "~shop:*"] };
  const permissions = new Permissions(user, NAMED_COMMANDS);
  const args = [utf8("GET"), utf8("shop:customer:4711")];
  const command = findCommand(args[0]!)!;
  const request = { kind: "get", key: args[1]!, consistency: "linearizable" } as const;
  const measure = (check: () => unknown): number => {
    // Processor time does not grow with the load of the machine.
    const before = process.cpuUsage();
    for (let i = 0; i < checks; i++)
      if (check() !== undefined) throw new Error("the user may not get the key");
    return (process.cpuUsage(before).user * 1000) / checks;
  };
  const ofCommand = () => authorize(permissions, command, args);
  const ofRequest = () => refusalOf(permissions, request, true, () => "default");
  const results = Array.from({ length: 4 }, () => ({
    command: measure(ofCommand),
    request: measure(ofRequest),
  }));
  return medians(results.slice(1));
}
