/** The process of a node as a shell sees it: exit codes, messages, signals, and the cluster runner. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { version } from "../../package.json";
import { cli } from "../support/cli.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { commandOf } from "../support/programs.ts";

const SOURCES = join(import.meta.dir, "../../src/bin");

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), "flotilla-process-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

const running: CommandProcess[] = [];
afterEach(async () => {
  for (const started of running.splice(0)) await started.kill();
});

function start(file: "node.ts" | "cluster.ts", args: readonly string[]): CommandProcess {
  const program = file === "node.ts" ? commandOf("node") : [process.execPath, join(SOURCES, file)];
  const started = new CommandProcess([...program, ...args], directory);
  running.push(started);
  return started;
}

/** Starts a node and waits until every shard has a leader. */
async function serving(...args: string[]): Promise<CommandProcess> {
  const node = start("node.ts", args);
  await node.says(/^ready/m);
  return node;
}

function isAlive(pid: number): boolean {
  try {
    // A zombie has ended, even if its parent has not waited for it yet.
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}

/** All files below a directory with their contents, to check that nothing has changed. */
function contents(of: string): Map<string, string> {
  const files = readdirSync(of, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return new Map(
    files.map((entry) => {
      const path = join(entry.parentPath, entry.name);
      return [path, readFileSync(path, "base64")];
    }),
  );
}

describe("usage", () => {
  test.each<[string, string[]]>([
    ["unknown flag --prot; did you mean --port?", ["--id", "n1", "--prot", "7001"]],
    ["--id is missing: each node needs a name, for example --id n1", []],
    ['--port must be a number from 1 to 65535, found "x"', ["--id", "n1", "--port", "x"]],
    ["--peers must list this node too: n4 is not among n1", ["--id", "n4", "--peers", "n1=a:1"]],
  ])("%s", async (sentence, args) => {
    const node = start("node.ts", args);
    expect(await node.exitCode()).toBe(2);
    expect(node.err).toBe(`${sentence}\n`);
    expect(node.out).toBe("");
  });

  test("an invalid config file is rejected with its name", async () => {
    const file = join(directory, "node.toml");
    writeFileSync(file, 'id = "n1"\nprot = 7001\n');
    const node = start("node.ts", ["--config", file]);
    expect(await node.exitCode()).toBe(2);
    expect(node.err).toBe(`${file}: unknown key prot; did you mean port?\n`);
  });

  test("--help and --version go to standard output", async () => {
    const help = start("node.ts", ["--help"]);
    expect(await help.exitCode()).toBe(0);
    expect(help.out).toContain("Examples:");
    const versionAsked = start("node.ts", ["--version"]);
    expect(await versionAsked.exitCode()).toBe(0);
    expect(versionAsked.out).toBe(`${version}\n`);
  });

  test("the cluster runner suggests the right flag too", async () => {
    const cluster = start("cluster.ts", ["--node", "3"]);
    expect(await cluster.exitCode()).toBe(2);
    expect(cluster.err).toBe("unknown flag --node; did you mean --nodes?\n");
  });
});

describe("starting", () => {
  test("one line has the address, the data directory and how to connect", async () => {
    const [port] = freePorts(1);
    const node = await serving("--id", "alone", "--port", String(port));
    expect(node.out).toBe(
      `alone serves on 127.0.0.1:${port} (data in ./data/alone); ` +
        `connect with: bun run repl --addr 127.0.0.1:${port}  or  redis-cli -p ${port}\n` +
        "ready: every shard has a leader\n",
    );
    expect(readdirSync(join(directory, "data"))).toEqual(["alone"]);
  });

  test("a port in use is reported with exit code 1, and no directory is created", async () => {
    const listener = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
    const data = join(directory, "unused");
    const node = start("node.ts", ["--id", "n1", "--port", String(listener.port), "--data", data]);
    expect(await node.exitCode()).toBe(1);
    listener.stop(true);
    expect(node.err).toBe(
      `cannot listen on 127.0.0.1:${listener.port}: another process listens there already\n`,
    );
    expect(node.out).toBe("");
    expect(readdirSync(directory)).not.toContain("unused");
  });

  test("a data directory in use by another process is rejected", async () => {
    const data = join(directory, "held");
    const [port, otherPort] = freePorts(2);
    await serving("--id", "n1", "--port", String(port), "--data", data);
    const before = contents(data);
    const second = start("node.ts", ["--id", "n1", "--port", String(otherPort), "--data", data]);
    expect(await second.exitCode()).toBe(1);
    expect(second.err).toContain(data);
    expect(second.err).toContain("another process");
    expect(second.err.trim().split("\n")).toHaveLength(1);
    expect([...contents(data).keys()]).toEqual([...before.keys()]);
  });

  test("a data directory of another node is rejected and not changed", async () => {
    const data = join(directory, "of-n1");
    const [port] = freePorts(1);
    const first = await serving("--id", "n1", "--port", String(port), "--data", data);
    first.process.kill("SIGTERM");
    expect(await first.exitCode()).toBe(0);
    const before = contents(data);
    const other = start("node.ts", ["--id", "n2", "--port", String(port), "--data", data]);
    expect(await other.exitCode()).toBe(1);
    expect(other.err).toContain(data);
    expect(other.err).toContain("n1");
    expect(other.err.trim().split("\n")).toHaveLength(1);
    expect(contents(data)).toEqual(before);
  });

  test("a number of shards that differs from the data directory's is rejected", async () => {
    const data = join(directory, "of-8-shards");
    const [port] = freePorts(1);
    const first = await serving("--id", "n1", "--port", String(port), "--data", data);
    first.process.kill("SIGTERM");
    expect(await first.exitCode()).toBe(0);
    const other = start("node.ts", ["--id", "n1", "--port", String(port), "--data", data, "--shards", "16"]);
    expect(await other.exitCode()).toBe(1);
    expect(other.err).toContain("shards");
  });

  test("a data directory that can't be created is reported", async () => {
    const file = join(directory, "a-file");
    writeFileSync(file, "");
    const [port] = freePorts(1);
    const data = join(file, "data");
    const node = start("node.ts", ["--id", "n1", "--port", String(port), "--data", data]);
    expect(await node.exitCode()).toBe(1);
    expect(node.err).toContain(data);
    expect(node.err.trim().split("\n")).toHaveLength(1);
  });
});

describe("stopping", () => {
  test.each(["SIGTERM", "SIGINT", "SIGHUP"] as const)("%s stops a node cleanly", async (signal) => {
    const [port] = freePorts(1);
    const data = join(directory, signal);
    const node = await serving("--id", "n1", "--port", String(port), "--data", data);
    node.process.kill(signal);
    expect(await node.exitCode()).toBe(0);
  });

  test("with --stop-with-stdin the end of standard input stops a node cleanly", async () => {
    const [port] = freePorts(1);
    const data = join(directory, "stdin");
    const node = await serving("--id", "n1", "--port", String(port), "--data", data, "--stop-with-stdin");
    node.process.stdin.end();
    expect(await node.exitCode()).toBe(0);
  });
});

describe("bun run cluster", () => {
  function startCluster(name: string): { cluster: CommandProcess; port: number; data: string } {
    const port = freePorts(3)[0]!;
    const data = join(directory, name);
    mkdirSync(data);
    return { cluster: start("cluster.ts", ["--port", String(port), "--data", data]), port, data };
  }

  /** The process ids of the nodes that a runner has started. Linux only, like `isAlive`. */
  function childrenOf(pid: number): number[] {
    const text = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8");
    return text.split(" ").filter(Boolean).map(Number);
  }

  test("prints its addresses once it serves, and stops with all its nodes", async () => {
    const { cluster, port } = startCluster("stopped");
    await cluster.says(/^Console and HTTP API: /m);
    const urls = cluster.out.match(/http:\/\/127\.0\.0\.1:\d+/g)!;
    expect(await Promise.all(urls.map(async (url) => (await fetch(`${url}/livez`)).status))).toEqual([
      200, 200, 200,
    ]);
    const nodes = childrenOf(cluster.process.pid);
    expect(nodes).toHaveLength(3);
    const processes = nodes.map((pid, index) => `n${index + 1} is process ${pid}`).join(", ");
    expect(cluster.out).toBe(
      `3 nodes serve on 127.0.0.1:${port}-${port + 2} (${processes}); connect with: ` +
        `bun run repl --addr 127.0.0.1:${port}  or  redis-cli -p ${port}; Ctrl-C stops\nConsole and HTTP API: ${urls.join(", ")}\n`,
    );
    // The nodes have a common secret, without which there could be no users.
    expect(await cli([`127.0.0.1:${port}`], "user", "set", "app")).toMatchObject({ code: 0 });
    cluster.process.kill("SIGINT");
    expect(await cluster.exitCode()).toBe(0);
    expect(nodes.filter(isAlive)).toEqual([]);
  });

  test("with --log-format json it becomes ready, and every line is an object", async () => {
    const flags = ["--nodes", "1", "--shards", "1", "--log-format", "json", "--log-level", "info"];
    const cluster = start("cluster.ts", [
      ...flags,
      "--port",
      String(freePorts(1)[0]!),
      "--data",
      join(directory, "json"),
    ]);
    await cluster.says(/HTTP API: /);
    cluster.process.kill("SIGINT");
    expect(await cluster.exitCode()).toBe(0);
    const lines = (cluster.out + cluster.err)
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(lines).toContainEqual(expect.objectContaining({ source: "n1", msg: "stopping" }));
  });

  test("a killed node is reported with the command that restarts it, and the others go on", async () => {
    const { cluster, port, data } = startCluster("wounded");
    await cluster.says(/serve on/);
    const [first] = childrenOf(cluster.process.pid);
    process.kill(first!, "SIGKILL");
    await cluster.says(/^n\d was killed by SIGKILL; start it again with: bun run node .*$/m);
    const [, id, flags] = /^(n\d) was killed .* bun run node (.*)$/m.exec(cluster.err)!;
    expect(flags).toContain(`--id ${id} --port ${port + Number(id!.slice(1)) - 1}`);
    expect(flags).toContain(`--data ${join(data, id!)}`);
    await serving(...flags!.split(" "));
    expect(childrenOf(cluster.process.pid)).toHaveLength(2);
  });

  test("a port in use stops a new cluster, but an existing cluster waits for the node", async () => {
    const hold = (port: number) => Bun.listen({ hostname: "127.0.0.1", port, socket: { data() {} } });
    const startAt = (port: number) =>
      start("cluster.ts", [
        "--nodes",
        "2",
        "--shards",
        "1",
        "--port",
        String(port),
        "--data",
        join(directory, "late"),
      ]);
    using taken = hold(freePorts(2)[0]!);
    const refused = startAt(taken.port);
    expect(await refused.exitCode()).toBe(1);
    expect(refused.err).toMatch(/^n1 could not start, and a new cluster needs all its nodes.* --port\.$/m);

    const port = freePorts(2)[0]!;
    const created = startAt(port);
    await created.says(/2 nodes serve/);
    created.process.kill("SIGTERM");
    expect(await created.exitCode()).toBe(0);

    using _ = hold(port);
    const cluster = startAt(port);
    // The runner also explains what it waits for after a slow start.
    const n2 = await eventually("n2 runs", () =>
      childrenOf(cluster.process.pid).find((pid) =>
        readFileSync(`/proc/${pid}/cmdline`).includes("--id\0n2"),
      ),
    );
    process.kill(n2, "SIGSTOP");
    await cluster.says(/^still /m).finally(() => process.kill(n2, "SIGCONT"));
    await cluster.says(/^n1 could not start; fix the problem, then run: bun run node --id n1 /m);
    await cluster.says(/^only n2 of 2 nodes left, which is not a majority/m);
    await cluster.says(/^still waiting for leaders of all shards: n2$/m);
  });

  test("an unusable data directory is reported without a stack trace", async () => {
    const cluster = start("cluster.ts", ["--data", "/dev/null/data"]);
    expect(await cluster.exitCode()).toBe(1);
    expect(cluster.err).toMatch(/^cannot use the data directory \/dev\/null\/data: .*\n.* --data\.\n$/);
  });

  test("all nodes stop if the runner is killed", async () => {
    const { cluster } = startCluster("orphaned");
    await cluster.says(/serve on/);
    const nodes = childrenOf(cluster.process.pid);
    expect(nodes.filter(isAlive)).toHaveLength(3);
    cluster.process.kill("SIGKILL");
    await eventually("the nodes to end", () => nodes.filter(isAlive).length === 0);
  });

  test("without any running node it exits with code 1", async () => {
    const { cluster } = startCluster("lost");
    await cluster.says(/serve on/);
    const [first, ...others] = childrenOf(cluster.process.pid);
    for (const pid of others) process.kill(pid, "SIGKILL");
    await cluster.says(/^only n1 of 3 nodes left, which is not a majority/m);
    process.kill(first!, "SIGKILL");
    expect(await cluster.exitCode()).toBe(1);
    expect(cluster.err).toContain("all nodes have ended");
  });
});
