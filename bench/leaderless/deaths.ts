/** How long clients wait when a node is killed: in a leaderless keyspace, and in one of the mode `raft`. */

import type { Client } from "../../src/client/client.ts";
import { startFlotilla } from "../harness/nodes.ts";
import { untilCaughtUp } from "../harness/settling.ts";
import { spreadOf } from "../harness/statistics.ts";
import { concurrently, latenciesUntil } from "../harness/timing.ts";
import { takeTurns } from "../harness/turns.ts";
import { createLeaderless } from "../load/leaderless-keyspace.ts";

const WRITERS = 8;
const KEYS = 1000;
/** Before and after each kill. Longer than an election. */
const WINDOW_MS = 1_000;
/** A node that has just started is slow. With another one dead, each write would wait for it. */
const WARM_UP_MS = 2_000;

/** Kills a node `kills` times for each mode, while clients write. */
export async function measureDeaths(kills: number): Promise<object[]> {
  await using nodes = await startFlotilla(3, { shards: 8 });
  using client = await nodes.connect();
  const modes = { raft: client, quorum: await createLeaderless(client) };
  const { samples } = await takeTurns("deaths", modes, { rounds: kills }, async (keyspace) => {
    await untilCaughtUp(client);
    await longestGapMs(keyspace, Bun.sleep(WARM_UP_MS));
    const undisturbed = await longestGapMs(keyspace, Bun.sleep(WINDOW_MS));
    // The leader is the worst case for Raft. In a leaderless keyspace, all nodes are alike.
    const victim = await nodes.leader();
    const killed = Bun.sleep(WINDOW_MS / 10).then(() => victim.kill());
    const afterKill = await longestGapMs(keyspace, Promise.all([killed, Bun.sleep(WINDOW_MS)]));
    await victim.start();
    return { undisturbed, afterKill };
  });
  return Object.entries(samples).map(([mode, gaps]) => ({
    mode,
    undisturbedMs: spreadOf(gaps.map(({ undisturbed }) => undisturbed)),
    afterKillMs: spreadOf(gaps.map(({ afterKill }) => afterKill)),
  }));
}

/** Writes until `end`, and returns the longest time without an acknowledged write. */
async function longestGapMs(client: Client, end: Promise<unknown>): Promise<number> {
  let [writes, longestMs, acknowledgedMs] = [0, 0, performance.now()];
  const write = async (): Promise<void> => {
    await client.put(`key${writes++ % KEYS}`, String(writes));
    longestMs = Math.max(longestMs, performance.now() - acknowledgedMs);
    acknowledgedMs = performance.now();
  };
  await concurrently(WRITERS, () => latenciesUntil(end, write));
  return longestMs;
}
