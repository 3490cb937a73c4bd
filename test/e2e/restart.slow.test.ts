/**
 * Nodes and clusters that are started again: with as few flags as possible, after changes, and without the
 * others.
 */
import { afterAll, afterEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cli } from "../support/cli.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { NodeProcess } from "../support/node-process.ts";
import { commandOf } from "../support/programs.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-restart-"));
afterAll(() => rmSync(directory, { recursive: true }));

const running: CommandProcess[] = [];
afterEach(async () => {
  for (const started of running.splice(0)) await started.kill();
});

function start(command: "node" | "start", ...args: string[]): CommandProcess {
  const program = command === "node" ? commandOf("node") : [...commandOf("flotilla"), command];
  const started = new CommandProcess([...program, ...args], directory);
  running.push(started);
  return started;
}

async function stop(started: CommandProcess): Promise<void> {
  started.process.kill("SIGTERM");
  expect(await started.exitCode()).toBe(0);
}

const addressOf = (port: number): string => `127.0.0.1:${port}`;

test("a node comes back where it was, and a new port is remembered", async () => {
  const [port, other] = freePorts(2) as [number, number];
  const first = start("node", "--id", "n1", "--port", String(port), "--data", "alone", "--label", "zone=x");
  await first.says(/^ready/m);
  await stop(first);
  for (const flags of [[], ["--port", String(other)], []]) {
    const again = start("node", "--data", "alone", ...flags);
    await again.says(/^ready/m);
    const expected =
      flags.length === 0 && !running.some(({ out }) => out.includes(addressOf(other))) ? port : other;
    expect(again.out).toStartWith(`n1 serves on ${addressOf(expected)} `);
    await eventually(
      "the address and the label are in the facts",
      async () => {
        const { output } = await cli([addressOf(expected)], "--json", "topology");
        return output.includes(`"${addressOf(expected)}"`) && output.includes('"zone":"x"');
      },
      { intervalMs: 500 },
    );
    await stop(again);
  }
  const joins = start("node", "--data", "alone", "--join", "127.0.0.1:9");
  expect(await joins.exitCode()).toBe(1);
  expect(joins.err).toContain("belongs to a cluster of its own, not to the one at 127.0.0.1:9");
});

test("a cluster is started with the nodes that it has now", async () => {
  const port = freePorts(3)[0]!;
  const [fourth] = freePorts(1) as [number];
  const cluster = start("start", "--port", String(port), "--data", "trial");
  await cluster.says(/serve on/);
  expect((await cli([addressOf(port)], "put", "k", "v")).code).toBe(0);
  const joined = start(
    "node",
    "--id",
    "n4",
    "--port",
    String(fourth),
    "--data",
    "trial/n4",
    "--join",
    addressOf(port),
  );
  await joined.says(/^ready/m);
  expect((await cli([addressOf(port)], "remove", "n2", "--yes")).code).toBe(0);
  await cluster.says(/^n2 \| this node was removed/m);
  await stop(joined);
  await stop(cluster);

  const again = start("start", "--data", "trial");
  await again.says(/^3 nodes serve on .*\(n1 is process \d+, n3 is process \d+, n4 is process \d+\)/m);
  expect((await cli([addressOf(port)], "get", "k")).output).toBe('"v"\n');
  await stop(again);
});

test("a cluster is started without a lost node whose successor has its port", async () => {
  const port = freePorts(3)[0]!;
  const flags = ["--port", String(port), "--data", "replaced"];
  const cluster = start("start", ...flags);
  await cluster.says(/serve on/);
  expect((await cli([addressOf(port)], "put", "k", "v")).code).toBe(0);
  process.kill(Number(/n2 is process (\d+)/.exec(cluster.out)![1]), "SIGKILL");
  await cluster.says(/^n2 was killed/m);
  const joining = ["--id", "n4", "--port", String(port + 1), "--join", addressOf(port)];
  const successor = start("node", ...joining, "--data", "replaced/n4");
  await successor.says(/^ready/m);
  await stop(successor);
  await stop(cluster);

  const startWithoutN2 = async (advice: RegExp): Promise<CommandProcess> => {
    const again = start("start", ...flags);
    await again.says(/serve on/);
    const addresses = [port, port + 2, port + 1].map(addressOf).join(", ");
    expect(again.out).toContain(`3 nodes serve on ${addresses} (n1 is process`);
    await again.says(advice);
    expect((await cli([addressOf(port + 1)], "get", "k")).output).toBe('"v"\n');
    return again;
  };
  const unfinished = await startWithoutN2(
    /^not starting n2: n4 has its address .* replace n2 n4 --addr \S+ --wait$/m,
  );
  expect((await cli([addressOf(port)], "replace", "n2", "n4", "--wait", "--yes")).code).toBe(0);
  await stop(unfinished);
  await stop(await startWithoutN2(/^not starting n2: .* was removed, so delete replaced\/n2 /m));
});

test("a node without the others says what it waits for, shows its shards and serves stale reads", async () => {
  const port = freePorts(3)[0]!;
  const cluster = start("start", "--port", String(port), "--data", "waiting");
  await cluster.says(/serve on/);
  const ask = (...args: string[]) => cli([addressOf(port)], ...args);
  expect((await ask("put", "k", "v")).code).toBe(0);
  await eventually(
    "n1 has the value",
    async () => {
      const { output } = await ask("get", "k", "--stale");
      return output === '"v"\n';
    },
    { intervalMs: 500 },
  );
  await stop(cluster);

  const alone = start("node", "--id", "n1", "--data", "waiting/n1");
  await alone.says(
    /^n1 waits for 1 of n2 \(.*\), n3 \(.*\) since .*; its own data is intact in waiting\/n1\. .* run: bun run cluster --data waiting$/m,
  );
  expect(await ask("get", "k", "--stale")).toMatchObject({ code: 0, output: '"v"\n' });
  expect((await ask("--timeout", "3000", "get", "k")).errors).toMatch(
    /n1 waits for 1 of n2 .* its own data is intact/,
  );
  const status = await ask("status");
  expect(status.code).toBe(1);
  expect(status.output).not.toContain("no shards");
  expect((await ask("info", addressOf(port))).code).toBe(0);
  await stop(alone);

  // The command that runs a local cluster starts its nodes like this, and must not advise to run itself.
  const child = new NodeProcess("n1", port, ["--data", join(directory, "waiting/n1")]);
  try {
    await child.start();
    const explanation = await eventually("n1 says what it waits for", () =>
      child.lines.find((line) => line.includes("its own data is intact")),
    );
    expect(explanation).toEndWith("waiting/n1.");
  } finally {
    await child.kill();
  }
});
