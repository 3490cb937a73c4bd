import { expect, test } from "bun:test";
import { keyspaceId } from "../../protocol/ids.ts";
import { RestoreTarget } from "../../src/backup/restore/target.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

test("a restore refuses an index whose definition does not parse", async () => {
  const [first] = await startMemoryNodes(1);
  const store = await connect(`127.0.0.1:${first!.port}`);
  try {
    const target = new RestoreTarget(Client.runnerOf(store), testJob());
    const empty = {
      shards: 1,
      isPinned: false,
      nextKeyspace: keyspaceId(1),
      keyspaces: [],
      users: [],
      libraries: [],
    };
    const catalog = { ...empty, indexes: [{ id: "a", name: "shapes", args: ["SCHEMA", "s", "GEOSHAPE"] }] };
    const restore = async (): Promise<void> => {
      await target.begin(catalog, 0);
      await target.addKeyspaces(catalog);
      await target.finish(catalog, false);
    };
    await expect(restore()).rejects.toThrow("cannot restore the index shapes");
  } finally {
    await store.close();
    await first!.node.stop();
  }
});
