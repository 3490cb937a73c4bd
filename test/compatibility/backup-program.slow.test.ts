/** The programs of 0.3.0 that read changes, against a cluster with transactions across groups. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { TestStore, takeBackup } from "../support/backups.ts";
import { withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { RELEASES, releasedSources } from "./earlier-release.ts";
import { restoredNode } from "./restored-node.ts";

const [FROM, TO] = keyOfEachShard(2, "key") as [string, string];
const ADVICE = "take backups with version 0.4.0 or later";

test.each(await releasedSources(RELEASES.filter(({ version }) => version === "0.3.0")))(
  "the backups of $version go on after MSET and end at a transaction, and its watches go on",
  async ({ root }) => {
    using archive = new TestStore();
    using newer = new TestStore();
    await withCluster({ nodes: 1, shards: 8, groups: 2 }, async (cluster) => {
      const client = await cluster.connect();
      const run = (...args: string[]) => {
        const command = [
          process.execPath,
          join(root, "src/bin/cli.ts"),
          "--addr",
          cluster.addresses().join(),
        ];
        const started = new CommandProcess([...command, ...args], archive.location);
        return Object.assign(started, { [Symbol.asyncDispose]: () => started.kill() });
      };
      await client.command(["MSET", FROM, "1", TO, "1"]);
      await using watching = run("watch", "key", "--initial", "--json");
      await using following = run("backup", archive.location, "--follow", "--interval", "100ms");
      await Promise.all([untilCurrent(archive), watching.says(/"ready"/)]);
      await client.command(["MSET", FROM, "2", TO, "2"]);
      await untilCurrent(archive);

      await client.command([
        "EVAL",
        "redis.call('set', KEYS[1], 'moved'); redis.call('set', KEYS[2], 'moved')",
        2,
        FROM,
        TO,
      ]);
      await watching.says(/"moved".*"moved"/s);
      await takeBackup(client, newer);
      await using saving = run("backup", archive.location);
      await using verifying = run("backup", newer.location, "--verify");
      for (const [program, error] of [
        [following, ADVICE],
        [saving, ADVICE],
        [verifying, "has format 2"],
      ] as const)
        expect([await program.exitCode(), program.err]).toEqual([1, expect.stringContaining(error)]);
    });
    await using copy = await restoredNode(archive);
    expect(await Promise.all([FROM, TO].map((key) => copy.client.getText(key)))).toEqual(["2", "2"]);
  },
);
