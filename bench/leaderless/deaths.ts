/** How long clients wait when a node is killed: in a leaderless keyspace, and in one of the mode `raft`. */
import type { Client } from "../../src/client/client.ts";
import { withCluster } from "../../test/support/cluster.ts";
import { median } from "../engine/report.ts";

const WRITERS = 8;
const KEYS = 1000;
/** Before and after each kill. Longer than an election. */
const WINDOW_MS = 1_000;
/** A node that has just started is slow. With another one dead, each write would wait for it. */
const WARM_UP_MS = 2_000;

export interface Gap {
  readonly mode: "quorum" | "raft";
  /**
   * The longest time without an acknowledged write, in an undisturbed window and in the one after the kill.
   */
  readonly undisturbedMs: Spread;
  readonly afterKillMs: Spread;
}

interface Spread {
  readonly median: number;
  readonly max: number;
}

/** Kills one node after the other, `kills` times for each mode, while clients write all the time. */
export async function measureDeaths(kills: number): Promise<Gap[]> {
  const gaps: Gap[] = [];
  await withCluster({}, async (cluster) => {
    const client = await cluster.connect();
    await client.createKeyspace("leaderless", { mode: "quorum" });
    for (const mode of ["raft", "quorum"] as const) {
      const keys = mode === "raft" ? client : await client.keyspace("leaderless");
      const undisturbed: number[] = [];
      const afterKill: number[] = [];
      const writers = new Writers(keys);
      for (let kill = 0; kill < kills; kill++) {
        await Bun.sleep(WARM_UP_MS);
        undisturbed.push(await writers.longestGapMs());
        // The worst case for Raft; in a leaderless keyspace all nodes are alike.
        const victim = await cluster.busiestLeader();
        void victim.kill("SIGKILL");
        afterKill.push(await writers.longestGapMs());
        await victim.start();
        await cluster.untilCaughtUp(victim);
      }
      await writers.stop();
      gaps.push({ mode, undisturbedMs: spreadOf(undisturbed), afterKillMs: spreadOf(afterKill) });
    }
  });
  return gaps;
}

class Writers {
  readonly #loops: readonly Promise<void>[];
  #isOver = false;
  #acknowledgedMs = performance.now();
  #longestMs = 0;

  constructor(client: Client) {
    this.#loops = Array.from({ length: WRITERS }, (_, number) => this.#loop(client, number));
  }

  /** The longest time without an acknowledged write in the next window. */
  async longestGapMs(): Promise<number> {
    this.#longestMs = 0;
    this.#acknowledgedMs = performance.now();
    await Bun.sleep(WINDOW_MS);
    return Math.max(this.#longestMs, performance.now() - this.#acknowledgedMs);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#loops);
  }

  async #loop(client: Client, first: number): Promise<void> {
    for (let number = first; !this.#isOver; number += WRITERS) {
      await client.put(`key${number % KEYS}`, String(number));
      const nowMs = performance.now();
      this.#longestMs = Math.max(this.#longestMs, nowMs - this.#acknowledgedMs);
      this.#acknowledgedMs = nowMs;
    }
  }
}

function spreadOf(values: readonly number[]): Spread {
  const round = (ms: number) => Math.round(ms * 10) / 10;
  return { median: round(median(values)), max: round(Math.max(...values)) };
}
