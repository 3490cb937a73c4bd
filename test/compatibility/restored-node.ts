import { findBackup } from "../../src/backup/format/backups.ts";
import { restore } from "../../src/backup/restore/restore.ts";
import type { BackupStore } from "../../src/backup/store/store.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

/** Restores a backup into a new node of today's version, and returns a client of it. */
export async function restoredNode(
  store: BackupStore,
  options: MemoryNodeOptions = {},
): Promise<AsyncDisposable & { readonly client: Client }> {
  await using cleanup = new AsyncDisposableStack();
  const { shards } = (await findBackup(store)).manifest;
  const { node, port } = (await startMemoryNodes(1, { ...options, shards, groups: 1 }))[0]!;
  cleanup.defer(() => node.stop());
  const client = cleanup.use(await connect({ addresses: [`127.0.0.1:${port}`], requestTimeoutMs: 15_000 }));
  await restore(store, client, testJob());
  return Object.assign(cleanup.move(), { client });
}
