import type { Nodes } from "../harness/nodes.ts";
import type { Servers } from "../harness/servers.ts";

/** The requests that are measured on Flotilla and on etcd. */
export interface Store extends Disposable {
  readonly servers: Servers;
  put(key: Uint8Array): Promise<unknown>;
  /**
   * Writes the key if it has this revision, which is 0 for a missing key. Resolves with the new revision;
   * rejects otherwise.
   */
  putAtRevision(key: Uint8Array, revision: number): Promise<number>;
  /** Reads two keys, and writes both if neither has changed. Resolves with whether it did. */
  transfer(from: Uint8Array, to: Uint8Array): Promise<boolean>;
  /** Watches on another connection than that of the writes. Resolves when the watch has begun. */
  watch(key: Uint8Array, onEvent: () => void): Promise<Disposable>;
}

export const VALUE = crypto.getRandomValues(new Uint8Array(100));

export async function connectFlotilla(servers: Nodes): Promise<Store> {
  const [writer, reader] = [await servers.connect(), await servers.connect()];
  return {
    servers,
    put: (key) => writer.put(key, VALUE),
    async putAtRevision(key, revision) {
      const result = await writer.compareAndRun({
        compare: [{ key, revision }],
        success: [{ put: key, value: VALUE }],
      });
      if (!result.succeeded) throw new Error("a comparison failed on Flotilla");
      return result.revision;
    },
    transfer: (from, to) =>
      writer.transaction(async (transaction) => {
        await Promise.all([transaction.get(from), transaction.get(to)]);
        for (const key of [from, to]) transaction.put(key, VALUE);
        return true;
      }),
    async watch(key, onEvent) {
      const watcher = reader.watch({ key });
      await watcher.ready;
      void (async () => {
        for await (const _ of watcher) onEvent();
      })();
      return { [Symbol.dispose]: () => watcher.close() };
    },
    [Symbol.dispose]() {
      writer.close();
      reader.close();
    },
  };
}
