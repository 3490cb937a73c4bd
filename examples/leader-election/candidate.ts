/**
 * Waits to become the leader, and then counts in a key until it loses the lock. Arguments: a name, and the
 * addresses of nodes.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { connect, FlotillaError, type Lock } from "flotilla";

const [name = `process-${process.pid}`, ...addresses] = process.argv.slice(2);
using store = await connect(addresses.length > 0 ? addresses : undefined);
const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());

while (!stop.signal.aborted) {
  console.log(`${name} waits`);
  try {
    await using lock = await store.lock("{scheduler}", { ttlMs: 3000, signal: stop.signal });
    console.log(`${name} leads with token ${lock.fencingToken}`);
    await lead(lock);
  } catch (error) {
    if (!(error instanceof FlotillaError && (error.retryable || error.code === "LOCK_LOST"))) throw error;
    if (!stop.signal.aborted) console.log(`${name} steps back: ${error.code}`);
  }
}

async function lead(lock: Lock): Promise<void> {
  while (!stop.signal.aborted) {
    lock.signal.throwIfAborted();
    // The process may be paused right here, and another one may take over. The fence then refuses the commit.
    await store.transaction(
      async (tx) => {
        const ticks = Number((await tx.getText("{scheduler}ticks")) ?? 0);
        tx.put("{scheduler}ticks", String(ticks + 1));
        tx.put("{scheduler}leader", `${name} ${lock.fencingToken}`);
      },
      { fence: lock.fence },
    );
    await sleep(200);
  }
}
