/** Runs the steps of "Migrate from Redis" and "Go back" in docs/moving-data.md with a real Redis server. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CLI, cli } from "../support/cli.ts";
import { CommandProcess } from "../support/command-process.ts";
import { empty, fingerprintOf } from "../support/redis-round-trip.ts";
import { testSeed } from "../support/seed.ts";
import {
  DEADLINE_MS,
  everyEncoding,
  LIBRARY,
  run,
  startPeer,
  usualPeer,
} from "../support/server/redis-peers.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const ROOT = join(import.meta.dir, "../..");
const SAVED = join(ROOT, "src/redis/rdb/testdata/redis-8.8.rdb");
const cluster = sharedCluster({ nodes: 1, shards: 4 });
const directory = mkdtempSync(join(tmpdir(), "flotilla-migration-"));
afterAll(() => rmSync(directory, { recursive: true }));

const connect = (): Promise<RespClient> => RespClient.connect(cluster().nodes[0]!.port);

test("a damaged file writes nothing, and an intact one writes all that Flotilla can store", async () => {
  const path = join(directory, "damaged.rdb");
  writeFileSync(path, readFileSync(SAVED).subarray(0, -20));
  const damaged = await cli(cluster().addresses(), "import", path);
  expect(damaged).toMatchObject({
    code: 1,
    errors: expect.stringMatching(/truncated.*offset.*Nothing was written/s),
  });
  using client = await connect();
  expect(await client.call("DBSIZE")).toBe(":0");

  const { code, output } = await cli(cluster().addresses(), "--json", "import", SAVED);
  expect(code).toBe(1);
  expect(JSON.parse(output)).toMatchObject({ written: 45, skipped: 5, libraries: { written: 1 } });
  expect(output).toContain("database 20 with 2 keys");
  expect(await client.call("EXISTS", "expiring:large", "expiring:packed")).toBe(":2");
  expect(await client.call("PEXPIRETIME", "list:large")).toBe(`:${DEADLINE_MS}`);
  await empty(cluster());
});

test("a pipe is not mistaken for an empty file", async () => {
  const command = `true | "${process.execPath}" "${CLI}" --addr ${cluster().addresses()} import /dev/stdin --format rdb`;
  expect(await Bun.spawn(["sh", "-c", command], { stderr: "pipe" }).stderr.text()).toContain("it is a pipe");
});

test.each([
  [["import", "redis://ann:secret@127.0.0.1:1", "--format", "rdb"]],
  [["import", "redis://ann:secret@127.0.0.1:1", "--json"]],
  [["import", "redis:/ann:secret@127.0.0.1:1"]],
  [["import", "dump.rdb", "redis://ann:secret@127.0.0.1:1"]],
])("%p does not print the password", async (args) => {
  const { code, output, errors } = await cli(cluster().addresses(), ...args);
  expect(code).not.toBe(0);
  expect(output + errors).not.toContain("secret");
});

describe.skipIf(usualPeer === undefined)("with redis-server", () => {
  test("the documented steps lead to Flotilla and back, and the digest is the same", async () => {
    await using redis = await startPeer(usualPeer!, "--repl-diskless-sync-delay", "0");
    await run(redis.client, [
      ...everyEncoding(testSeed(import.meta.file), 600),
      ["FUNCTION", "LOAD", LIBRARY],
    ]);

    const page = readFileSync(join(ROOT, "docs/moving-data.md"), "utf8");
    const section = page.slice(
      page.indexOf("\n## Migrate from Redis\n"),
      page.indexOf("\n## Import a file\n"),
    );
    const lines = [...section.matchAll(/^```sh\n(.*?)\n```$/gms)].flatMap((match) => match[1]!.split("\n"));
    const [program, , , ...options] = lines.pop()!.split(" ");
    expect(program).toBe("redis-server");
    await using mirrored = await startPeer(usualPeer!);
    const ports = { 6379: redis.port, 6380: mirrored.port, 7001: cluster().nodes[0]!.port };
    const steps = lines.map((line) =>
      line.replaceAll(/6379|6380|7001/g, (port) => `${ports[port as "6379"]}`),
    );
    const start = (line: string): CommandProcess => {
      const command = line.replace(/^flotilla/, `"${process.execPath}" "${CLI}"`);
      return new CommandProcess(
        ["sh", "-c", `FLOTILLA_ADDR=${cluster().addresses().join()} exec ${command}`],
        directory,
      );
    };
    let output = "";
    const runSteps = async (some: readonly string[]): Promise<void> => {
      for (const line of some) {
        const step = start(line);
        expect(await step.exitCode(), step.err).toBe(0);
        output += step.out;
      }
    };
    const followAt = steps.findIndex((line) => line.includes("--follow"));
    await runSteps(steps.slice(0, followAt));
    expect(output).toMatch(/^imported 41 keys and 1 function library$/m);
    const follow = start(steps[followAt]!);
    try {
      await follow.says(/caught up/);
      await run(redis.client, [["RPUSH", "list:large", "the last write"]]);
      await runSteps([steps[followAt + 1]!]);
      follow.process.kill("SIGINT");
      expect(await follow.exitCode(), follow.err).toBe(0);
      expect(follow.out).toContain("the copy is complete; this run has loaded 41 keys and applied 1 write");
    } finally {
      await follow.kill();
    }
    const exportAt = steps.findLastIndex((line) => line.includes("--follow"));
    await runSteps(steps.slice(followAt + 2, exportAt));
    expect(output).toMatch(/^compared 41 keys .* no differences$/m);
    const exporting = start(steps[exportAt]!);
    try {
      await exporting.says(/caught up/);
      exporting.process.kill("SIGINT");
      expect(await exporting.exitCode(), exporting.err).toBe(0);
    } finally {
      await exporting.kill();
    }
    expect(await fingerprintOf(mirrored)).toEqual(await fingerprintOf(redis));
    await runSteps(steps.slice(exportAt + 1));
    expect(await redis.client.call("SET", "forgotten", "1")).toStartWith("-NOREPLICAS");

    await using back = await startPeer(usualPeer!, "--dir", directory, ...options);
    expect(await fingerprintOf(back)).toEqual(await fingerprintOf(redis));
    expect(await back.client.call("PEXPIRETIME", "list:large")).toBe(`:${DEADLINE_MS}`);
    expect(await back.client.call("FCALL", "greet", "0")).toBe("$5\r\nhello");
  });
});
