import { expect, test } from "bun:test";
import { INDEXES_MAX } from "../../protocol/client/search-indexes.ts";
import { keyspaceId } from "../../protocol/ids.ts";
import { RestoreTarget } from "../../src/backup/restore/target.ts";
import { connect } from "../../src/client/client.ts";
import { Client } from "../../src/client/cluster-client.ts";
import { eventually } from "../support/eventually.ts";
import { runLines } from "../support/search/definitions.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

const EMPTY = {
  shards: 1,
  isPinned: false,
  nextKeyspace: keyspaceId(1),
  keyspaces: [],
  users: [],
  libraries: [],
};

test("a restore refuses an index whose definition does not parse", async () => {
  const [first] = await startMemoryNodes(1);
  const store = await connect(`127.0.0.1:${first!.port}`);
  try {
    const target = new RestoreTarget(Client.runnerOf(store), testJob());
    const catalog = { ...EMPTY, indexes: [{ id: "a", name: "shapes", args: ["SCHEMA", "s", "GEOSHAPE"] }] };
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

test("the restored names and aliases take precedence over those of the new cluster", async () => {
  const [first] = await startMemoryNodes(1);
  const store = await connect(`127.0.0.1:${first!.port}`);
  try {
    await runLines(
      store,
      "FT.CREATE shelves SCHEMA n NUMERIC",
      "FT.CREATE own SCHEMA n NUMERIC",
      ...["library", "books", "kept"].map((alias) => `FT.ALIASADD ${alias} own`),
    );
    const books = { id: "a", name: "books", aliases: ["library", "shelves"], args: ["SCHEMA", "t", "TEXT"] };
    const catalog = { ...EMPTY, indexes: [books] };
    const target = new RestoreTarget(Client.runnerOf(store), testJob());
    await target.begin(catalog, 0);
    await target.addKeyspaces(catalog);
    await target.finish(catalog, false);
    const nameOf = async (name: string) =>
      (await store.commandBytes<Map<string, unknown>>(["FT.INFO", name])).get("index_name");
    await eventually("the lease has ended", async () =>
      String(await store.commandBytes(["FT._LIST"])).includes("books"),
    );
    const names = await Promise.all(["books", "library", "shelves", "kept"].map(nameOf));
    expect(names).toEqual(["books", "books", "books", "own"]);
  } finally {
    await store.close();
    await first!.node.stop();
  }
});

test("a restore does not begin if its indexes and those of the cluster exceed the limit", async () => {
  const [first] = await startMemoryNodes(1);
  const store = await connect(`127.0.0.1:${first!.port}`);
  try {
    await runLines(store, "FT.CREATE own SCHEMA n NUMERIC");
    const aliases = Array.from({ length: INDEXES_MAX - 1 }, (_, at) => `alias${at}`);
    const catalog = {
      ...EMPTY,
      indexes: [{ id: "a", name: "books", aliases, args: ["SCHEMA", "t", "TEXT"] }],
    };
    const target = new RestoreTarget(Client.runnerOf(store), testJob());
    await expect(target.begin(catalog, 0)).rejects.toThrow(`at most ${INDEXES_MAX} indexes and aliases`);
    await runLines(store, "FT.DROPINDEX own");
    await target.begin(catalog, 0);
  } finally {
    await store.close();
    await first!.node.stop();
  }
});
