/** The executable that `bun run build` makes: one file with all commands, which needs no other. */

import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../house/source-files.ts";
import { expectConsoleAt } from "../support/browser.ts";
import { CommandProcess } from "../support/command-process.ts";
import { freePorts } from "../support/free-port.ts";
import { Monitor } from "../support/monitored-cluster.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-executable-"));
const executable = join(directory, "flotilla");
let cluster: CommandProcess | undefined;
afterAll(async () => {
  await cluster?.kill();
  rmSync(directory, { recursive: true });
});

test("it runs a cluster, whose nodes also run scripts, and commands on it", async () => {
  const { stderr } = Bun.spawnSync([
    process.execPath,
    join(ROOT, "scripts/build.ts"),
    "--outfile",
    executable,
  ]);
  expect(stderr.toString()).toBe("");
  const [port, httpPort] = freePorts(2);
  const flags = [
    "--nodes",
    "1",
    "--shards",
    "1",
    "--port",
    `${port}`,
    "--http-port",
    `${httpPort}`,
    "--json",
  ];
  cluster = new CommandProcess([executable, "start", ...flags], directory);
  await cluster.says(/"ready"/);
  expect(await new Monitor(httpPort!).samples()).toMatchObject({ nodes: 1 });
  await expectConsoleAt(httpPort!);
  const redis = new Bun.RedisClient(`redis://127.0.0.1:${port}`);
  const script = "return redis.call('set', KEYS[1], 'from Lua')";
  expect(await redis.send("EVAL", [script, "1", "greeting"])).toBe("OK");
  redis.close();
  const get = Bun.spawnSync([executable, "--addr", `127.0.0.1:${port}`, "get", "greeting"]);
  expect(get.stdout.toString()).toBe('"from Lua"\n');
  await Bun.write(join(directory, "keys.csv"), "key;value\nfrom;CSV\n");
  for (const args of [
    ["import", "keys.csv"],
    ["export", "keys.jsonl"],
  ])
    Bun.spawnSync([executable, "--addr", `127.0.0.1:${port}`, ...args], { cwd: directory });
  expect(await Bun.file(join(directory, "keys.jsonl")).text()).toContain('{"key":"from","value":"CSV"}');
  cluster.process.kill("SIGTERM");
  expect(await cluster.exitCode()).toBe(0);
  const verify = Bun.spawnSync([executable, "engine", "verify", join(directory, "data/n1/engine")]);
  expect([verify.exitCode, verify.stderr.toString()]).toEqual([0, ""]);
});
