/**
 * A node under a terminal, a shell, a supervisor and a container: what signals do, and what happens when
 * nothing reads its output.
 */
import { afterAll, afterEach, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CommandProcess } from "../support/command-process.ts";
import { eventually, within } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { commandOf } from "../support/programs.ts";
import { askNode } from "../support/raw-connection.ts";

const ROOT = join(import.meta.dir, "../..");
const NODE = commandOf("node");
const directory = mkdtempSync(join(tmpdir(), "flotilla-stopping-"));
afterAll(() => rmSync(directory, { recursive: true }));

const running: CommandProcess[] = [];
afterEach(async () => {
  for (const started of running.splice(0)) await started.kill();
});

/** The arguments of a node of its own, and its port. */
function alone(): { readonly port: number; readonly args: readonly string[] } {
  const [port] = freePorts(1) as [number];
  return { port, args: ["--id", "n1", "--port", String(port), "--data", join(directory, String(port))] };
}

function start(...command: readonly string[]): CommandProcess {
  const started = new CommandProcess(command, ROOT);
  running.push(started);
  return started;
}

async function serving(...command: readonly string[]): Promise<CommandProcess> {
  const node = start(...command);
  await node.says(/^ready/m);
  return node;
}

async function untilServing(port: number): Promise<void> {
  await eventually("the node serves", async () => (await askNode(port, { kind: "ping" })).kind === "pong");
}

/** The processes that a process has started, and those that they have started. Linux only. */
function descendants(pid: number): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8")
    .split(" ")
    .filter(Boolean)
    .map(Number);
  return children.flatMap((child) => [child, ...descendants(child)]);
}

test("a signal that arrives several times at once is one request", async () => {
  const node = await serving(...NODE, ...alone().args);
  for (const signal of ["SIGTERM", "SIGHUP", "SIGINT", "SIGTERM"] as const) node.process.kill(signal);
  expect(await node.exitCode()).toBe(0);
  expect(node.err.match(/ stopping /g)).toHaveLength(1);
});

test.each(["a signal first", "standard input first"])(
  "the end of standard input and a signal are one request: %s",
  async (order) => {
    const node = await serving(...NODE, ...alone().args, "--stop-with-stdin");
    if (order === "a signal first") node.process.kill("SIGINT");
    node.process.stdin.end();
    node.process.kill("SIGINT");
    expect(await node.exitCode()).toBe(0);
  },
);

test("a signal that comes a second later ends the process at once", async () => {
  const module = JSON.stringify(join(ROOT, "src/env/stop-requests.ts"));
  const never = start(
    process.execPath,
    "-e",
    `const { StopRequests } = await import(${module}); const requests = new StopRequests(process.exit);
    requests.first.then(() => console.log("stopping")); setInterval(() => {}, 1000); console.log("started");`,
  );
  await never.says(/started/);
  const from = performance.now();
  await eventually("the process ends", () => {
    never.process.kill("SIGINT");
    return never.process.exitCode !== null;
  });
  expect(performance.now() - from).toBeGreaterThan(900);
  expect(never.process.exitCode).toBe(130);
  expect(never.out).toBe("started\nstopping\n");
});

test("a job takes one Ctrl-C that arrives twice, as under bun run, for one request", async () => {
  const module = JSON.stringify(join(ROOT, "src/bin/job-host.ts"));
  const job = start(
    process.execPath,
    "-e",
    `const { jobHost } = await import(${module}); const timer = setInterval(() => {}, 1000);
    jobHost().onStop((signal) => {
      process.once("SIGINT", () => (console.log(signal), clearInterval(timer)));
      process.kill(process.pid, "SIGINT");
    });
    process.kill(process.pid, "SIGINT");`,
  );
  expect([await job.exitCode(), job.out]).toEqual([0, "SIGINT\n"]);
});

test("a signal during the start stops the process as soon as signals are handled, also as process 1", async () => {
  const isPermitted =
    Bun.which("unshare") !== null && Bun.spawnSync(["unshare", "-Urpf", "true"]).exitCode === 0;
  if (!isPermitted) console.log("not tried as process 1: no new process namespace is permitted here");
  const first = isPermitted ? ["unshare", "-Urpf", "--kill-child"] : [];
  const node = start(...first, ...NODE, ...alone().args);
  const pid = await eventually("it handles signals", () => {
    const own = [node.process.pid, ...descendants(node.process.pid)].at(isPermitted ? 1 : 0)!;
    const handled = /^SigCgt:\s*(\w+)$/m.exec(readFileSync(`/proc/${own}/status`, "utf8"))![1];
    return (BigInt(`0x${handled}`) & (1n << 14n)) !== 0n && own;
  });
  process.kill(pid, "SIGTERM");
  expect(await node.exitCode()).toBe(0);
  expect(node.out).not.toContain("ready");
});

test.each([
  ["a shell that ignores it", ["sh", "-c", `trap "" HUP; exec "$@"`, "sh", ...NODE]],
  // At level 0 with a socket as its input, bash acts as a remote shell and runs startup files, which
  // overwrite `_`. A terminal's shell does not.
  [
    "nohup and bun run",
    ["env", "SHLVL=1", "bash", "-c", `nohup "$@"`, "bash", process.execPath, "run", "node"],
  ],
])("an ignored SIGHUP stays ignored: %s", async (_, command) => {
  const { port, args } = alone();
  const node = await serving(...command, ...args);
  const all = [node.process.pid, ...descendants(node.process.pid)];
  for (const pid of all) process.kill(pid, "SIGHUP");
  expect(await askNode(port, { kind: "ping" })).toEqual({ kind: "pong" });
  process.kill(all.at(-1)!, "SIGTERM");
  expect(await node.exitCode()).toBe(0);
  expect(node.err).toContain("why=SIGTERM");
});

/** Runs a command whose output is a full pipe or socket that nothing reads. */
const UNREAD = `
import os, socket, subprocess, sys
if sys.argv[1] == "pipe": reader, writer = os.pipe()
else: reader, writer = [end.detach() for end in socket.socketpair()]
os.set_blocking(writer, False)
try:
    while True: os.write(writer, b"x" * 512)
except BlockingIOError: os.set_blocking(writer, True)
sys.exit(subprocess.call(sys.argv[2:], stdin=subprocess.DEVNULL, stdout=writer, stderr=writer))`;

test.skipIf(Bun.which("python3") === null).each(["pipe", "socket"])(
  "a node serves and stops although nothing reads its output, a full %s (needs python3)",
  async (kind) => {
    const { port, args } = alone();
    const node = start("python3", "-c", UNREAD, kind, ...NODE, ...args);
    await untilServing(port);
    process.kill(descendants(node.process.pid)[0]!, "SIGTERM");
    expect(await node.exitCode()).toBe(0);
  },
);

test("a node serves and stops although Ctrl-S has stopped the output of its terminal", async () => {
  const { port, args } = alone();
  const node = Bun.spawn([...NODE, ...args], { cwd: ROOT, terminal: {} });
  node.terminal!.write("\x13");
  try {
    await untilServing(port);
    node.kill("SIGTERM");
    await within("it ends", node.exited);
    expect(node.exitCode).toBe(0);
  } finally {
    node.kill("SIGKILL");
    node.terminal!.close();
  }
});

test.each([
  ["bun run node", ["bun", "run", "node", "--id", "n1"], 1],
  ["bun run cluster", ["bun", "run", "cluster"], 3],
  ["npm start", ["npm", "start", "--"], 3],
])("Ctrl-C in a terminal stops %s cleanly", async (_, command, count) => {
  if (Bun.which(command[0]!) === null) {
    console.log(`not tried: there is no ${command[0]} on the PATH`);
    return;
  }
  const [port] = freePorts(3) as [number];
  const args = ["--port", String(port), "--data", join(directory, `terminal-${port}`), "--log-level", "info"];
  let shown = "";
  const decoder = new TextDecoder();
  const child = Bun.spawn([...command, ...args], {
    cwd: ROOT,
    terminal: {
      data(_terminal, bytes) {
        shown += decoder.decode(bytes, { stream: true });
      },
    },
  });
  try {
    await eventually(`it serves, in: ${shown}`, () => /^ready|serves? on .*; Ctrl-C stops/m.test(shown));
    child.terminal!.write("\x03");
    await within(`it ends, in: ${shown}`, child.exited);
    expect({ code: child.exitCode, shown }).toMatchObject({ code: 0 });
    expect(shown.match(/ info stopping /g)).toHaveLength(count);
  } finally {
    child.kill("SIGKILL");
    child.terminal!.close();
  }
});
