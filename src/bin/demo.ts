/** `flotilla demo`: a temporary cluster, and a prompt for it in the same terminal. */
import { mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FileError } from "../env/env.ts";
import { attempt } from "../env/file-errors.ts";
import { formatAddress } from "../lib/address.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import { commandPrefix } from "../lib/own-command.ts";
import { newCommand, parseOptions, Stop } from "../node/command-line/command-line.ts";
import { DEFAULT_HOST, DEFAULT_PORT } from "../settings/config.ts";
import { isFree } from "./free-ports.ts";
import { runRepl } from "./run-repl.ts";
import { selfCommand } from "./self.ts";

const NODES = 3;
/** Where the next free ports are looked for. */
const PORT_STEP = 100;
const EXAMPLES = `
The cluster runs until you leave the prompt. Then its data is deleted.
`;

async function main(): Promise<number> {
  const { json } = parseOptions<{ readonly json?: boolean }>(
    newCommand(
      commandPrefix("demo", process.env),
      "Runs a cluster of three nodes, and a prompt to try it.",
      EXAMPLES,
    ).option("--json", "print the replies of the prompt as JSON, one a line"),
    process.argv.slice(2),
  );
  const port = freePort(DEFAULT_PORT);
  const data = attempt("cannot create a temporary directory (see TMPDIR)", () =>
    mkdtempSync(join(tmpdir(), "flotilla-demo-")),
  );
  const log = join(data, "log");
  const flags = ["--port", String(port), "--data", join(data, "nodes"), "--stop-with-stdin", "--json"];
  const cluster = Bun.spawn([...selfCommand("start"), ...flags], {
    stdin: "pipe",
    stdout: "pipe",
    stderr: openSync(log, "w"),
    // In a session of its own, it does not get the signals of this terminal.
    detached: true,
  });
  const stop = async (): Promise<void> => {
    cluster.stdin.end();
    await cluster.exited;
    rmSync(data, { recursive: true, force: true });
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => void stop().then(() => process.exit(1)));
  }
  if (process.stdin.isTTY === true) process.stdout.write("Starting a cluster of three nodes...\n");
  // It prints one line when it is ready.
  const { done, value: ready } = await cluster.stdout.getReader().read();
  if (done) {
    process.stderr.write(`the cluster could not start:\n${readFileSync(log, "utf8")}`);
    await stop();
    return 1;
  }
  if (process.stdin.isTTY === true) {
    const { http } = JSON.parse(fromUtf8(ready)).nodes[0];
    process.stdout.write(
      `It serves on ${DEFAULT_HOST}, ports ${port} to ${port + NODES - 1}, until you leave.\nHTTP API: ${http}\nTry: put greeting hello, get greeting, status\n`,
    );
  }
  try {
    return await runRepl({ addresses: [formatAddress({ host: DEFAULT_HOST, port })] }, json === true);
  } finally {
    await stop();
  }
}

/** The first port at which, and after which, nothing listens. */
function freePort(from: number): number {
  for (let first = from; first < 65_000; first += PORT_STEP) {
    if (Array.from({ length: NODES }, (_, node) => first + node).every(isFree)) return first;
  }
  throw new Stop("no free ports were found");
}

try {
  process.exitCode = await main();
} catch (error) {
  if (!(error instanceof Stop || error instanceof FileError)) throw error;
  process.exitCode = error instanceof Stop ? error.exitCode : 1;
  (process.exitCode === 0 ? process.stdout : process.stderr).write(`${error.message}\n`);
}
