/** Runs the commands of `docs/backup.md` that take backups, as the user that it describes. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { findBackup } from "../../src/backup/format/backups.ts";
import { TestStore } from "../support/backups.ts";
import { withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";
import { documented } from "../support/deploy/image.ts";
import { eventually } from "../support/eventually.ts";
import { commandOf } from "../support/programs.ts";

const linesWith = (text: string): string[] => documented(text, "backup.md").trim().split("\n");

test("the manual's backups work, also after the command and the node were killed", () =>
  withCluster({ nodes: 1, shards: 4 }, async (cluster) => {
    using store = new TestStore();
    const node = cluster.node("n1");
    const started: CommandProcess[] = [];
    const start = (line: string, user = "backup"): CommandProcess => {
      const program = `exec env FLOTILLA_PASSWORD=any ${commandOf("cli").join(" ")} --addr ${node.address} --user ${user}`;
      started.push(new CommandProcess(["sh", "-c", line.replace("flotilla", program)], store.location));
      return started.at(-1)!;
    };
    const run = async (line: string, code = 0, user = "backup"): Promise<string> => {
      const command = start(line, user);
      expect(await command.exitCode(), command.err).toBe(code);
      return command.out + command.err;
    };
    try {
      const client = await cluster.connect();
      await client.put("greeting", "hello");
      await client.setUser("backup", ["nopass"]);
      await run(linesWith("user set backup")[1]!, 0, "default");
      await client.setUser("limited", ["on", "nopass", "+@all", "~app:*"]);
      const [backUp, verify] = linesWith("backup backups --verify") as [string, string];
      expect(await run(backUp, 1, "limited")).toContain("needs read access to all keys");
      expect(await run(verify, 1)).toContain("has no complete backup");
      expect(JSON.parse(await run(`${backUp} --json`))).toMatchObject({ shards: 4, deleted: [] });
      expect(await run(verify)).toContain("1 key in 4 shards");
      expect(
        (await findBackup(store.child("backups"))).manifest.catalog.users.map(({ name }) => name),
      ).toContain("limited");
      expect(readFileSync(join(node.dataDirectory, "audit.log"), "utf8")).toContain(
        '"event":"streamMoment","user":"backup"',
      );

      const [follow] = linesWith("--follow") as [string];
      const killed = start(follow);
      await killed.says(/following into/);
      await killed.kill();
      await client.put("while away", "1");
      const resumed = start(follow);
      await resumed.says(/following into/);
      await node.kill();
      await node.start();
      await cluster.untilServing();
      await client.command(["FLUSHDB"]);
      const flushedMs = Date.now();
      await eventually("the flush is archived", () => findBackup(store.child("archive"), flushedMs));
      resumed.process.kill("SIGINT");
      expect(await resumed.exitCode()).toBe(0);
      const { backups } = JSON.parse(await run("flotilla backup archive --verify --json"));
      expect(backups).toMatchObject([
        { state: "ok", keys: 1, events: [{ kind: "flush", keyspaces: ["default"] }] },
      ]);
      await node.kill();
      expect(await run(verify)).toContain(": ok");
    } finally {
      for (const command of started) await command.kill();
    }
  }));
