/** `flotilla demo`: a temporary cluster, with a web console and a prompt that can make its nodes fail. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runRepl } from "../cli/run-repl.ts";
import { connect, FlotillaError } from "../client/client.ts";
import { DEFAULT_NODES } from "../demo/cluster-options.ts";
import { demoCommands } from "../demo/commands.ts";
import { Controller } from "../demo/controller.ts";
import { planDemo } from "../demo/demo-nodes.ts";
import { demoCommand } from "../demo/demo-options.ts";
import { isFree } from "../demo/free-ports.ts";
import { loadSampleData } from "../demo/sample-data.ts";
import { serveDemo } from "../demo/server.ts";
import { Refusal } from "../demo/supervised-node.ts";
import { bunFileSystem } from "../env/bun-fs.ts";
import { FileError } from "../env/env.ts";
import { attempt } from "../env/file-errors.ts";
import { systemClock } from "../env/system-clock.ts";
import { systemLimits } from "../env/system-limits.ts";
import { commandPrefix } from "../lib/own-command.ts";
import { numberOption, parseOptions, Stop } from "../node/command-line/command-line.ts";
import { DEFAULT_HOST, DEFAULT_PORT } from "../settings/config.ts";

/** Where the next free ports are looked for. */
const PORT_STEP = 100;
const FIRST_PORT_MAX = 65_000;
const SUGGESTIONS = `
Open the console in a browser, or try here:
  scan ship:    list sample keys
  load start    write continuously, and read every write back
  kill leader   crash the leader, and see what becomes of the writes
`;

interface Flags {
  readonly json?: boolean;
  readonly serve?: boolean;
  readonly port?: string;
  readonly sampleData?: boolean;
}

async function main(): Promise<number> {
  const flags = parseOptions<Flags>(demoCommand(commandPrefix("demo", process.env)), process.argv.slice(2));
  const hasPrompt = flags.serve !== true;
  const isScript = hasPrompt && process.stdin.isTTY !== true;
  const port = numberOption("--port", flags.port, FIRST_PORT_MAX) ?? freePort(DEFAULT_PORT);
  const data = attempt("cannot create a temporary directory (see TMPDIR)", () =>
    mkdtempSync(join(tmpdir(), "flotilla-demo-")),
  );
  let controller: Controller | undefined;
  let server: Bun.Server<undefined> | undefined;
  const stop = async (): Promise<void> => {
    void server?.stop(true);
    await controller?.close();
    rmSync(data, { recursive: true, force: true });
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => void stop().then(() => process.exit(hasPrompt ? 1 : 0)));
  }
  try {
    if (hasPrompt && !isScript) process.stdout.write("Starting a cluster of three nodes...\n");
    const clock = systemClock();
    const { consolePort, ...plan } = attempt(`cannot use ${data}`, () =>
      planDemo(bunFileSystem(), port, data, systemLimits().memoryBytes),
    );
    const demo = new Controller({ ...plan, clock, connect });
    controller = demo;
    if (!isScript)
      server = attempt("cannot open the console's port", () => serveDemo(demo, clock, consolePort));
    await demo.bootstrap();
    // A script expects an empty store.
    if (flags.sampleData ?? !isScript) {
      const client = await connect(demo.addresses);
      await loadSampleData(client).finally(() => client.close());
    }
    if (!isScript) process.stdout.write(greeting(demo, `http://${DEFAULT_HOST}:${consolePort}`, flags));
    // Only a signal ends the demo then.
    if (!hasPrompt) return await new Promise<never>(() => {});
    // The prompt reconnects through the nodes that run at that time.
    const cluster = {
      get addresses(): readonly string[] {
        return demo.addresses;
      },
    };
    return await runRepl(cluster, flags.json === true, undefined, demoCommands(demo));
  } finally {
    await stop();
  }
}

function greeting({ nodes }: Controller, url: string, { serve, json }: Flags): string {
  if (serve === true && json === true) {
    const started = nodes.map(({ id, address, pid }) => ({ id, address, pid }));
    return `${JSON.stringify({ event: "ready", console: url, nodes: started })}\n`;
  }
  const addresses = nodes.map(({ address }) => address).join(", ");
  return `Console: ${url}\nNodes:   ${addresses}\n${serve === true ? "" : `${SUGGESTIONS}\n`}`;
}

/** The first port at which, and after which, nothing listens. */
function freePort(from: number): number {
  for (let first = from; first < FIRST_PORT_MAX; first += PORT_STEP) {
    if (Array.from({ length: DEFAULT_NODES }, (_, node) => first + node).every(isFree)) return first;
  }
  throw new Stop("no free ports were found");
}

function exitCodeOf(error: unknown): number {
  if (error instanceof Stop) {
    (error.exitCode === 0 ? process.stdout : process.stderr).write(`${error.message}\n`);
    return error.exitCode;
  }
  const isClusterFailure = error instanceof Refusal || error instanceof FlotillaError;
  if (!(isClusterFailure || error instanceof FileError)) throw error;
  process.stderr.write(`${isClusterFailure ? "the cluster could not start:\n" : ""}${error.message}\n`);
  return 1;
}

process.exitCode = await main().catch(exitCodeOf);
