/**
 * Runs the commands of docs/backup.md in their order. A node in this process stands for each cluster that the
 * page starts.
 */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Client, connect } from "../../src/client/client.ts";
import { TestStore } from "../support/backups.ts";
import { CLI } from "../support/cli.ts";
import { CommandProcess } from "../support/command-process.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const PAGE = readFileSync(join(import.meta.dir, "../../docs/backup.md"), "utf8");
const STEPS = [...PAGE.matchAll(/^flotilla ((?:backup|restore|start) .*)$/gm)].map((match) => match[1]!);
const DEFAULT_PORT = "7001";

test("the steps of the page bring back a key, also after a FLUSHALL", async () => {
  using directory = new TestStore();
  await using cleanup = new AsyncDisposableStack();
  /** By the port that the page uses. */
  const clusters = new Map<string, { readonly address: string; readonly client: Client }>();
  const start = async (documentedPort: string): Promise<Client> => {
    const { node, port } = (await startMemoryNodes(1, { shards: 64, groups: 1 }))[0]!;
    const address = `127.0.0.1:${port}`;
    const client = await connect(address, laneTimeouts().client);
    cleanup.defer(() => node.stop());
    cleanup.defer(() => client.close());
    clusters.set(documentedPort, { address, client });
    return client;
  };
  const original = await start(DEFAULT_PORT);
  await original.put("greeting", "hello");

  let flushTime = "";
  for (const step of STEPS) {
    const port = /(?:--port |--addr \S+:)(\d+)/.exec(step)?.[1] ?? DEFAULT_PORT;
    if (step.startsWith("start")) {
      await start(port);
      continue;
    }
    const words = step
      .replace(/ --addr \S+/, "")
      .replace(/(?<=--until )\S+/, flushTime)
      .split(" ");
    const command = [process.execPath, CLI, ...words, "--addr", clusters.get(port)!.address];
    const running = new CommandProcess(command, directory.location);
    cleanup.defer(() => running.kill());
    if (words.includes("--follow")) {
      const archive = directory.child(words[1]!);
      await untilCurrent(archive);
      await original.put("greeting", "hello again");
      await original.command(["FLUSHALL"]);
      running.process.kill("SIGINT");
    }
    expect({ step, code: await running.exitCode(), errors: running.err }).toMatchObject({ code: 0 });
    flushTime = /flush of keyspace default at (\S+)/.exec(running.out)?.[1] ?? flushTime;
  }
  const greetings = [...clusters.values()].map(({ client }) => client.getText("greeting"));
  expect(await Promise.all(greetings)).toEqual([undefined, "hello", "hello again"]);
});
