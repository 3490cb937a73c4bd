/**
 * `bun run bench:security` measures what security costs, with one node and its clients on this machine: puts
 * and gets with TLS beside plain ones, in turns; TLS handshakes; and the check of a user's permissions for a
 * command. `--seconds N`: of each measurement. `--rounds N`: of puts and gets. It prints a line of JSON for
 * each result.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Command } from "commander";
import { utf8 } from "../src/lib/bytes.ts";
import { authorize } from "../src/redis/admission.ts";
import { Permissions } from "../src/security/permissions.ts";
import { refusalOf } from "../src/security/request-rules.ts";
import { newUser } from "../src/security/user.ts";
import { findCommand, NAMED_COMMANDS } from "../src/server/redis/commands/command-table.ts";
import { TestCertificates } from "../test/support/certificates.ts";
import { freePorts } from "../test/support/free-port.ts";
import { NodeProcess } from "../test/support/node-process.ts";
import { median } from "./engine/report.ts";

const given = new Command("bench:security")
  .option("--seconds <n>", "length of each measurement", "4")
  .option("--rounds <n>", "how often each load runs", "3")
  .parse()
  .opts();
const seconds = Number(given.seconds);
const LOAD = fileURLToPath(new URL("load.ts", import.meta.url));
const CLIENTS = 64;
const HANDSHAKES_AT_ONCE = 16;
const CHECKS = 5_000_000;
/** The default of `load.ts`. */
const WARMUP_SECONDS = 1;

const print = (result: object): void => console.log(JSON.stringify(result));

interface Speed {
  readonly perSecond: number;
  /**
   * Processor time of the node, in microseconds for each operation. It depends less on what else runs on the
   * machine.
   */
  readonly cpuUs: number;
}

async function load(workload: string, tls: readonly string[]): Promise<Speed> {
  const cpuBefore = node.cpuSeconds();
  const flags = ["--addr", node.address, "--workload", workload, "--seconds", String(seconds), "--json"];
  const more = ["--clients", String(CLIENTS), "--keys", "10000", "--no-preload", ...tls];
  const child = Bun.spawn([process.execPath, LOAD, ...flags, ...more], { stderr: "ignore" });
  const lines = (await child.stdout.text()).trim().split("\n");
  const perSecond: number = JSON.parse(lines.at(-1)!).ops_s;
  const operations = perSecond * (seconds + WARMUP_SECONDS);
  return { perSecond, cpuUs: ((node.cpuSeconds() - cpuBefore) * 1e6) / operations };
}

/**
 * TLS handshakes, each of a new connection: how many a second, and the processor time that one takes the
 * node.
 */
async function handshakes({ port }: NodeProcess, ca: string): Promise<object> {
  const cpuBefore = node.cpuSeconds();
  const end = performance.now() + seconds * 1000;
  let count = 0;
  const connectAgain = async (): Promise<void> => {
    while (performance.now() < end) {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      const socket = await Bun.connect({
        hostname: "127.0.0.1",
        port,
        tls: { ca },
        socket: { data() {}, handshake: (_socket, _isRight, error) => (error ? reject(error) : resolve()) },
      });
      await promise;
      socket.terminate();
      count++;
    }
  };
  await Promise.all(Array.from({ length: HANDSHAKES_AT_ONCE }, connectAgain));
  const cpuMs = ((node.cpuSeconds() - cpuBefore) * 1000) / count;
  return { handshakesPerSecond: Math.round(count / seconds), nodeCpuMs: Number(cpuMs.toFixed(2)) };
}

/**
 * Nanoseconds for a GET of a user with some key patterns, of which the last one matches: as a Redis command,
 * and then as a request.
 */
function permissionChecks(): { readonly command: number; readonly request: number } {
  const user = { ...newUser("app"), commands: ["-@all", "+@read"], keys: ["~a:*", "~b:*", "~shop:*"] };
  const permissions = new Permissions(user, NAMED_COMMANDS);
  const args = [utf8("GET"), utf8("shop:customer:4711")];
  const command = findCommand(args[0]!)!;
  const request = { kind: "get", key: args[1]!, consistency: "linearizable" } as const;
  const measure = (check: () => unknown): number => {
    // Processor time does not grow with the load of the machine.
    const before = process.cpuUsage();
    for (let i = 0; i < CHECKS; i++)
      if (check() !== undefined) throw new Error("the user may not get the key");
    return (process.cpuUsage(before).user * 1000) / CHECKS;
  };
  const ofCommand = () => authorize(permissions, command, args);
  const ofRequest = () => refusalOf(permissions, request, true, () => "default");
  const results = Array.from({ length: 4 }, () => [measure(ofCommand), measure(ofRequest)] as const).slice(1);
  return {
    command: Math.round(median(results.map(([one]) => one))),
    request: Math.round(median(results.map(([, one]) => one))),
  };
}

print({ permissionCheckNs: permissionChecks() });
const certificates = new TestCertificates("n1");
const directory = mkdtempSync(join(tmpdir(), "flotilla-security-"));
const { ca, cert, key } = certificates.files("n1");
const tlsFlags = ["--tls-ca", ca, "--tls-cert", cert, "--tls-key", key];
const node = new NodeProcess("n1", freePorts(1)[0]!, ["--data", directory, "--shards", "4", ...tlsFlags]);
try {
  await node.start();
  print(await handshakes(node, certificates.texts().ca!));
  for (const workload of ["put", "get"]) {
    const plain: Speed[] = [];
    const encrypted: Speed[] = [];
    // The node gets faster during its first seconds.
    for (const flags of [[], ["--tls-ca", ca]]) await load(workload, flags);
    for (let round = 0; round < Number(given.rounds); round++) {
      plain.push(await load(workload, []));
      encrypted.push(await load(workload, ["--tls-ca", ca]));
    }
    const of = (speeds: readonly Speed[], name: keyof Speed) => median(speeds.map((speed) => speed[name]));
    const both = (name: keyof Speed) => ({
      plain: Number(of(plain, name).toPrecision(3)),
      tls: Number(of(encrypted, name).toPrecision(3)),
    });
    const ratio = of(encrypted, "perSecond") / of(plain, "perSecond");
    const cpuRatio = of(plain, "cpuUs") / of(encrypted, "cpuUs");
    print({
      workload,
      perSecond: both("perSecond"),
      ratio: Number(ratio.toFixed(2)),
      cpuUs: both("cpuUs"),
      cpuRatio: Number(cpuRatio.toFixed(2)),
    });
  }
} finally {
  await node.kill("SIGKILL");
  certificates.remove();
  rmSync(directory, { recursive: true, force: true });
}
