/** Runs other programs than Flotilla's nodes. */

import { join } from "node:path";
import { eventually } from "../../test/support/eventually.ts";
import { temporaryDirectory } from "./cleanup.ts";
import type { ServerProcess, Servers } from "./servers.ts";
import { secondsSince } from "./timing.ts";
import { peakMibOf } from "./usage.ts";

export type Settings = Readonly<Record<string, string | number | undefined>>;

export interface Finished {
  readonly seconds: number;
  readonly peakMib: number;
}

const PEAK_EVERY_MS = 20;

export function isInstalled(program: string): boolean {
  return Bun.which(program) !== null;
}

export function requirePrograms(...programs: readonly string[]): void {
  const missing = [...new Set(programs)].filter((program) => !isInstalled(program));
  if (missing.length > 0) throw new Error(`this measurement needs ${missing.join(" and ")} on the PATH`);
}

/** Leaves out the settings that are `undefined`. */
export function flagsOf(settings: Settings, prefix = "--"): string[] {
  return Object.entries(settings).flatMap(([name, value]) =>
    value === undefined ? [] : [prefix + name, String(value)],
  );
}

/** Runs a program to its end, and returns its output. Rejects if the program fails. */
export function runProgram(command: readonly string[]): Promise<string> {
  return spawn(command).output;
}

/** Like `runProgram`, with the file `input` as standard input. Polling its memory takes some CPU time. */
export async function measureProgram(command: readonly string[], input?: string): Promise<Finished> {
  const startMs = performance.now();
  const child = spawn(command, input);
  // The peak that the system reports after the exit includes the memory of this process.
  let peakMib = 0;
  using _timer = setInterval(() => {
    peakMib = peakMibOf(child) || peakMib;
  }, PEAK_EVERY_MS);
  await child.output;
  return { seconds: secondsSince(startMs), peakMib };
}

function spawn(command: readonly string[], input?: string): { pid: number; output: Promise<string> } {
  requirePrograms(command[0]!);
  const stdin = input === undefined ? "ignore" : Bun.file(input);
  const child = Bun.spawn([...command], { stdin, stdout: "pipe", stderr: "pipe", env: process.env });
  const ended = Promise.all([child.exited, child.stdout.text(), child.stderr.text()]);
  const output = ended.then(([code, text, errors]) => {
    if (code !== 0) throw new Error(`${command.join(" ")} ended with exit code ${code}: ${errors}`);
    return text;
  });
  return { pid: child.pid, output };
}

/** Starts a server for each port, in a temporary directory unless the caller supplies one. */
export async function startPrograms(
  ports: readonly number[],
  commandsIn: (directory: string) => readonly (readonly string[])[],
  ownDirectory?: string,
): Promise<Servers> {
  await using stack = new AsyncDisposableStack();
  const directory = ownDirectory ?? stack.use(temporaryDirectory()).path;
  const processes = commandsIn(directory).map((command, i) => serverProcess(command, ports[i]!, directory));
  stack.defer(async () => void (await Promise.all(processes.map((server) => server.kill()))));
  await Promise.all(processes.map((server) => server.start()));
  const resources = stack.move();
  return {
    ports,
    processes,
    directory,
    access: {},
    leader: async () => processes[0]!,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

export function serverProcess(command: readonly string[], port: number, directory: string): ServerProcess {
  requirePrograms(command[0]!);
  const log = Bun.file(join(directory, `${port}.log`));
  let child: Bun.Subprocess;
  return {
    port,
    get pid() {
      return child.pid;
    },
    async start() {
      child = Bun.spawn([...command], { stdio: ["ignore", log, log] });
      await eventually(`${command[0]} accepts connections`, async () => {
        if (child.exitCode === null)
          (await Bun.connect({ hostname: "127.0.0.1", port, socket: { data() {} } })).end();
        return true;
      });
      if (child.exitCode !== null) throw new Error(`${command[0]} did not start:\n${await log.text()}`);
    },
    kill() {
      child.kill("SIGKILL");
      return child.exited;
    },
    pause: () => child.kill("SIGSTOP"),
    resume: () => child.kill("SIGCONT"),
  };
}
