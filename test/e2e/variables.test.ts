/** Which processes take node settings from the environment. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { scripts } from "../../package.json";
import { ROOT } from "../house/source-files.ts";
import { CommandProcess } from "../support/command-process.ts";
import { freePorts } from "../support/free-port.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-variables-"));
afterAll(() => rmSync(directory, { recursive: true }));

test("bun run node reads the environment, but no .env file", async () => {
  writeFileSync(join(directory, "package.json"), JSON.stringify({ scripts }));
  writeFileSync(join(directory, ".env"), "FLOTILLA_NODE_REQUIRE_AUTH=invalid");
  symlinkSync(join(ROOT, "src"), join(directory, "src"));
  const node = new CommandProcess(["env", "FLOTILLA_NODE_ID=/", process.execPath, "run", "node"], directory);
  expect(await node.exitCode()).toBe(2);
  expect(node.err).toContain("FLOTILLA_NODE_ID must be");
});

test("flotilla start refuses a node's variables", async () => {
  const start = [
    join(ROOT, "src/bin/cluster.ts"),
    ...`--nodes 1 --shards 1 --port ${freePorts(1)[0]} --stop-with-stdin`.split(" "),
  ];
  const cluster = new CommandProcess(
    ["env", "FLOTILLA_NODE_JOIN=invalid", process.execPath, "--no-env-file", ...start],
    directory,
  );
  expect(await cluster.exitCode()).toBe(2);
  expect(cluster.err).toContain("FLOTILLA_NODE_JOIN is set");
});

test("a node refuses a variable that it would ignore", async () => {
  const flags = `--id n1 --data ignoring --shards 1 --port ${freePorts(1)[0]} --stop-with-stdin`.split(" ");
  const node = new CommandProcess(
    [
      "env",
      "FLOTILLA_REQUIRE_AUTH=true",
      process.execPath,
      "--no-env-file",
      join(ROOT, "src/bin/node.ts"),
      ...flags,
    ],
    directory,
  );
  node.process.stdin.end();
  expect(await node.exitCode()).toBe(2);
  expect(node.err).toContain("rename it to FLOTILLA_NODE_REQUIRE_AUTH");
});
