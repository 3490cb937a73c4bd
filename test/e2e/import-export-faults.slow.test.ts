import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { idAt } from "../../src/data/stream/id.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { exportFile } from "../../src/migration/export/export.ts";
import { jsonLinesOutput } from "../../src/migration/export/json-lines.ts";
import type { OutputFormat } from "../../src/migration/export/output.ts";
import { importItems } from "../../src/migration/import/import.ts";
import { ImportTally } from "../../src/migration/import/import-tally.ts";
import type { Collection, KeyItem, Value } from "../../src/migration/items.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { commandOf } from "../support/programs.ts";
import { canMount, onSmallDisk } from "../support/small-disk.ts";
import { testJob } from "../support/test-job.ts";

const SHARDS = 4;
const directory = mkdtempSync(join(tmpdir(), "flotilla-import-"));
afterAll(() => rmSync(directory, { recursive: true }));

const numbers = (length: number, from = 0): string[] => Array.from({ length }, (_, at) => `${from + at}`);
const itemOf = (key: string, value: Value): KeyItem => ({
  kind: "key",
  keyspace: undefined,
  key: utf8(key),
  value,
  expiresAtMs: undefined,
});
const strings = (keys: readonly string[]): KeyItem[] =>
  keys.map((key) => itemOf(key, { type: "string", bytes: utf8(key) }));

/**
 * Stops the leader of `key`, lets requests pile up for a moment, and kills it. Resolves at once, with the
 * promise of its return.
 */
async function failOver(cluster: TestCluster, key: string): Promise<{ back: Promise<unknown> }> {
  const { shards } = await cluster.untilServing();
  const node = cluster.node(shards[shardOfSlot(slotOf(utf8(key)), SHARDS)]!.leader!);
  node.pause();
  const hasSuccessor = async () =>
    (await cluster.status(cluster.others(node)[0])).shards.every(
      ({ leader }) => leader !== null && leader !== node.id,
    );
  const back = eventually("new leaders", hasSuccessor, { intervalMs: 200 })
    .then(() => node.kill())
    .then(() => node.start())
    .then(() => cluster.untilCaughtUp(node));
  return { back };
}

test("an import and an export survive the loss of leaders", () =>
  withCluster({ shards: SHARDS }, async (cluster) => {
    const client = await cluster.connect();
    let failure = { back: Promise.resolve() as Promise<unknown> };
    const fail = async (key: string): Promise<void> => {
      await failure.back;
      failure = await failOver(cluster, key);
    };
    const parts = async function* (key: string, partOf: (texts: string[]) => Collection) {
      yield partOf(numbers(7000, 1));
      await fail(key);
      yield partOf(numbers(7000, 7001));
    };
    const state = () => ({ lastId: idAt(14_000), maxDeletedId: idAt(0), entriesAdded: 14_000, groups: [] });
    const entries = (texts: string[]) =>
      texts.map((text) => ({ id: idAt(Number(text)), fields: [utf8(text), utf8(text)] }));
    const source = async function* () {
      yield strings(numbers(10_000));
      await fail("1");
      yield strings(numbers(5000, 10_000));
      yield numbers(5000, 15_000).map((key) => itemOf(key, { type: "set", elements: [utf8(key)] }));
      yield [
        itemOf("list", {
          type: "parts",
          parts: parts("list", (texts) => ({ type: "list", elements: texts.map(utf8) })),
        }),
      ];
      yield [
        itemOf("stream", {
          type: "parts",
          parts: parts("stream", (texts) => ({ type: "stream", elements: entries(texts), state })),
        }),
      ];
    };
    const job = testJob();
    const tally = new ImportTally(job);
    await importItems(
      job,
      client,
      source(),
      { keyspace: "default", replaces: false, isDryRun: false },
      tally,
    );
    expect([tally.written + tally.existing, job.omissions.json().problems]).toEqual([20_002, []]);
    expect(await client.command<string[]>(["LRANGE", "list", 0, -1])).toEqual(numbers(14_000, 1));
    expect(await client.command<number>(["XLEN", "stream"])).toBe(14_000);

    const path = join(directory, "failover.jsonl");
    // The export starts again if it loses a snapshot, so only its first attempt meets the fault.
    let attempts = 0;
    await exportFile(job, client, {
      path,
      format: interrupted(async () => attempts++ === 0 && (await fail("1"))),
      keyspace: undefined,
      prefix: undefined,
    });
    expect(keysIn(path)).toEqual([...numbers(20_000), "list", "stream"].sort());
    await failure.back;
  }));

/** Calls `fault` before the hundredth item. */
function interrupted(fault: () => Promise<unknown>): OutputFormat {
  return (file, job) => {
    const output = jsonLinesOutput(file, job);
    let count = 0;
    return {
      ...output,
      write: (item) => (++count === 100 ? fault().then(() => output.write(item)) : output.write(item)),
    };
  };
}

function keysIn(path: string): string[] {
  const records = readFileSync(path, "utf8")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  return records.flatMap(({ key, more }) => (key === undefined || more ? [] : [key])).sort();
}

test("an export continues after a split, and keeps a large key that is deleted meanwhile", () =>
  withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
    const client = await cluster.connect();
    await client.putMany(numbers(20_000).map((key) => [key, key]));
    await client.command(["RPUSH", "101 list", ...numbers(5).map((text) => text.repeat(1e6))]);
    const fault = async (): Promise<void> => {
      await client.delete("101 list");
      await client.splitGroup(32);
      await eventually("the split", async () => (await client.topology()).groups?.length === 2);
    };
    const path = join(directory, "split.jsonl");
    await exportFile(testJob(), client, {
      path,
      format: interrupted(fault),
      keyspace: undefined,
      prefix: undefined,
    });
    expect(keysIn(path)).toEqual([...numbers(20_000), "101 list"].sort());
  }));

test("after Ctrl-C, a kill or a full disk, no part passes for the whole, and the command runs again", () =>
  withCluster({ nodes: 1 }, async (cluster) => {
    const client = await cluster.connect();
    const start = (args: string[], wrapper: string[] = []) =>
      new CommandProcess(
        [...wrapper, ...commandOf("cli"), "--addr", cluster.addresses()[0]!, ...args],
        directory,
      );
    const keys = async () => (await client.command<string[]>(["KEYS", "*"])).join();
    const path = join(directory, "list.jsonl");
    writeFileSync(
      path,
      JSON.stringify({ key: "list", type: "list", value: numbers(500_000).map((text) => text.padEnd(20)) }),
    );
    for (const signal of ["SIGINT", "SIGKILL"] as const) {
      const importing = start(["import", path]);
      await eventually("a staging key", async () => (await keys()) !== "");
      importing.process.kill(signal);
      expect(await importing.exitCode()).toBe(signal === "SIGINT" ? 130 : null);
      expect(await keys()).toMatch(signal === "SIGINT" ? /^$/ : /^list:importing:/);
    }
    expect(await cli(cluster.addresses(), "import", path)).toMatchObject({ code: 0 });
    expect([await keys(), await client.command(["LLEN", "list"]), await client.ttl("list")]).toEqual([
      "list",
      500_000,
      Infinity,
    ]);

    const outputs = () => readdirSync(directory).filter((name) => name.startsWith("out"));
    const exporting = start(["export", "out.jsonl"]);
    await eventually("a temporary file", () => outputs().length > 0);
    exporting.process.kill("SIGINT");
    expect([await exporting.exitCode(), outputs()]).toEqual([130, []]);
    if (!canMount()) return;
    const disk = join(directory, "disk");
    const full = start(
      ["export", join(disk, "out.jsonl")],
      [...onSmallDisk(disk, 1 << 20), "sh", "-c", `"$@"; echo $? $(ls ${disk})`, "sh"],
    );
    await full.exitCode();
    expect([full.out, full.err]).toEqual(["1\n", expect.stringMatching(/no space/i)]);
  }));
