import type { Sample } from "../harness/meter.ts";
import type { Nodes } from "../harness/nodes.ts";
import { loadCluster } from "../load/cluster-load.ts";

const CONNECTIONS = 100;
const WATCHERS_PER_CONNECTION = 100;
/** Watchers send their first requests, and nodes drop those of closed connections, before the load begins. */
const SETTLE_MS = 3000;

/** Measures puts of 64 clients, optionally while watchers wait for prefixes that no put has. */
export async function measurePuts(servers: Nodes, withWatchers: boolean, seconds: number): Promise<Sample> {
  using clients = new DisposableStack();
  for (let connection = 0; withWatchers && connection < CONNECTIONS; connection++) {
    const client = clients.use(await servers.connect());
    const watchers = Array.from({ length: WATCHERS_PER_CONNECTION }, (_, n) =>
      client.watch({ prefix: `idle/${connection}/${n}/` }),
    );
    await Promise.all(watchers.map(({ ready }) => ready));
    for (const watcher of watchers) void expectNoEvent(watcher);
  }
  await Bun.sleep(Math.min(SETTLE_MS, seconds * 1000));
  return await loadCluster(servers, { workload: "put", clients: 64, seconds });
}

async function expectNoEvent(watcher: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of watcher) throw new Error("an idle watcher got an event");
}
